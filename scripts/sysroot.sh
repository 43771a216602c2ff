#!/usr/bin/env bash
# Collects the libraries of a static program for one processor: Debian's packages, unpacked into a
# directory. It needs no root and changes none of this machine's packages. The image takes its
# certificate authorities and rclone from there too.
# Usage: scripts/sysroot.sh amd64|arm64 TRIPLET DIRECTORY C++-COMPILER
# DEBIAN_MIRROR replaces http://deb.debian.org.
set -euo pipefail
cd "$(dirname "$0")/.."
arch=$1 triplet=$2 root=$(realpath -m "$3") cxx=$4
lib=$root/usr/lib/$triplet work=$root/apt
mirror=${DEBIAN_MIRROR:-http://deb.debian.org}
# The libraries must come from the same release as the C compiler.
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)

mapfile -t linked < <(sed -nE 's/^ ([a-z0-9.-]+-dev),?$/\1/p' debian/control)
linked+=(libc6-dev libbsd-dev libbz2-dev libgflags-dev libmd-dev libncurses-dev libsnappy-dev libzstd-dev zlib1g-dev)

apt_get() {
  apt-get -qq -o Dir::State="$work" -o Dir::State::Status="$work/status" -o Dir::Cache="$work" \
    -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- \
    -o APT::Architecture="$arch" -o APT::Architectures="$arch" -o Acquire::Languages=none \
    -o APT::Sandbox::User="$(id -un)" -o Debug::NoLocking=1 "$@"
}

unpack_packages() {
  for type in deb deb-src; do
    echo "$type $mirror/debian $release main"
    echo "$type $mirror/debian-security $release-security main"
  done | sed 's| | [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] |' >sources.list
  touch status
  # The hooks of this machine's apt would act on its own cache.
  echo '#clear APT::Update; #clear DPkg;' >apt.conf
  apt_get -c apt.conf update --error-on=any
  apt_get install -y --download-only --no-install-recommends "${linked[@]}" \
    ca-certificates rclone doctest-dev
  for package in archives/*.deb; do dpkg-deb -x "$package" "$root"; done
}

# unpack_source NAME: with Debian's patches. Not every mirror serves the .dsc file that a plain
# `apt-get source` asks for; the signed index has the same checksums.
unpack_source() {
  apt_get source --tar-only "$1"
  apt_get source --diff-only "$1"
  mkdir "$1"
  tar -xf "$1"_*.orig.tar.?z -C "$1" --strip-components=1
  tar -xf "$1"_*.debian.tar.?z -C "$1"
  dpkg-source --before-build "$1"
}

# Debian has these only as shared libraries, so they are compiled from its source packages.
compile_missing_archives() {
  for name in libisal fmtlib xxhash simdjson; do unpack_source "$name"; done
  MAKEFLAGS="" make -C libisal/ -f Makefile.unx lib units=crc lib_name="$lib/libisal.a" have_threads=n \
    host_cpu="${triplet%%-*}" CC="$triplet-gcc" AR="$triplet-ar"
  local options=(--sysroot="$root" -std=c++23 -O2 -fPIE -w)
  "$cxx" "${options[@]}" -I fmtlib/include -c fmtlib/src/format.cc
  "$triplet-ar" rcs "$lib/libfmt.a" format.o
  "$cxx" "${options[@]}" -I simdjson/include -I simdjson/src -c simdjson/src/simdjson.cpp
  "$triplet-ar" rcs "$lib/libsimdjson.a" simdjson.o
  if [ "$arch" = amd64 ]; then
    "$triplet-gcc" -O3 -c xxhash/xxh_x86dispatch.c
    "$triplet-ar" rs "$lib/libxxhash.a" xxh_x86dispatch.o
  fi
}

# glibc has the linker warn that these functions load modules. packaging/static.cc prevents that.
remove_link_warnings() {
  "$triplet-objcopy" -R .gnu.warning.dlopen -R '.gnu.warning.get*' "$lib/libc.a"
}

# Licences and exact versions go into every package.
collect_notices() {
  mkdir "$root/notices"
  for package in "${linked[@]}"; do
    cp "$root/usr/share/doc/$package/copyright" "$root/notices/$package"
    # shellcheck disable=SC2016  # fields of dpkg-deb
    dpkg-deb -W --showformat '${source:Package} (= ${source:Version})\n' "archives/$package"_*.deb
  done | sort -u >"$root/notices/VERSIONS"
  # The compiler's libraries are not Debian's, but they have the same licence.
  cp "$root"/usr/share/doc/gcc-*-base/copyright "$root/notices/gcc"
  cp /usr/share/common-licenses/{Apache-2.0,GPL-2,GPL-3,LGPL-2.1} "$root/notices"
}

rm -rf "$root"
mkdir -p "$work"/{lists,archives}/partial
cd "$work"
exec >"$root/log"
unpack_packages
compile_missing_archives
remove_link_warnings
collect_notices
rm -r "$work"
