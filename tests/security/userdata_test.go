//go:build integration

package security

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestLogHidesUserData causes each kind of log line that is about a key, and then checks the whole log.
func TestLogHidesUserData(t *testing.T) {
	t.Parallel()
	for setting, shown := range map[string]bool{"": false, "yes": false, "no": true} {
		t.Run("hide-user-data-from-log="+setting, func(t *testing.T) {
			t.Parallel()
			n := proc.NewNode(t, "node1", "--log-level", "debug", "--export-target", "redis-7.0+timeseries").Start().WaitReady(proc.Timeout)
			if setting != "" {
				n.MustDo("CONFIG", "SET", "hide-user-data-from-log", setting)
			}
			causeSlowEntry(t, n, "hush-session")

			n.MustDo("TS.CREATE", "hush-series")
			n.MustDo("TS.CREATE", "hush-averages")
			n.MustDo("TS.CREATERULE", "hush-series", "hush-averages", "AGGREGATION", "avg", 1000)
			n.MustDo("CONFIG", "SET", "cross-slot", "count")
			n.AwaitLog(t, "compaction rules connect keys")

			n.MustDo("HSET", "hush-hash", "f", "v")
			n.MustDo("HEXPIRE", "hush-hash", 1000, "FIELDS", 1, "f")
			n.MustDo("FT.DICTADD", "words", "hush-word")
			proc.Must(t, dialAs(t, n, "", "").Send(line("SYNC")))
			n.AwaitLog(t, "export rejected")
			n.MustDo("CONFIG", "SET", "export-drop-field-expiry", "yes")
			proc.Must(t, dialAs(t, n, "", "").Send(line("SYNC")))
			n.AwaitLog(t, "the export omits search indexes")

			log := read(t, n.LogPath)
			for _, data := range []string{"hush-session", "hush-series", "hush-hash", "hush-word"} {
				if got := strings.Contains(log, data); got != shown {
					t.Errorf("the log contains %s: got %v, want %v", data, got, shown)
				}
			}
		})
	}
}

// causeSlowEntry pauses n while it runs scripts on key, until the node reports one of them as slow.
func causeSlowEntry(t *testing.T, n *proc.Node, key string) {
	t.Helper()
	const pause = 1100 * time.Millisecond // an entry is slow after a second
	c := dialAs(t, n, "", "")
	script := line("EVAL", "for i = 1, 1e6 do end return redis.call('INCR', KEYS[1])", "1", key)
	proc.Eventually(t, proc.Timeout, "a slow entry", func() error {
		proc.Must(t, c.Send(strings.Repeat(script, 20)))
		time.Sleep(30 * time.Millisecond) // a pause that misses the scripts is repeated
		n.Signal(syscall.SIGSTOP)
		time.Sleep(pause)
		n.Signal(syscall.SIGCONT)
		if replies := c.send(""); strings.Contains(replies, "-") {
			return fmt.Errorf("the scripts failed: %s", replies)
		}
		return n.Logged("slow log entry", "EVAL")
	})
}
