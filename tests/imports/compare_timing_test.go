//go:build integration && timing

package imports

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// The source has a million strings of 100 bytes, and receives 5,000 writes a second. The test logs what the
// comparison costs.
func TestCutOverPauseWithAMillionKeys(t *testing.T) {
	const maxPause = 100 * time.Millisecond
	source, n := realredis.Redis74.Listen(t, append(diskless, "--repl-backlog-size", "256mb")...), node(t)
	old, url := client(t, source.Addr, 0), "redis://"+source.Addr
	do(t, old, "DEBUG POPULATE 1000000 key 100")
	start(t, n, url).awaitOutput("Following").kill()
	w := startWriters(t, source.Addr)
	sourceCPU := func() (total time.Duration) {
		for _, field := range []string{"used_cpu_user", "used_cpu_sys"} {
			d, err := time.ParseDuration(info(t, old, field) + "s")
			proc.Must(t, err)
			total += d
		}
		return total
	}
	began, before := time.Now(), sourceCPU()
	run := start(t, n, "--cut-over", url).wantExit(0, "Compared 1,000,", "has all data")
	took, spent, importer := time.Since(began), sourceCPU()-before, run.cmd.ProcessState
	w.stop()
	pause, err := time.ParseDuration(regexp.MustCompile(`blocked for (\S+)\.`).FindStringSubmatch(run.output())[1])
	proc.Must(t, err)
	t.Logf("the command took %s and paused writes for %s; CPU time: %s in the source, %s in the importer; %d writes",
		took, pause, spent, importer.UserTime()+importer.SystemTime(), w.rounds.Load()*writesInRound)
	if pause >= maxPause {
		t.Errorf("writes were blocked for %s, want less than %s", pause, maxPause)
	}
	if got := n.MustDo("GET", "rounds"); got != fmt.Sprint(w.rounds.Load()) {
		t.Errorf("the cluster has %v rounds, and %d were acknowledged", got, w.rounds.Load())
	}
}
