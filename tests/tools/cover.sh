#!/bin/sh
# Runs the quick tier, writes its merged profile to cover.out, and prints the statement coverage of
# each top-level package. The raftkv processes that tests start count too, unless they are killed.
set -eu
cd "$(dirname "$0")/../.."
go=${GO:-go}
packages=./cluster/...,./cmd/...,./fsm/...,./resp/...,./server/...
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# go test sets GOCOVERDIR for itself and discards what other programs write there, hence the wrapper.
mkdir "$work/counters"
"$go" build -coverpkg "$packages" -o "$work/instrumented" ./cmd/raftkv
printf '#!/bin/sh\nGOCOVERDIR=%s/counters exec %s/instrumented "$@"\n' "$work" "$work" >"$work/raftkv"
chmod +x "$work/raftkv"
RAFTKV_TEST_BINARY=$work/raftkv "$go" tool -modfile=tests/tools/go.mod gotestsum --format-hide-empty-pkg -- \
	-count=1 -vet=off -coverpkg "$packages" -coverprofile "$work/tests.out" ./...
"$go" tool covdata textfmt -i "$work/counters" -o "$work/processes.out"

# A line of a profile is: block, number of statements, count.
echo "mode: set" >cover.out
awk '$1 != "mode:" { size[$1] = $2; if ($3) hit[$1] = 1 } END { for (b in size) print b, size[b], hit[b] + 0 }' \
	"$work/tests.out" "$work/processes.out" | sort >>cover.out
awk 'NR > 1 { split($1, path, "/"); all[path[4]] += $2; covered[path[4]] += $2 * $3 }
	END { for (p in all) printf "%-8s %5.1f%% of %d statements\n", p, 100 * covered[p] / all[p], all[p] }' cover.out | sort
