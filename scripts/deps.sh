#!/usr/bin/env bash
# Installs the packages of Debian 12 or 13 that building and testing Holdfast needs, if any is missing,
# and GCC 16 if the machine lacks it (see scripts/gcc.sh), unless CXX names a compiler.
# Usage: scripts/deps.sh [--list | [--build | --test] PACKAGE...]
#   no argument: all that `make test-all` needs; --list only names them
#   --build:     only what it takes to make the program, and the packages that are named
#   --test:      what `make test` needs too; this is also meant when only packages are named
# Or: scripts/deps.sh --check COMPILER OPTION...: says at once if a header or library is missing. The
# options have it compile and link standard input.
set -euo pipefail

if [ "${1:-}" = --check ]; then
  cd "$(dirname "$0")/.."
  command -v "$2" >/dev/null ||
    { echo "not installed: GCC 16. \`make deps\` installs it, or says how to." >&2; exit 1; }
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  # Headers of x86 instructions come with the compiler, and ARM64 does without them.
  grep -rhoE '^ *# *include <[^>]+>' src | sed -E '/intrin\.h/d; s/.*(<.*>)/\1/' | sort -u |
    sed 's/.*/#if !__has_include(&)\n#error no &\n#endif/' >"$scratch/program"
  echo 'int main() {}' >>"$scratch/program"
  "${@:2}" -o "$scratch/built" <"$scratch/program" 2>"$scratch/errors" && exit
  missing=$(sed -nE 's/.*#error no (.*)/\1/p; s/.*(cannot find|library not found:) ([^:]*).*/\2/p' \
    "$scratch/errors" | sort -u | xargs)
  [ -n "$missing" ] || cat "$scratch/errors" >&2
  echo "not installed: ${missing:-what it takes to build}. On Debian \`make deps\` installs it." >&2
  exit 1
fi

mapfile -t packages < <(sed -nE 's/^ ([a-z0-9.-]+-dev),?$/\1/p' "$(dirname "$0")/../debian/control")
packages+=(g++ make)  # Debian's g++ brings the C library's headers.
packages+=(patchelf)  # packaging/install.sh needs it.
for_tests=(doctest-dev python3 python3-pytest python3-pytest-xdist python3-redis redis-server redis-tools)
for_all_tests=(
  ccache mold                                               # quicker builds
  git clang-format-22 clang-tidy-22 flake8 mypy shellcheck  # lint
  clang-22 libclang-rt-22-dev llvm-22                       # sanitizers and fuzzing
  btrfs-progs e2fsprogs xfsprogs iproute2 mount openssl     # disks, networks and keys
  libhiredis-dev nodejs npm chromium prometheus curl rclone # clients
  golang-go golang-github-gomodule-redigo-dev
  python3-rq python3-celery ruby-sidekiq libnbd-bin qemu-utils sqlite3 sudo  # applications
  python3-django-redis
  python3-hnswlib python3-numpy                             # benchmarks
)
case ${1:-} in
  --list) printf '%s\n' "${packages[@]}" "${for_tests[@]}" "${for_all_tests[@]}"; exit 0 ;;
  '') packages+=("${for_tests[@]}" "${for_all_tests[@]}") ;;
  --build) packages+=("${@:2}") ;;
  --test) packages+=("${for_tests[@]}" "${@:2}") ;;
  *) packages+=("${for_tests[@]}" "$@") ;;
esac

absent() {  # absent PACKAGE...: those that are not installed
  for package in "$@"; do
    # A program that is there already, from whatever source, need not come from Debian.
    case $package in
      nodejs) command -v node >/dev/null && continue ;;
      npm|make|python3|git) command -v "$package" >/dev/null && continue ;;
    esac
    dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null | grep -qx installed ||
      echo "$package"
  done
}

[ -n "${CXX:-}" ] || "$(dirname "$0")/gcc.sh" --install >/dev/null

mapfile -t missing < <(absent "${packages[@]}")
[ ${#missing[@]} -gt 0 ] || exit 0

echo "installing: ${missing[*]}"
as_root=()
if [ "$(id -u)" -ne 0 ]; then
  command -v sudo >/dev/null || { echo "deps: not root and no sudo: install the packages above" >&2; exit 1; }
  as_root=(sudo)
fi
# Debian would start a redis-server of its own at once: a policy file says no while we install.
policy=/usr/sbin/policy-rc.d
made_policy=
if [ ! -e $policy ]; then
  printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee $policy >/dev/null
  "${as_root[@]}" chmod +x $policy
  made_policy=1
fi
trap '[ -z "$made_policy" ] || "${as_root[@]}" rm -f $policy' EXIT
"${as_root[@]}" apt-get update -qq
"${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
  "${missing[@]}" >/dev/null
