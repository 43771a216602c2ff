#!/usr/bin/env bash
# Builds the last release from git, once, and prints where its program is. Clang builds it without
# optimisation, which takes a third of the time. The program stays in the user's cache, for all
# clones. If this clone is too shallow, the script ends with 77, which skips a test.
set -euo pipefail
cd "$(dirname "$0")/.."
commit=f30a1fa3
program=${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/released/$commit-quick/holdfast
# A program that no longer starts has lost its libraries to an upgrade of the system.
if ! "$program" --version >/dev/null 2>&1; then
  git cat-file -e "$commit" || { echo "no commit $commit here: git fetch --unshallow" >&2; exit 77; }
  scripts/deps.sh --build clang-22 libspdlog-dev >&2  # Only that release needs spdlog.
  directory=build/released/$commit
  mkdir -p "$directory" "$(dirname "$program")"
  git archive "$commit" | tar -x -C "$directory"
  # shellcheck disable=SC2016  # The release's Makefile expands these.
  make -C "$directory" --no-print-directory -s -j"$(nproc)" FLAVOR=quick 'CXX=$(CLANG) $(WITH_LIBSTDCXX)' >&2
  cp "$directory/build/quick/holdfast" "$program.$$"
  mv "$program.$$" "$program"
fi
echo "$program"
