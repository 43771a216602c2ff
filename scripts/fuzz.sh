#!/usr/bin/env bash
# Runs each libFuzzer target for some seconds from its corpus. A finding stops it and stays in
# build/fuzz/; put it into tests/fuzz/corpus/<target>/ with the fix.
# Usage: scripts/fuzz.sh [SECONDS | --corpus]
#   --corpus: only replays the corpus, with the objects of `make asan-unit`
set -euo pipefail
cd "$(dirname "$0")/.."
flavor=fuzz
[ "${1:-}" != --corpus ] || flavor=quick-asan
scripts/deps.sh --build clang-22 libclang-rt-22-dev llvm-22
mapfile -t targets < <(basename -s .cc tests/fuzz/fuzz_*.cc)
make --no-print-directory -j"$(nproc)" FLAVOR=$flavor "${targets[@]/#/build/$flavor/}"
cd "build/$flavor"
for target in "${targets[@]#fuzz_}"; do
  echo "== fuzz $target"
  corpus=../../tests/fuzz/corpus/$target
  if [ $flavor = fuzz ]; then
    mkdir -p "corpus_$target"
    "./fuzz_$target" -max_total_time="${1:-60}" -timeout=1 -rss_limit_mb=1024 -print_final_stats=1 \
      -verbosity=0 "corpus_$target" "$corpus"
  else
    "./fuzz_$target" "$corpus"/*
  fi
done
echo "${#targets[@]} passed, 0 failed, 0 skipped"
