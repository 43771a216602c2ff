#!/usr/bin/env bash
# Runs the tests of a tier, step by step. Usage: scripts/test.sh [--ci | --all [STEP...]]
#
#   no option  the steps of `make test`, which need neither root nor a network
#   --ci       the steps that `make ci` adds
#   --all      the steps of `make test-all` that have not yet passed with these very sources;
#              or only those that are named, whether they have passed or not
# The last line counts tests: "N passed, N failed, N skipped". Logs stay in build/test.
# shellcheck disable=SC2317,SC2329  # Steps call the functions by name.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
. scripts/steps.sh
# These variables of the caller's would narrow a step, which would then count as passed.
make=(make --no-print-directory -s ONLY= SEED= SEEDS= SIM_ARGS= TEST_ARGS=)
jobs=$(nproc)
integration=tests/integration/run.sh

# --- make test ---

for_everybody() {
  step tidy python3 scripts/tidy.py
  step error-pages python3 scripts/error_pages.py
  build program "${make[@]}" -j"$jobs" build || return
  # The promises mostly wait for real servers, so the other tests are compiled meanwhile.
  meanwhile build_tests
  # These tests use the real disk, on which they would stall each other.
  step promises env HOLDFAST_TEST_JOBS=1 $integration -m promise
  finish
  has_failed build-tests && return 1
  meanwhile simulations
  step power-cuts build/release/power_cut --states 3000
  step core-unit unit_tests build/release/core_tests -tse=slow
  finish
}

build_tests() { build tests "${make[@]}" -j"$jobs" test-programs; }

simulations() { step sim build/release/sim --seeds 10 --once; }

# Runs a program's tests on all processors, fifty at a time. Some use the real clock, so they
# must not wait in the background for processor time.
unit_tests() {  # unit_tests PROGRAM [OPTION...]
  local count
  count=$("$@" --count | sed -n 's/.*passing the current filters: //p')
  [ "${count:-0}" -gt 0 ] || { echo "$1 has no tests"; return 1; }
  # shellcheck disable=SC2016  # The inner shell prints each run's output in one piece.
  seq 1 50 "$count" | xargs -P "$jobs" -I FIRST sh -c \
    'text=$("$@" --first=FIRST --last=$((FIRST + 49)) 2>&1); status=$?; echo "$text"; exit $status' sh "$@"
}

# --- what make ci adds ---

for_a_change() {
  # These tests would otherwise build their programs at the same time.
  build clients "${make[@]}" -j"$jobs" build/tests/hiredis_{sync,async} build/release/sim_protocol
  meanwhile analyses
  step integration in_memory $integration -m 'not promise and not release and not upgrade'
  step docs scripts/docs_check.sh
  step upgrade upgrade
  step rehearsal tests/rehearsal/run.sh group
  finish
  step unit all_unit_tests
  step asan-unit asan_unit_tests
}

analyses() {
  step lint scripts/lint.sh
  step benches "${make[@]}" -j"$jobs" build/release/{wal,wire,table}_bench
  step sim-protocol build/release/sim_protocol --seeds 300
  step same-twice build/release/sim --seeds 10
  step more-seeds build/release/sim --first 11 --seeds 300 --once
  step slips build/release/sim --slips --once
  step asan-sim "${make[@]}" FLAVOR=quick-asan sim SIM_ARGS='--first 64 --once' SEEDS=10
  step fuzz-corpus "${make[@]}" fuzz-corpus
  step cost "${make[@]}" cost
}

# Gives the command a temporary directory in memory, if it can. On a disk, the stores of several
# tests would stall each other's flushes, and cause failovers that no test has asked for.
in_memory() {  # in_memory COMMAND...
  if [ "$(awk '/^MemAvailable/ { print $2 }' /proc/meminfo)" -lt $((jobs * 3 << 20)) ] ||
    ! unshare --mount true 2>/dev/null; then
    echo "without root and 3 GB of memory for each processor, the files run one by one on the disk"
    HOLDFAST_TEST_JOBS=1 "$@"
    return
  fi
  TMPDIR=/dev/shm unshare --mount sh -c 'mount -t tmpfs tmpfs "$TMPDIR" && exec "$@"' sh "$@"
}

all_unit_tests() {
  "${make[@]}" -j"$jobs" build/release/unit_tests && unit_tests build/release/unit_tests
}

asan_unit_tests() {
  "${make[@]}" asan-unit-build && unit_tests build/quick-asan/unit_tests -tse=slow
}

upgrade() {
  local old
  old=$(scripts/released_version.sh) || return
  HOLDFAST_OLD=$old in_memory $integration upgrade -m upgrade
}

# --- what make test-all adds ---

for_a_release() {
  local seed=$((1000000 + SRANDOM % 1000000000))
  step new-seeds build/release/sim --first $seed --seeds 1000 --once
  step new-protocol-seeds build/release/sim_protocol --first $seed --seeds 2000 --once
  step new-commands env HOLDFAST_TEST_SEED=$seed $integration differential
  step slow-installs env HOLDFAST_TEST_TIMEOUT=3600 $integration -m release
  step all-forms in_memory env HOLDFAST_ALL_FORMS=1 $integration rights
  step long-docs scripts/docs_check.sh --long README.md
  step cluster-rehearsal tests/rehearsal/run.sh cluster
  step soak "${make[@]}" soak SOAK_ARGS="--minutes 3 --seed $seed"
  step instructions instruction_counts
  step tsan "${make[@]}" tsan-network
  [ "$(uname -m)" != x86_64 ] || step arm64 emulate_arm64  # On ARM64, the other steps cover it.
  step mutants "${make[@]}" mutants
  step museum "${make[@]}" museum
  step chart in_memory "${make[@]}" chart-test
  step packages "${make[@]}" packages-test
}

instruction_counts() {
  scripts/deps.sh valgrind && "${make[@]}" build/tests/load && scripts/instruction_counts.py
}

# Unoptimised code is slow under qemu, so only short tests of sums, numbers and formats run there.
emulate_arm64() {
  local tests=(base/{crc32c,sha,double_text}_test.cc engine/disk_format_test.cc
    store/{key,bits,geohash,zset,rdb_file}_test.cc json/parse_test.cc search/distance_test.cc)
  "${make[@]}" FLAVOR=quick "ONLY=${tests[*]}" "TEST_ARGS=-tce='*4 GiB*'" arm64-test
}

[ $# -eq 0 ] || export HOLDFAST_STRICT_SKIPS=1 HOLDFAST_TEST_TIMEOUT=600
case ${1:-} in
  '') for_everybody ;;
  --ci) for_a_change ;;
  --all)
    resume=1 only=("${@:2}")
    for_everybody && { for_a_change; for_a_release; }
    ;;
  *) echo "usage: scripts/test.sh [--ci | --all [STEP...]]" >&2; exit 2 ;;
esac
summarize
