#!/usr/bin/env bash
# Tests what `make packages image` wrote to build/dist, in fresh root file systems and a container.
# The tests run in a network namespace of their own, so they can use the default ports.
# Usage, as root: tests/packaging/run.sh [PART OF A TEST'S NAME]
set -euo pipefail
cd "$(dirname "$0")/../.."
[ "$(id -u)" -eq 0 ] || { echo "packages-test: chroot and podman need root; try sudo" >&2; exit 1; }
scripts/deps.sh --build apt-utils gnupg iproute2 mmdebstrap podman python3 python3-pytest \
  qemu-user redis-tools runc skopeo systemd-container
mkdir -p build/roots
for release in bullseye bookworm trixie; do
  [ ! -e "build/roots/$release.tar" ] || continue
  packages=redis-tools,systemd,libnss-myhostname
  [ $release != bookworm ] || packages+=,systemd-sysv,dbus,procps,man-db,lintian,logrotate  # for life.sh
  mmdebstrap --quiet --variant=apt --include=$packages "$release" \
    build/roots/new.tar "deb ${DEBIAN_MIRROR:-http://deb.debian.org}/debian $release main"
  mv build/roots/new.tar "build/roots/$release.tar"
done
ip_up_and='ip link set lo up && exec "$@"'
PYTHONPATH=tests/integration exec unshare --net sh -c "$ip_up_and" sh \
  /usr/bin/python3 tests/packaging/dist_test.py "$@"
