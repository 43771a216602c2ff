#!/usr/bin/env bash
# Runs the tests. Usage: scripts/test.sh [--ci | --other-builds | --rest]
#
# Without an option, it runs those of `make test`, which need neither root nor a network. The
# options install more tools, and run what comes after those tests:
#   --ci            what `make ci` adds to `make test`
#   --other-builds  what `make test-all` adds to `make ci`
#   --rest          both
# The last line counts tests: "N passed, N failed, N skipped". Logs stay in build/test.
# shellcheck disable=SC2317,SC2329  # Steps call the functions by name.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
logs=build/test
mkdir -p $logs
make=(make --no-print-directory -s)
jobs=$(nproc)
passed=0 failed=0 skipped=0
broken=() report=()

# --- steps ---

# Runners end with the line that this script ends with. A step without such a line is one test.
# A step that ends with 77 was skipped, which tests/skips.txt must allow.
record() {  # record NAME STATUS
  local counts real user system
  read -r real user system <"$logs/$1.time"
  read -ra counts < <(awk '/^[0-9]+ passed, [0-9]+ failed, [0-9]+ skipped$/ {
    passed += $1; failed += $3; skipped += $5 } END { print passed + 0, failed + 0, skipped + 0 }' \
    "$logs/$1.log")
  if [ "$2" -eq 77 ] && grep "^$1: " tests/skips.txt; then
    counts[2]=1
  elif [ "$2" -ne 0 ] || [ "${counts[1]}" -gt 0 ]; then
    broken+=("$1")
    [ "${counts[1]}" -gt 0 ] || counts[1]=1
  elif [ "${counts[*]}" = "0 0 0" ] && [[ $1 != build* && $1 != tools ]]; then
    counts[0]=1
  fi
  passed=$((passed + counts[0])) failed=$((failed + counts[1])) skipped=$((skipped + counts[2]))
  report+=("$(printf '%-14s %6d %6d %7d %7d %7d' "$1" "${counts[@]}" "$real" $((user + system)))")
  return "$2"
}

timed() {  # timed NAME COMMAND...
  local TIMEFORMAT='%0R %0U %0S'
  { time "${@:2}" 2>&1; } 2>"$logs/$1.time"
}

step() {  # step NAME COMMAND...
  echo "== $1"
  timed "$@" | tee "$logs/$1.log"
  record "$1" "${PIPESTATUS[0]}"
}

declare -A started
start() {  # start NAME COMMAND...: runs a step in the background, until `finish NAME`
  timed "$@" >"$logs/$1.log" &
  started[$1]=$!
}
finish() {  # finish NAME
  local status=0
  echo "== $1"
  wait "${started[$1]}" || status=$?
  cat "$logs/$1.log"
  record "$1" $status
}

# A failure is repeated at the end, because that is all that some viewers of logs show.
summarize() {
  wait
  for name in "${broken[@]}"; do
    echo "== FAILED: $name; from $logs/$name.log:"
    { grep -m 10 -E 'ERROR|error:|^FAILED' "$logs/$name.log"; tail -n 15 "$logs/$name.log"; } | cut -c1-240
  done
  printf '%s\n' '' 'step           passed failed skipped seconds     cpu' "${report[@]}"
  echo "$passed passed, $failed failed, $skipped skipped"
  exit $((failed > 0))
}

# --- make test ---

for_everybody() {
  step tidy python3 scripts/tidy.py
  step error-pages python3 scripts/error_pages.py
  step build "${make[@]}" -j"$jobs" build build/release/{unit_tests,sim,sim_protocol,power_cut} ||
    return
  start unit build/release/unit_tests
  step sim build/release/sim --seeds 40
  step sim-protocol build/release/sim_protocol --seeds 300
  step power-cuts build/release/power_cut --states 3000
  finish unit
  step promises tests/integration/run.sh --tier promise
}

# --- what make ci adds ---

for_ci() {
  # The integration tests wait much of the time. These steps take only what they leave unused.
  local idle=(chrt --idle 0)
  start tools scripts/deps.sh
  start sim-300 "${idle[@]}" build/release/sim --seeds 300 --once
  step build-benches "${make[@]}" -j"$jobs" build/release/{wal,wire,table}_bench
  finish tools || return
  start build-old "${idle[@]}" scripts/released_version.sh --quick
  start lint "${idle[@]}" scripts/lint.sh
  step docs scripts/docs_check.sh
  step integration tests/integration/run.sh --tier rest
  finish build-old && step upgrade env HOLDFAST_OLD="$(tail -n 1 $logs/build-old.log)" \
    tests/integration/run.sh upgrade
  finish sim-300
  finish lint
}

# --- what make test-all adds: each of these compiles the whole program again ---

# Unoptimised code is slow under qemu, so only short tests of sums, numbers and formats run there.
arm64_tests=(base/{crc32c,sha,double_text}_test.cc engine/disk_format_test.cc
  store/{key,bits,geohash,zset,rdb_file}_test.cc json/parse_test.cc search/distance_test.cc)
arm64=("${make[@]}" FLAVOR=quick "ONLY=${arm64_tests[*]}" "TEST_ARGS=-tce='*4 GiB*'")
emulates() { [ "$(uname -m)" = x86_64 ]; }  # On ARM64, the other steps cover it.

other_builds() {
  step build-tsan "${make[@]}" tsan-network-build &&
    step tsan scripts/tsan_network.sh build/quick-tsan
  if emulates; then
    step build-arm64 "${arm64[@]}" arm64-build && step arm64 "${arm64[@]}" arm64-test
  fi
  step build-asan "${make[@]}" asan-unit-build || return
  start asan "${make[@]}" asan-unit
  step fuzz-corpus "${make[@]}" fuzz-corpus
  finish asan
}

[ $# -eq 0 ] || export HOLDFAST_STRICT_SKIPS=1 HOLDFAST_TEST_TIMEOUT=600
case ${1:-} in
  '') for_everybody ;;
  --ci) for_ci ;;
  --other-builds) other_builds ;;
  --rest) for_ci; other_builds ;;
  *) echo "usage: scripts/test.sh [--ci | --other-builds | --rest]" >&2; exit 2 ;;
esac
summarize
