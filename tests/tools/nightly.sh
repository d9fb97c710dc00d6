#!/bin/sh
# Runs parts of the nightly tier, or all of them in turn. The parts share no ports or directories, so they can also run
# side by side. A part that fails does not stop the next.
#
# usage: nightly.sh [PART...], as make nightly does, which sets TEST and MAKE
set -eu
cd "$(dirname "$0")/../.."

# The workflow's matrix lists the same parts, which tests/arch checks.
parts="fsm units cluster disk memory capacity tiering sharding programs compat others chaos harness stores race"

# directories PART prints the directories below tests that a part takes. The part others takes all that remain.
directories() {
	case $1 in
	cluster) echo cluster histories ;;
	disk) echo disk drills regions restores ;;
	memory) echo memory limits ;;
	sharding) echo sharding imports ;;
	programs) echo programs packaging ;;
	compat) echo compat ;;
	esac
}

packages() {
	for name in $(directories "$1"); do echo "./tests/$name/..."; done
}

unassigned() {
	assigned=$(for part in $parts; do directories "$part"; done | tr ' ' '\n' | paste -sd '|' -)
	"${GO:-go}" list -e -tags integration,nightly ./tests/... | grep -v -E "/tests/($assigned)(/|\$)"
}

# The parts capacity and tiering take these files of tests/memory from the part memory.
capacity_files="bursts*.go search*.go seventy*.go shapes*.go"
tiering_files="cold*.go sizing*.go tiering*.go tools*.go"

# memory_tests FILES prints a pattern for the tests in the given files of tests/memory.
memory_tests() {
	# shellcheck disable=SC2086 # a list of patterns
	names=$(cd tests/memory && sed -n 's/^func \(Test[A-Za-z0-9]*\)(.*/\1/p' $1)
	echo "^($(echo "$names" | paste -sd '|' -))\$"
}

go_test() {
	eval "$TEST" '-tags integration,nightly -count=1 -timeout 1h "$@"'
}

# shellcheck disable=SC2046 # lists of packages
run() {
	case $1 in
	fsm) go_test ./fsm/... ;;
	units) go_test ./cluster/... ./server/... ./resp/... ./cmd/... ;;
	memory) go_test -skip "$(memory_tests "$capacity_files $tiering_files")" $(packages memory) ;;
	capacity) go_test -run "$(memory_tests "$capacity_files")" ./tests/memory ;;
	tiering) go_test -run "$(memory_tests "$tiering_files")" ./tests/memory ;;
	others) go_test $(unassigned) ;;
	chaos) (cd tests/harness && go_test ./chaos/...) ;;
	harness) (cd tests/harness && go_test $("${GO:-go}" list -e -tags integration,nightly ./... | grep -v /chaos)) ;;
	stores)
		# The parts units and cluster run these tests at full size, so the other log format gets the smaller size.
		(export RAFTKV_TEST_LOG_STORE=bolt && go_test -tags integration ./cluster ./tests/cluster) &&
			(export RAFTKV_TEST_IO_URING=no && go_test ./tests/disk)
		;;
	race) "$MAKE" --no-print-directory slow-race && sh tests/tools/fuzz.sh "${FUZZTIME:-5s}" ;;
	*) go_test $(packages "$1") ;;
	esac
}

# shellcheck disable=SC2086 # a list of names
[ $# -gt 0 ] || set -- $parts
for part; do
	case " $parts " in
	*" $part "*) ;;
	*) echo "make nightly: there is no part '$part'. The parts are: $parts" >&2 && exit 2 ;;
	esac
done

failed=
for part; do
	start=$(date +%s)
	if run "$part"; then result=passed; else result=failed failed="$failed $part"; fi
	echo "The part $part $result after $((($(date +%s) - start + 30) / 60)) minutes."
done
[ -z "$failed" ] || { echo "make nightly: these parts failed:$failed" >&2 && exit 1; }
