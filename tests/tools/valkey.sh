#!/bin/sh
# Unpacks Debian's valkey-tools, which ships the server as valkey-check-rdb, into directory $1
# without installing anything or starting a service. The package comes from this release's
# backports on apt's configured mirror. Package lists are kept in $1, so the host's apt state is
# unchanged.
set -eu
rm -rf "$1"
mkdir -p "$1/apt/lists/partial" "$1/apt/cache/archives/partial"
cd "$1/apt"
trap 'rm -rf "$PWD"' EXIT
. /etc/os-release

apt() { apt-get -qq -o APT::Sandbox::User=root -o Dir::State::Lists="$PWD/lists" -o Dir::Cache="$PWD/cache" "$@"; }
mirror() { "$@" indextargets --format '$(RELEASE) $(REPO_URI)' 'Created-By: Packages' | sed -n "s/^$VERSION_CODENAME //p" | head -n 1; }
uri=$(mirror apt-get)
if [ -z "$uri" ]; then # on a fresh machine apt has no lists yet
	apt update
	uri=$(mirror apt)
fi
[ -n "$uri" ] || { echo "apt has no source for $VERSION_CODENAME" >&2; exit 1; }

echo "deb $uri $VERSION_CODENAME-backports main" > sources.list
backports() { apt -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- "$@"; }
backports update
backports download valkey-tools
dpkg -x valkey-tools_*.deb unpacked
mv unpacked/usr ..
