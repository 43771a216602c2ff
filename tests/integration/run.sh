#!/usr/bin/env bash
# Runs the integration tests. Usage: tests/integration/run.sh [NAME]   (server, redis_cli, clients...)
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)

# These files run two at a time. A file belongs here only if a busy machine cannot fail it (no
# failure detection, short expiry or deadline) and it builds and installs nothing in the tree.
paired=" acl crash differential differential_types every_command memory_return settings wal "

run_file() {
  local start=$SECONDS status=0
  echo "-- $(basename "$1" .py)"
  /usr/bin/python3 "$1" || status=1
  echo "-- $(basename "$1" .py): $((SECONDS - start)) s"
  return "$status"
}

# shellcheck disable=SC2317  # xargs calls it
run_with_output_held() {
  local output status=0
  output=$(mktemp) || return 1
  run_file "$1" >"$output" 2>&1 || status=1
  flock "$(dirname "$1")" cat "$output"
  rm -f "$output"
  return "$status"
}
export -f run_file run_with_output_held

status=0 later=()
for file in "$here"/*"${1:-}"*_test.py; do
  if [[ $paired == *" $(basename "$file" _test.py) "* ]]; then
    later+=("$file")
  else
    run_file "$file" || status=1
  fi
done
if ((${#later[@]} > 0)); then
  printf '%s\0' "${later[@]}" | xargs -0 -n1 -P2 --process-slot-var=HOLDFAST_TEST_LANE \
    bash -c 'run_with_output_held "$@"' bash || status=1
fi
exit $status
