#!/usr/bin/env bash
# Runs the integration tests with Debian's Python, which has Debian's pytest and client libraries.
# Usage: tests/integration/run.sh [PART OF A FILE'S NAME] [OPTION OF PYTEST...]
#
# The tests mostly wait, so twice as many files run at once as there are processors, unless
# HOLDFAST_TEST_JOBS says otherwise. The tests of a file run in order, in one process. Those
# with the mark `alone` run afterwards, one by one.
set -uo pipefail
trap 'exit 130' INT TERM
cd "$(dirname "$0")/../.." || exit
name=''
[[ ${1:--} = -* ]] || { name=$1; shift; }
shopt -s nullglob
files=(tests/integration/*"$name"*_test.py)
[ ${#files[@]} -gt 0 ] || { echo "run.sh: no test file has '$name' in its name" >&2; exit 2; }
/usr/bin/python3 -c 'import xdist' 2>/dev/null ||
  { echo "run.sh: pytest-xdist is missing: scripts/deps.sh --test" >&2; exit 2; }
jobs=${HOLDFAST_TEST_JOBS:-$((2 * $(nproc)))}
export HOLDFAST_TEST_TIMEOUT=${HOLDFAST_TEST_TIMEOUT:-600} PYTEST_DISABLE_PLUGIN_AUTOLOAD=1
pytest=(/usr/bin/python3 -u -m pytest --capture=fd -rfEs -m 'not release' "$@" "${files[@]}")

# Do not add -v: Debian 12's xdist may then run tests outside the main thread, which gets the signals.
"${pytest[@]}" --alone=no --durations=10 -p xdist.plugin --dist=loadfile --max-worker-restart=0 \
  --numprocesses=$((jobs < ${#files[@]} ? jobs : ${#files[@]})) </dev/null
together=$?
"${pytest[@]}" --alone=yes </dev/null
case $together$? in
  00 | 05 | 50) exit 0 ;;  # With 5, pytest says that no test has run.
  55) echo "run.sh: no test ran" >&2 ;;
esac
exit 1
