#!/usr/bin/env bash
# Prints the command of the C++ compiler. That is the machine's own g++ if it is GCC 16 or later.
# Debian 12 and 13 have older ones, so there it is conda-forge's, which is kept in the user's cache.
# Usage: scripts/gcc.sh [--install] [TRIPLET]
#   --install  installs the compiler with micromamba if it is missing
#   TRIPLET    the other processor, such as aarch64-linux-gnu
set -euo pipefail
install=''
[ "${1:-}" != --install ] || { install=1; shift; }
triplet=${1:-$(uname -m)-linux-gnu}
# Some mirrors of conda-forge lack GCC 16 as a cross-compiler. micromamba takes what they have.
least=$([ $# -eq 0 ] && echo 16 || echo 15)

for own in "${1:+$1-}g++" "${1:+$1-}g++-16"; do
  version=$("$own" -dumpversion 2>/dev/null) || continue
  [ "${version%%.*}" -ge "$least" ] || continue
  # A compiler with a root of its own, as in a conda environment, cannot see Debian's libraries.
  case $("$own" -print-sysroot) in '' | /) echo "$own"; exit ;; esac
done

prefix=${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/gcc-$least/$triplet
if [ -n "$install" ] && [ ! -x "$prefix/g++" ]; then
  # Right after its installation, micromamba is only a function of the user's shell.
  micromamba=$(command -v micromamba || command -v "${MAMBA_EXE:-}") || {
    echo "Holdfast needs GCC $least or later as ${1:+$1-}g++. Install it, or install micromamba," \
      "which then fetches it: see docs/INSTALL.md." >&2
    exit 1
  }
  echo "installing: GCC for $triplet, into $prefix" >&2
  processor=${triplet%%-*}
  rm -rf "$prefix"  # An earlier attempt may have broken off.
  # A later GCC may have new warnings, which would stop the build.
  "$micromamba" create --yes --prefix "$prefix" --override-channels --channel conda-forge \
    "gxx_impl_linux-${processor/x86_64/64}>=$least,<17" >&2
  # This compiler gives programs a search path for its libraries. A static PIE that has one crashes
  # in glibc before main().
  sed -i -E 's/%\{!static:(-rpath [^}]*)\}/%{!static:%{!static-pie:\1}}/' "$prefix"/lib/gcc/*/*/specs
  # This compiler does not know Debian's folders. "=" stands for the root of the last --sysroot.
  cat >"$prefix/new" <<END
#!/bin/sh
exec "$prefix/bin/$processor-conda-linux-gnu-g++" --sysroot=/ -idirafter =/usr/include/$triplet \\
  "\$@" -B/usr/lib/$triplet -L=/usr/lib/$triplet
END
  chmod +x "$prefix/new"
  mv "$prefix/new" "$prefix/g++"
fi
echo "$prefix/g++"
