#!/usr/bin/env bash
# Runs a test binary, for the option -exec of go test, and appends a line to FILE: the user, system and wall time in
# seconds, STEP and the package. The times include the processes that the tests start and wait for.
#
# usage: timed.sh FILE STEP BINARY [ARGUMENT...]
root=$(cd "$(dirname "$0")/../.." && pwd -P)
package=$(pwd -P)
LC_NUMERIC=C TIMEFORMAT="%1U %1S %0R $2 ${package#"$root"/}"
{ time "${@:3}" 2>&3 3>&-; } 3>&2 2>>"$1"
