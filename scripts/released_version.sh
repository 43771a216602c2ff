#!/usr/bin/env bash
# Builds a released version from git, once, and prints where its program is.
# Usage: scripts/released_version.sh [COMMIT]   (default: the first release)
set -euo pipefail
cd "$(dirname "$0")/.."
commit=${1:-a931763}
directory=$PWD/build/released/$commit
if [ ! -x "$directory/build/holdfast" ]; then
  git cat-file -e "$commit" || { echo "no commit $commit here: git fetch --unshallow" >&2; exit 1; }
  mkdir -p "$directory"
  git archive "$commit" | tar -x -C "$directory"
  make -C "$directory" --no-print-directory -s -j"$(nproc)" >&2
fi
realpath "$directory/build/holdfast"
