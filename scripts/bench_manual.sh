#!/usr/bin/env bash
# Takes all figures of docs/BENCHMARKS.md, with the program that HOLDFAST names. The machine must be
# idle. Usage: scripts/bench_manual.sh [PART...]
#
# Each part leaves its output in build/bench/PART.log. One that fails does not stop the others.
set -uo pipefail
trap 'exit 130' INT TERM
cd "$(dirname "$0")/.." || exit
scripts/deps.sh etcd-server fio nghttp2-client python3-hnswlib python3-numpy || exit
mkdir -p build/bench
export PYTHONPATH=tests/integration
python=/usr/bin/python3 tests=tests/integration
wanted=" $* " failed=0

part() {  # part NAME COMMAND...
  [[ $wanted = '  ' || $wanted = *" $1 "* ]] || return 0
  local began=$SECONDS outcome='done'
  "${@:2}" >"build/bench/$1.log" 2>&1 </dev/null || outcome=FAILED failed=1
  echo "$1: $outcome after $((SECONDS - began)) s"
}

section() {  # section NAME [OPTION...]
  part "$1" $python -u scripts/bench.py --requests 500000 --section "$@"
}

for name in production durable replicated volatile commands applications memory gateway reads; do
  section $name
done
section confirmed
section spanning --requests 1000000 --keys 200000
section threads --keys 100000 --runs 7
section documents --document-parts strings sizes knn kvrocks --graphs 2
section queues --queue-parts backlog --queue-servers holdfast redis kvrocks kvrocks-unsynced \
  --kvrocks-seconds 5
section tiered --tiered-parts upkeep fields
for name in restart latency large copies wal; do section $name; done
section overload --only 'limit 1280 MB, gateway'
part processes $python -u scripts/machine_cost.py
part cut-over $python $tests/migration/follow_test.py its_place_is_taken
part switch-back $python $tests/migration/followers_test.py there_and_back
part import-cluster $python -u $tests/migration/import_timing.py cluster 1000000 100
part import-managed $python -u $tests/migration/import_timing.py managed 1000000 100 --trust-events
part failover env HOLDFAST_ROUNDS=10 $python $tests/replication/failover_test.py
part move-pause env HOLDFAST_MOVE_ROUNDS=200 $python $tests/cluster/moves_test.py stands_still
part move-load env HOLDFAST_MOVE_ROUNDS=200 $python $tests/cluster/moves_test.py other_slots
part soak $python -u scripts/soak.py --minutes 10
exit $failed
