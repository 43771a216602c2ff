#!/usr/bin/env bash
# Format, lint and types of all C++, Python and shell files, or only of those changed since BASE.
# Usage: scripts/lint.sh [BASE]
set -uo pipefail
cd "$(dirname "$0")/.." || exit
# Versions of clang-format disagree. Debian 12 and 13 both have version 22.
scripts/deps.sh --build git clang-format-22 clang-tidy-22 flake8 mypy shellcheck || exit
base=${1:-$(git hash-object -t tree /dev/null)}  # all files have changed since there was none
git rev-parse -q --verify "$base^{tree}" >/dev/null || { echo "lint: no commit $1" >&2; exit 2; }
status=0

check() {  # check PATTERN... -- COMMAND...: the files of these patterns, if there are any
  local patterns=() files
  while [ "$1" != -- ]; do patterns+=("$1"); shift; done
  shift
  mapfile -t files < <(git diff --name-only --diff-filter=d "$base" -- "${patterns[@]}"
    git ls-files --others --exclude-standard -- "${patterns[@]}")
  [ ${#files[@]} -eq 0 ] || "$@" "${files[@]}" || status=1
}

check '*.cc' '*.h' -- clang-format-22 --dry-run --Werror
check '*.py' -- flake8
check 'scripts/*.py' -- mypy --no-error-summary
check '*.sh' .ci/run tests/machines -- shellcheck --external-sources --severity=warning
check '*.cc' '*.h' -- scripts/clang_tidy.py
exit $status
