#!/usr/bin/env bash
# Everything a change must pass, in the order that fails fastest: house lint, build, unit tests,
# simulation, integration tests with real processes and clients, then ARM64 and ThreadSanitizer.
# Ends with "N passed, N failed".
set -uo pipefail
cd "$(dirname "$0")/.." || exit
mkdir -p build
jobs=$(nproc)
passed=0 failed=0

step() {  # step NAME COMMAND...
  local name=$1 start=$SECONDS
  shift
  echo "== $name"
  if "$@"; then
    passed=$((passed + 1))
    echo "== $name: ok ($((SECONDS - start)) s)"
  else
    failed=$((failed + 1))
    echo "== $name: FAILED ($((SECONDS - start)) s)"
  fi
}

declare -A started
start() {  # start NAME COMMAND...: runs it in the background, for `step NAME finish NAME`
  "${@:2}" >"build/$1.log" 2>&1 &
  started[$1]=$!
}
finish() {  # finish NAME
  local status=0
  wait "${started[$1]}" || status=1
  cat "build/$1.log"
  return "$status"
}

make=(make --no-print-directory -s)
# Unoptimised code is slow under qemu, so only short tests of sums, numbers and formats run there.
arm64_tests=(base/{crc32c,sha,double_text,geohash}_test.cc engine/disk_format_test.cc
  store/{key,bits,zset,rdb_file}_test.cc)
arm64=("${make[@]}" FLAVOR=quick "ONLY=${arm64_tests[*]}" "TEST_ARGS=-tce='*4 GiB*'")
[ "$(uname -m)" = x86_64 ] || arm64=()  # on ARM64, the ordinary steps cover it
# Takes only the processor time that the other steps leave unused.
idle=(chrt --idle 0)

# While the build runs, and one after the other: apt allows one at a time.
install_tools() {
  scripts/lint.sh --tools && { [ ${#arm64[@]} -eq 0 ] || "${make[@]}" arm64-tools; }
}

step tidy python3 scripts/tidy.py
start tools install_tools
step build "${make[@]}" -j"$jobs" build build/release/unit_tests build/release/sim \
  build/release/sim_protocol build/release/power_cut build/release/{wal,wire,table}_bench
step tools finish tools
start lint "${idle[@]}" scripts/lint.sh
[ ${#arm64[@]} -eq 0 ] || start arm64 "${idle[@]}" "${arm64[@]}" JOBS=1 arm64-build
start tsan "${idle[@]}" "${make[@]}" JOBS=1 tsan-network-build
step unit build/release/unit_tests
step sim build/release/sim --seeds 300
step sim_protocol build/release/sim_protocol --seeds 300
step power_cut build/release/power_cut --states 3000
step docs scripts/docs_check.sh
step integration tests/integration/run.sh
step tsan-build finish tsan
step tsan scripts/tsan_network.sh build/quick-tsan
if [ ${#arm64[@]} -gt 0 ]; then
  step arm64-build finish arm64
  step arm64 "${arm64[@]}" arm64-test
fi
step lint finish lint
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
