#!/usr/bin/env bash
# Runs the integration tests. Usage: tests/integration/run.sh [NAME]   (server, redis_cli, clients...)
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export here

# Files run one at a time, because most depend on how soon a failure is detected, except these:
# Files that no delay can fail, and that write little, run meanwhile at a low priority.
background=(differential_types every_command differential pubsub memory_return acl settings
  partners)
# Files that need no more than one core to keep their deadlines run afterwards, two at a time and
# the longest first. At most one of them may build or install anything in the tree.
paired=(applications memory_limit full_disk wal import redis_cli crash failed_write volume scrub)

# shellcheck disable=SC2317,SC2329  # xargs calls it
run_files() {  # run_files NAME...
  local name start status=0
  for name in "$@"; do
    start=$SECONDS
    echo "-- ${name}_test"
    /usr/bin/python3 "$here/${name}_test.py" || status=1
    echo "-- ${name}_test: $((SECONDS - start)) s"
  done
  return "$status"
}

# shellcheck disable=SC2317,SC2329  # xargs calls it
run_with_output_held() {  # run_with_output_held NAME
  local output status=0
  output=$(run_files "$1" 2>&1) || status=1
  flock "$here" cat <<<"$output"
  return "$status"
}
export -f run_files run_with_output_held

# Runs the lines of standard input as commands, two at a time. Each lane has its own ports.
in_two_lanes() { xargs -r -d '\n' -n1 -P2 --process-slot-var=HOLDFAST_TEST_LANE bash -c; }

pattern=${1:-}
selected() { printf '%s\n' "$@" | grep -F -- "$pattern"; }

alone=()
for file in "$here"/*_test.py; do
  name=$(basename "$file" _test.py)
  [[ " ${background[*]} ${paired[*]} " == *" $name "* ]] || alone+=("$name")
done
if ! selected "${alone[@]}" "${background[@]}" "${paired[@]}" >/dev/null; then
  echo "run.sh: no test file has '$pattern' in its name" >&2
  exit 2
fi

status=0
log=$(mktemp)
trap 'rm -f "$log"' EXIT
in_two_lanes <<EOF || status=1
run_files $(selected "${alone[@]}" | xargs)
renice -n 10 \$\$ >/dev/null; run_files $(selected "${background[@]}" | xargs) >'$log' 2>&1
EOF
cat "$log"
in_two_lanes < <(selected "${paired[@]}" | sed 's/^/run_with_output_held /') || status=1
exit $status
