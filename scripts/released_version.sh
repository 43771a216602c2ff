#!/usr/bin/env bash
# Builds a released version from git, once, and prints where its program is.
# It ends with 77, which skips a test, if the clone is too shallow.
# Usage: scripts/released_version.sh [COMMIT | --quick | --list]
#   COMMIT   the first release, unless it is given
#   --quick  the newest release, by Clang and without optimisation, in a third of the time
#   --list   only prints the commits of the releases
set -euo pipefail
cd "$(dirname "$0")/.."
releases=(a931763 0b24581 5bc569a 82fd054)
commit=${1:-${releases[0]}} program=build/holdfast options=(-j"$(nproc)")
case $commit in
  --list) echo "${releases[@]}"; exit ;;
  --quick)
    commit=${releases[-1]} program=build/quick/holdfast
    options=(FLAVOR=quick "CXX=$(sed -n 's/^CLANG := //p' Makefile)")
    ;;
esac
directory=$PWD/build/released/$commit
if [ ! -x "$directory/$program" ]; then
  git cat-file -e "$commit" || { echo "no commit $commit here: git fetch --unshallow" >&2; exit 77; }
  mkdir -p "$directory"
  git archive "$commit" | tar -x -C "$directory"
  make -C "$directory" --no-print-directory -s "${options[@]}" >&2
fi
realpath "$directory/$program"
