#!/usr/bin/env bash
# Runs the tests of sockets, TLS and the server with network threads, and fails on any report of
# ThreadSanitizer. `make tsan-network` builds the programs and calls this.
# Usage: scripts/tsan_network.sh DIRECTORY
set -uo pipefail
cd "$(dirname "$0")/.." || exit
reports=$(mktemp -d)
trap 'rm -rf "$reports"' EXIT
# Tests kill their servers, so an exit code would not tell.
export TSAN_OPTIONS="log_path=$reports/race suppressions=$PWD/tests/support/tsan.supp"
export HOLDFAST=$1/holdfast HOLDFAST_THREADS_NETWORK=2 PYTHONPATH=tests/integration
# Some versions of the sanitizer cannot cope with the widely spread addresses of newer kernels.
run=(setarch -R)
"${run[@]}" true 2>/dev/null || run=()

status=0
"${run[@]}" "$1/unit_tests" -tce='*SimWorld*,*in many orders*,*however they are cut*' || status=1
for name in operation/threads operation/server security/tls; do
  # A cluster of programs this slow would miss its deadlines on a busy machine.
  "${run[@]}" /usr/bin/python3 "tests/integration/${name}_test.py" -cluster || status=1
done
find "$reports" -type f -exec cat {} + | grep '' && status=1
exit $status
