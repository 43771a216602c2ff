#!/usr/bin/env bash
# Runs each libFuzzer target for some seconds from its corpus. A finding stops it and stays in
# build/fuzz/; put it into tests/fuzz/corpus/<target>/ with the fix.
# Usage: scripts/fuzz.sh [SECONDS | --corpus]
#   --corpus: tries the corpus and a fixed series of changes to it, with the objects of `make asan-unit`
set -euo pipefail
cd "$(dirname "$0")/.."
flavor=fuzz limits=(-max_total_time="${1:-60}" -timeout=1 -print_final_stats=1)
if [ "${1:-}" = --corpus ]; then flavor=quick-asan limits=(-seed=1 -runs=1000 -timeout=60); fi
scripts/deps.sh --build clang-22 libclang-rt-22-dev
mapfile -t targets < <(basename -s .cc tests/fuzz/fuzz_*.cc)
make --no-print-directory -j"$(nproc)" FLAVOR=$flavor "${targets[@]/#/build/$flavor/}"
cd "build/$flavor"
for target in "${targets[@]#fuzz_}"; do
  echo "== fuzz $target"
  mkdir -p "corpus_$target"
  "./fuzz_$target" "${limits[@]}" -rss_limit_mb=1024 -verbosity=0 "corpus_$target" \
    "../../tests/fuzz/corpus/$target"
done
echo "${#targets[@]} passed, 0 failed, 0 skipped"
