#!/bin/sh
# Prints the arguments of go test that select the tests of fsm in which the race detector can find
# something: those in files that start goroutines. The packages themselves start none, which
# tests/arch enforces, and their other tests take ten times as long under the detector.
#
# usage: concurrent.sh, in the repository's root
set -eu
files=$(grep -rlE --include='*_test.go' '^[[:space:]]*go |\.Go\(|t\.Parallel\(' fsm)
# shellcheck disable=SC2086 # a list of paths
echo "-run=^($(grep -hoE '^func (Test|Fuzz)[A-Za-z0-9_]*' $files | sed 's/^func //' | sort -u | paste -sd '|'))\$"
echo "$files" | sed 's|^|./|; s|/[^/]*$||' | sort -u
