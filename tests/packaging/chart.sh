#!/usr/bin/env bash
# Checks the Helm chart without a Kubernetes cluster: lints it, checks what it renders against the
# API's types, and runs its pods in network namespaces. Needs root, helm, npm, redis-cli,
# iproute2, python3-pytest and python3-yaml; one test also needs conda-forge's kubernetes-server and etcd.
# Usage: tests/packaging/chart.sh [PART OF A TEST'S NAME]
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

missing() { echo "chart.sh: $*" >&2; exit 2; }
command -v helm >/dev/null || missing "helm is not on PATH; see https://helm.sh/docs/intro/install," \
  "or install conda-forge's package kubernetes-helm"
command -v ip >/dev/null || missing "ip is missing: apt-get install iproute2"
/usr/bin/python3 -c 'import pytest, yaml' 2>/dev/null ||
  missing "apt-get install python3-pytest python3-yaml"
[ "$(id -u)" = 0 ] || missing "namespaces need root: sudo env PATH=\"\$PATH\" $0"

export PYTHONPATH=$here/../integration
/usr/bin/python3 -c 'import pathlib, sys
from fixtures import node_packages
sys.exit(node_packages.install(pathlib.Path(sys.argv[1])))' "$here/kubernetes"

# Processes, addresses and mounts all end with the namespaces, before the directory is removed.
TMPDIR=$(mktemp -d --tmpdir holdfast-chart-XXXXXX)
export TMPDIR
trap 'rm -rf --one-file-system "$TMPDIR"' EXIT
unshare --net --mount --pid --fork --kill-child --mount-proc /usr/bin/python3 "$here/chart_test.py" "$@"
