#!/bin/sh
# Prints the arguments of go test that select only the tests behind a build tag: a -run pattern and
# the packages. With the tag alone, go test would also run the untagged tests of each package again.
#
# usage: tagged.sh TAG [PACKAGE...], in the directory of a module. The given packages are listed first.
set -eu
tag=$1
shift
go=${GO:-go}

# files TAGS lists the test files that are built with these tags.
files() {
	"$go" list -e -tags "$1" -f '{{$dir := .Dir}}{{range .TestGoFiles}}{{$dir}}/{{.}}
{{end}}{{range .XTestGoFiles}}{{$dir}}/{{.}}
{{end}}' ./... | sed "s|^$PWD/|./|"
}

# Every other tag is built together with integration.
base=integration
[ "$tag" != integration ] || base=
added=$({ files "$base" && files "$base" && files "$base,$tag"; } | sort | uniq -u)
[ -n "$added" ] || { echo "no test file has the tag $tag" >&2 && exit 1; }
# shellcheck disable=SC2086 # a list of paths
tests=$(grep -H -o -E '^func (Test|Fuzz)[A-Za-z0-9_]*' $added | grep -v ':func TestMain$')
echo "-tags=integration,$tag"
echo "-run=^($(echo "$tests" | sed 's/.*func //' | sort -u | paste -sd '|'))\$"
echo "$@"
echo "$tests" | sed 's|/[^/]*$||' | sort -u
