#!/bin/sh
# Runs each fuzz target for DURATION.
#
# usage: fuzz.sh DURATION
set -eu
cd "$(dirname "$0")/../.."
duration=$1
log=$(mktemp)
trap 'rm -f "$log"' EXIT

# fuzz DIRECTORY TARGET. Go before 1.27 sometimes reports the end of the fuzz time as a failure
# (golang/go#75804), so a failure without a failing input is retried up to twice.
fuzz() {
	for _ in 1 2 3; do
		if "${GO:-go}" test -C "$1" -tags integration,nightly -run '^$' -fuzz "^$2\$" -fuzztime "$duration" >"$log" 2>&1; then
			return 0
		fi
		if grep -q 'Failing input' "$log" || ! grep -q '^    context deadline exceeded$' "$log"; then
			break
		fi
	done
	cat "$log"
	return 1
}

git grep --untracked -o '^func Fuzz[A-Za-z0-9_]*' -- '*_test.go' | while IFS=: read -r file declaration; do
	echo "fuzzing ${file%/*} ${declaration#func } for $duration"
	fuzz "${file%/*}" "${declaration#func }" </dev/null
done
