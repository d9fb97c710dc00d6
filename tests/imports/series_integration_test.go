//go:build integration

package imports

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A node stands in for Redis with the module, whose file and stream it reproduces.
func TestRulesThatAnImportCannotKeep(t *testing.T) {
	t.Parallel()
	source, groups := node(t), startTwoGroups(t)
	for _, tag := range []string{"a", "b"} {
		source.MustDo("TS.CREATE", "{a}raw"+tag)
		source.MustDo("TS.CREATE", "{"+tag+"}sums")
		source.MustDo("TS.CREATERULE", "{a}raw"+tag, "{"+tag+"}sums", "AGGREGATION", "sum", 10)
		source.MustDo("TS.ADD", "{a}raw"+tag, 1, 2)
	}
	source.MustDo("SAVE")
	file := filepath.Join(fmt.Sprint(do(t, client(t, source.RESP, 0), "CONFIG GET dir").([]any)[1]), "dump.rdb")
	const crossing = `the compaction rule from "{a}rawb" to "{b}sums": with several groups`
	start(t, groups.home, "--dry-run", file).wantExit(1, crossing)
	start(t, groups.home, file).wantExit(1, crossing, "import incomplete")
	if got := fmt.Sprint(do(t, client(t, groups.g2.RESP, 0), "TS.ADD {a}rawa 11 1", "TS.GET {a}sums")); got != "[0 2]" {
		t.Errorf("the rule within a slot wrote %s", got)
	}
	start(t, groups.home, "--flush", "redis://"+source.RESP).awaitOutput(crossing).kill()
	start(t, node(t), "--scan", "redis://"+source.RESP).awaitOutput(`the compaction rules of "{a}rawa", which DUMP omits`).kill()
}

// A client that has waited for the port must not get ahead of the settings.
func TestFirstSampleFollowsTheConfiguration(t *testing.T) {
	t.Parallel()
	s := newService(t, "--ts-chunk-size-bytes", "128", "--ts-duplicate-policy", "sum", "--ts-compaction-policy", "sum:10m:0")
	s.launch(nil)
	for deadline := time.Now().Add(timeout); s.Do(t.Context(), "TS.ADD", "k", 1, 1).Err() != nil; runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatal("the node accepts no write")
		}
	}
	s.want("EXISTS k_SUM_10", "1")
}

func TestTakeoverAppliesSeriesSettings(t *testing.T) {
	t.Parallel()
	s := newService(t, "--appendonly", "yes", "--ts-compaction-policy", "sum:10m:0", "--ts-num-threads", "2",
		"--loadmodule", "/modules/redistimeseries.so", "DUPLICATE_POLICY", "SUM", "COMPACTION_POLICY", "max:1s:0")
	var log string
	for _, line := range [][]string{{"TS.ADD", "k", "1", "2"}, {"TS.ADD", "k", "1", "3"}, {"TS.ADD", "k", "11", "1"}} {
		log += respclient.Encode(line...)
	}
	proc.Must(t, os.WriteFile(filepath.Join(s.dir, "appendonly.aof"), []byte(log), 0o600))
	s.raftkv().want("TS.GET k_SUM_10", "[0 5]")
	s.do("TS.ADD new 1 1")
	s.want("EXISTS new_SUM_10", "1")
}
