#!/usr/bin/env bash
# Builds a released version from git, once, and prints where its program is.
# The program stays in the user's cache, for all clones. If this clone is too shallow, the script
# ends with 77, which skips a test.
# Usage: scripts/released_version.sh [COMMIT | --quick | --list]
#   COMMIT   the first release, unless it is given
#   --quick  the newest release, by Clang and without optimisation, in a third of the time
#   --list   only prints the commits of the releases
set -euo pipefail
cd "$(dirname "$0")/.."
releases=(a931763 0b24581 5bc569a 82fd054 7b60072 f30a1fa3)
commit=${1:-${releases[0]}} flavor=release
options=(CXX=/usr/bin/g++)  # The releases before 0.3.0 were written for Debian's compiler.
case $commit in
  --list) echo "${releases[@]}"; exit ;;
  f30a1fa3) options=() ;;
  --quick)
    commit=${releases[-1]} flavor=quick
    # shellcheck disable=SC2016  # The release's Makefile expands these.
    options=(FLAVOR=quick 'CXX=$(CLANG) $(WITH_LIBSTDCXX)')
    ;;
esac
program=${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/released/$commit-$flavor/holdfast
# A program that no longer starts has lost its libraries to an upgrade of the system.
if ! "$program" --version >/dev/null 2>&1; then
  git cat-file -e "$commit" || { echo "no commit $commit here: git fetch --unshallow" >&2; exit 77; }
  directory=build/released/$commit
  mkdir -p "$directory" "$(dirname "$program")"
  git archive "$commit" | tar -x -C "$directory"
  make -C "$directory" --no-print-directory -s -j"$(nproc)" "${options[@]}" >&2
  cp "$directory/build/$flavor/holdfast" "$program.$$"
  mv "$program.$$" "$program"
fi
echo "$program"
