#!/usr/bin/env bash
# Writes a signed apt repository of static files, which any web server can serve. The relink kits
# beside the packages are copied too.
# Usage: scripts/apt_repository.sh DIRECTORY KEY PACKAGE.deb...   (KEY: a secret key of gpg)
set -euo pipefail
repository=$1 key=$2
"$(dirname "$0")/deps.sh" --build apt-utils gnupg
if ! gpg --list-secret-keys "$key" >/dev/null 2>&1; then
  echo "apt-repository: KEY='$key' names no secret key. \`gpg --list-secret-keys\` shows yours;" \
    "\`gpg --quick-generate-key you@example.org\` makes one." >&2
  exit 1
fi

rm -rf "$repository"
mkdir -p "$repository"
cp "${@:3}" "$(dirname "$3")"/*-relink.tar.gz "$repository"
cd "$repository"
apt-ftparchive packages . >Packages
release=$(apt-ftparchive -o APT::FTPArchive::Release::Origin=Holdfast release .)
gpg --local-user "$key" --digest-algo SHA256 --clearsign --output InRelease <<<"$release"
gpg --export "$key" >holdfast.gpg
cat <<END
Serve $repository at some URL. Its users then run:
  sudo curl -fsSo /usr/share/keyrings/holdfast.gpg URL/holdfast.gpg
  echo 'deb [signed-by=/usr/share/keyrings/holdfast.gpg] URL ./' | sudo tee /etc/apt/sources.list.d/holdfast.list
  sudo apt update && sudo apt install holdfast
END
