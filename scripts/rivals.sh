#!/usr/bin/env bash
# Unpacks Debian 13's Redis and Valkey, with their libraries, into build/rivals.
# `make bench` compares with them if it cannot install the current ones.
# It needs no root and changes none of this machine's packages. To update them, remove that
# directory. DEBIAN_MIRROR replaces http://deb.debian.org.
set -euo pipefail
root=$(realpath -m "$(dirname "$0")/../build/rivals")
release=trixie
mirror=${DEBIAN_MIRROR:-http://deb.debian.org}
[ ! -d "$root/bin" ] || exit 0

apt_get() {
  apt-get -qq -c apt.conf -o Dir::State="$PWD" -o Dir::State::Status="$PWD/status" \
    -o Dir::Cache="$PWD" -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- \
    -o Acquire::Languages=none -o APT::Sandbox::User="$(id -un)" -o Debug::NoLocking=1 "$@"
}

echo "unpacking Redis and Valkey of Debian $release into $root"
rm -rf "$root"
mkdir -p "$root"/apt/{lists,archives}/partial "$root/launchers"
cd "$root/apt"
signed='[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]'
cat >sources.list <<EOF
deb $signed $mirror/debian $release main
deb $signed $mirror/debian-security $release-security main
EOF
touch status
# The hooks of this machine's apt would act on its own cache.
echo '#clear APT::Update; #clear DPkg;' >apt.conf
apt_get update --error-on=any
# Debian's servers are links to programs in these packages, which choose their role by their name.
apt_get install -y --download-only --no-install-recommends redis-tools valkey-tools >/dev/null
for package in archives/*.deb; do dpkg-deb -x "$package" "$root"; done

cd "$root"
loader=$(echo usr/lib/*-linux-gnu/ld-linux*.so.?)
for rival in redis valkey; do
  cat >"launchers/$rival-server" <<EOF
#!/bin/sh
root=\$(dirname "\$0")/..
exec "\$root/$loader" --library-path "\$root/$(dirname "$loader")" --argv0 $rival-server \\
  "\$root/usr/bin/$rival-check-rdb" "\$@"
EOF
  chmod +x "launchers/$rival-server"
  "launchers/$rival-server" --version >/dev/null
done
rm -r apt
mv launchers bin
