//go:build integration

package imports

import (
	"fmt"
	"testing"
)

// DUMP omits compaction rules, so copying a series again would cut them.
func TestComparisonKeepsCompactionRules(t *testing.T) {
	t.Parallel()
	d, n := newDialect(t), node(t)
	for _, line := range []string{"TS.CREATE raw", "TS.CREATE sums", "TS.CREATERULE raw sums AGGREGATION sum 10", "TS.ADD raw 1 1", "TS.ADD raw 11 2"} {
		d.write(line, line)
	}
	d.write("TS.ADD lone 1 1", "TS.ADD lone 1 1 RETENTION 5000")
	start(t, n, d.url).awaitOutput(`"lone" in database 0 has another value`).kill()

	// Only the destination differs, although no command names it.
	d.write("TS.ADD raw 21 3", "TS.ADD raw 21 3", "TS.ADD sums 10 9 ON_DUPLICATE LAST")
	start(t, n, "--cut-over", d.url).wantExit(1, `Cannot repair: the key "sums" in database 0 has another value`, "compaction rules", "differences: 1")
	d.write("PING", "TS.ADD sums 10 2 ON_DUPLICATE LAST")
	start(t, n, "--cut-over", d.url).wantExit(0, "has all data")
	if got := fmt.Sprint(do(t, client(t, n.RESP, 0), "TS.ADD raw 31 4", "TS.RANGE sums - +")); got != "[[0 1] [10 2] [20 3]]" {
		t.Errorf("got the sums %s after the cut-over", got)
	}
}

// The stream has the commands of clients, whose effects depend on the source's settings.
func TestLiveImportAdoptsSeriesSettings(t *testing.T) {
	t.Parallel()
	d, n := newDialect(t), node(t, "--ts-retention-policy", "5")
	do(t, d.values, "CONFIG SET ts-compaction-policy sum:10m:1d ts-duplicate-policy sum")
	for _, line := range []string{"TS.ADD raw 1 1", "TS.ADD raw 1 2", "TS.ADD raw 11 4"} {
		d.write(line, line)
	}
	start(t, n, "--cut-over", d.url).wantExit(0, `Set ts-compaction-policy to "sum:10m:1d"`, `Set ts-retention-policy to "0"`, "has all data")
	if got := fmt.Sprint(do(t, client(t, n.RESP, 0), "TS.ADD raw 21 1", "TS.RANGE raw_SUM_10 - +")); got != "[[0 3] [10 4]]" {
		t.Errorf("got the sums %s after the cut-over", got)
	}
}
