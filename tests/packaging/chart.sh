#!/usr/bin/env bash
# Checks the Helm chart without a Kubernetes cluster: lints it, checks what it renders against the
# API's types, and runs its pods in network namespaces. It needs root. Helm, and the control
# plane that one test needs, come from conda-forge if micromamba is there, and otherwise from PATH.
# Usage: tests/packaging/chart.sh [PART OF A TEST'S NAME]
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

missing() { echo "chart.sh: $*" >&2; exit 2; }
[ "$(id -u)" = 0 ] || missing "namespaces need root: sudo env PATH=\"\$PATH\" $0"
"$here/../../scripts/deps.sh" --test iproute2 nodejs npm python3-yaml rclone

export PYTHONPATH=$here/../integration
if command -v micromamba >/dev/null; then
  helm=$(/usr/bin/python3 -c 'from fixtures import partners; print(partners.KUBERNETES.program("helm"))')
  PATH=$PATH:$(dirname "$helm")
fi
command -v helm >/dev/null || missing "install micromamba, or helm: https://helm.sh/docs/intro/install"
/usr/bin/python3 -c 'import pathlib, sys
from fixtures import node_packages
sys.exit(node_packages.install(pathlib.Path(sys.argv[1])))' "$here/kubernetes"

# Processes, addresses and mounts all end with the namespaces, before the directory is removed.
TMPDIR=$(mktemp -d --tmpdir holdfast-chart-XXXXXX)
export TMPDIR
trap 'rm -rf --one-file-system "$TMPDIR"' EXIT
unshare --net --mount --pid --fork --kill-child --mount-proc /usr/bin/python3 "$here/chart_test.py" "$@"
