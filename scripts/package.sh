#!/usr/bin/env bash
# Packs the static program for one processor into build/dist: a Debian package, a tar file and the
# relink kit. The Debian package is in build/ too. Its version is that of the program followed by
# the time of the newest commit, so that a later commit is an upgrade.
# Usage: scripts/package.sh amd64|arm64 OBJECT-DIRECTORY   (`make deb` builds what it needs)
set -euo pipefail
cd "$(dirname "$0")/.."
arch=$1 objects=$2
scripts/deps.sh --build debhelper
version=$(sed -nE 's/.*kHoldfastVersion = "(.*)".*/\1/p' src/base/version.h)
when=$(git log -1 --format=%ct 2>/dev/null || date +%s)
name=holdfast-$version-$arch

debian_package() {
  cat >debian/changelog <<END
holdfast ($version~$(date -u -d "@$when" +%Y%m%d%H%M%S)) unstable; urgency=medium

  * Revision $(scripts/revision.sh); what it brings: CHANGELOG.md.

 -- $(sed -n 's/^Maintainer: //p' debian/control)  $(date -uR -d "@$when")
END
  rm -f build/holdfast{,-dbgsym}_*.deb build/dist/holdfast_*_"$arch".deb
  PROGRAM=$objects/holdfast-static DEB_RULES_REQUIRES_ROOT=no \
    dpkg-architecture -a "$arch" -c debian/rules binary >build/package.log 2>&1 ||
    { tail -n 20 build/package.log >&2; exit 1; }
  cp build/holdfast_*.deb build/dist
}

pack() {  # pack NAME TAR-ARGUMENT...: build/dist/NAME.tar.gz, which unpacks into the directory NAME
  tar -czf "build/dist/$1.tar.gz" --owner=0 --group=0 --sort=name --mtime="@$when" \
    --transform "s|^|$1/|S" "${@:2}"
}

rm -f build/dist/holdfast-*-"$arch"{,-relink}.tar.gz
debian_package
pack "$name" --exclude=lintian -C debian/holdfast/usr bin share
pack "$name-relink" --transform 's|holdfast-static|holdfast|' -C "$PWD/$objects" holdfast-static.o \
  -C "$PWD/build/$arch/sysroot" notices -C "$PWD/packaging" RELINKING
ls build/holdfast_*.deb "build/dist/$name"*.tar.gz
