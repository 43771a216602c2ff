#!/usr/bin/env bash
# What `make install` does with what was built.
# Usage: packaging/install.sh DESTDIR PREFIX ETC UNITS [PROGRAM]
set -euo pipefail
cd "$(dirname "$0")/.."
prefix=$1$2 etc=$1$3 units=$1$4 program=${5:-build/holdfast}

put() { install -D -m "$1" "$2" "$3"; }  # put MODE FILE PLACE
unit() {  # unit NAME PREFIX ETC SED-ARGUMENT... FILE
  install -d "$units"
  sed -E -e "s|@bin@|$2/bin|; s|@etc@|$3/holdfast|" "${@:4}" >"$units/$1"
}

put 755 "$program" "$prefix/bin/holdfast"
# A compiler that scripts/gcc.sh has fetched keeps its libraries in the user's cache, which a service
# cannot read. The installed program gets copies of them.
fetched=$(readelf -d "$program" | sed -nE 's|.*PATH.*[:[](/[^:]*/holdfast/gcc-[^]:]*).*|\1|p')
if [ -n "$fetched" ]; then
  for library in libstdc++.so.6 libgcc_s.so.1; do put 644 "$fetched/$library" "$prefix/lib/holdfast/$library"; done
  patchelf --set-rpath "\$ORIGIN/../lib/holdfast" "$prefix/bin/holdfast"
fi
put 755 scripts/cluster.sh "$prefix/bin/holdfast-cluster"
put 644 packaging/holdfast.bash "$prefix/share/bash-completion/completions/holdfast"
put 644 packaging/holdfast.sysusers "$prefix/lib/sysusers.d/holdfast.conf"
put 644 packaging/holdfast.logrotate "$etc/logrotate.d/holdfast"
[ -e "$etc/holdfast/holdfast.yaml" ] || put 644 packaging/holdfast.yaml "$etc/holdfast/holdfast.yaml"

unit holdfast.service "$2" "$3" packaging/holdfast.service
# One of several nodes on a machine: its name is that of its configuration and of its data.
unit holdfast@.service "$2" "$3" -e 's|^Description=.*|Description=Holdfast node %i|' \
  -e 's|/holdfast.yaml$|/%i.yaml|; s#^(State|Runtime|Working)Directory=(%S/)?holdfast$#&/%i#' packaging/holdfast.service
unit holdfast-backup@.service "$2" "$3" packaging/holdfast-backup@.service

for page in packaging/*.1; do put 644 "$page" "$prefix/share/man/man1/$(basename "$page")"; done
install -d "$prefix/share/man/man5"
build/holdfast reference --man >"$prefix/share/man/man5/holdfast.yaml.5"

doc=$prefix/share/doc/holdfast
for page in README.md CHANGELOG.md docs/*.{md,png} docs/{guides,internals,internals/DECISIONS}/*.md docs/charts/*.svg \
  conf/*.yaml conf/cluster/*.yaml; do
  put 644 "$page" "$doc/$page"
done
# What is linked into the program asks that its notices go with it.
for library in liblua5.1-0-dev lua-cjson-dev lua-bitop-dev libcli11-dev; do
  notice=/usr/share/doc/$library/copyright
  [ ! -e "$notice" ] || put 644 "$notice" "$doc/notices/$library"
done
