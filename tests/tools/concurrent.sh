#!/bin/sh
# Prints the arguments of go test that select the tests of fsm in which the race detector can find
# something: those that start goroutines, directly or with a paused read. The packages themselves
# start none, which tests/arch enforces, and their other tests take ten times as long under the detector.
#
# usage: concurrent.sh, in the repository's root
set -eu
tests=$(find fsm -name '*_test.go' -exec awk '
	/^func / { name = $2; sub(/\(.*/, "", name) }
	name ~ /^(Test|Fuzz)/ && /^[ \t]*go |\.Go\(|t\.Parallel\(|\.paused[A-Za-z]*\(/ { print FILENAME, name }' {} +)
echo "-run=^($(echo "$tests" | cut -d ' ' -f 2 | sort -u | paste -sd '|'))\$"
echo "$tests" | sed 's|^|./|; s|/[^/]*$||' | sort -u
