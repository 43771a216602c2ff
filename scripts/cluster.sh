#!/usr/bin/env bash
# Another name for `holdfast cluster`, which runs a cluster on this machine.
#
#   scripts/cluster.sh start   [--dir DIR] [--base-port N] [--coordinators N] [--storage N]
#                              [--gateways N] [--shards N] [--replicas N] [--set KEY=VALUE]...
#   scripts/cluster.sh stop|status [--dir DIR]
#   scripts/cluster.sh kill|logs NODE [--dir DIR]
#   scripts/cluster.sh restart NODE|all [--dir DIR]
#   scripts/cluster.sh grow N [--dir DIR]
#
# HOLDFAST names the program that the nodes run, which may be an earlier release.
# `holdfast help cluster` describes the rest.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
self=$(basename "$0")
if [ "$self" = cluster.sh ]; then self=scripts/cluster.sh; fi  # else it is installed, as the program is

case ${1:-} in
  '' | -*) sed -nE '2,/^set/s/^# ?//p' "$0" | sed "s|scripts/cluster.sh|$self|" >&2; exit 64 ;;
esac
nodes=()
if [ -n "${HOLDFAST:-}" ]; then
  HOLDFAST=$(realpath -m "$HOLDFAST")
  nodes=(--program "$HOLDFAST")
fi
# A program that is too old to have the command only runs the nodes.
for program in "${HOLDFAST:-}" "$(dirname "$here")/build/holdfast" "$here/holdfast" holdfast; do
  if "$program" help cluster >/dev/null 2>&1; then
    exec "$program" cluster --called "$self" "${nodes[@]}" "$@"
  fi
done
echo "$(basename "$self"): found no holdfast that has the command 'cluster': run make" >&2
exit 1
