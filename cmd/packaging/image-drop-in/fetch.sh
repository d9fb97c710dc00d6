#!/bin/sh
# Downloads the Debian 12 packages of the drop-in image into .build/shells, unless they are there.
# It uses apt's configured mirror with package lists of its own, so it needs no root and changes
# nothing on the host. A release accepts only the files that SHA256SUMS lists.
#
# usage: fetch.sh ARCH...
set -eu
cd "$(dirname "$0")/../../.."
mkdir -p .build/shells
cd .build/shells

wanted=
for arch; do
	for name in bash-static busybox-static; do
		[ -e "${name}_$arch.deb" ] || wanted="$wanted $name:$arch"
	done
done
[ -n "$wanted" ] || exit 0
command -v apt-get >/dev/null || { echo "without apt, put these packages into $PWD as NAME_ARCH.deb:$wanted" >&2 && exit 1; }
echo "downloading$wanted into .build/shells"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/lists/partial" "$work/cache/archives/partial"
apt() { apt-get -qq -o APT::Sandbox::User=root -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work/cache" "$@"; }
# shellcheck disable=SC2016 # apt's own variables
uri=$(apt indextargets --no-release-info --format '$(RELEASE) $(REPO_URI)' 'Created-By: Packages' | sed -n 's/^bookworm //p' | head -n 1)
[ -n "$uri" ] || { echo "apt has no source for Debian 12: put these packages into $PWD as NAME_ARCH.deb:$wanted" >&2 && exit 1; }

archs=$(echo "$@" | tr ' ' ,)
echo "deb [arch=$archs] $uri bookworm main" >"$work/sources.list"
bookworm() { apt -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- -o APT::Architectures="$archs" "$@"; }
bookworm update
for package in $wanted; do
	(cd "$work" && bookworm download "$package")
	mv "$work"/*.deb "${package%:*}_${package#*:}.deb"
done
