//go:build integration && nightly

package memory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const sessions = 270_000

// A script that touches every key of a full store completes, unless the old values do not fit. A snapshot
// that would keep them too gives way.
func TestScriptOverAllKeys(t *testing.T) {
	t.Parallel()
	const limit = 512 * mib
	run := func(t *testing.T, n *proc.Node, call, want string) {
		_, _ = n.Do("BGSAVE") // it fails if a snapshot is running already
		script := "for _, k in ipairs(redis.call('KEYS', 'sess:*')) do redis.call(" + call + ") end return 1"
		err := n.Client().WithTimeout(3*proc.Timeout).Eval(t.Context(), script, nil).Err()
		peak := limitedPeak(t, n, limit)
		t.Logf("%s: peak %d MiB", call, peak/mib)
		if !strings.Contains(fmt.Sprint(err), want) || peak > limit {
			t.Errorf("%s: got error %v, want %s within the limit", call, err, want)
		}
	}
	t.Run("change", func(t *testing.T) {
		n := sessionStore(t, limit)
		run(t, n, "'EXPIRE', k, 86400", "<nil>")
		run(t, n, "'SETRANGE', k, 0, 'y'", "memory_capacity")
	})
	t.Run("delete a tenth", func(t *testing.T) {
		run(t, sessionStore(t, limit), "k:sub(-1) == '0' and 'DEL' or 'EXISTS', k", "<nil>")
	})
	t.Run("delete all", func(t *testing.T) { run(t, sessionStore(t, limit), "'DEL', k", "<nil>") })
}

// One command of a transaction may delete more than the undo log can hold.
func TestTransactionThatDeletesAllKeys(t *testing.T) {
	t.Parallel()
	const limit = 512 * mib
	keys := make([]string, sessions)
	for i := range keys {
		keys[i] = fmt.Sprint("sess:", i+1)
	}
	for _, tt := range []struct {
		next, want string
		left       int64
	}{{"INCR", "memory_capacity", sessions}, {"DEL", "<nil>", 0}} {
		t.Run("before "+tt.next, func(t *testing.T) {
			t.Parallel()
			n := sessionStore(t, limit)
			var err error
			proc.Eventually(t, 3*proc.Timeout, "memory for the request", func() error {
				tx := n.Client().WithTimeout(3 * proc.Timeout).TxPipeline()
				tx.Del(t.Context(), keys...)
				tx.Do(t.Context(), tt.next, "counter")
				if _, err = tx.Exec(t.Context()); strings.Contains(fmt.Sprint(err), "previous errors") {
					return err
				}
				return nil
			})
			peak, left := limitedPeak(t, n, limit), n.MustDo("DBSIZE")
			t.Logf("peak %d MiB", peak/mib)
			if !strings.Contains(fmt.Sprint(err), tt.want) || left != tt.left || peak > limit {
				t.Errorf("got error %v and %v keys, want %s and %d within the limit", err, left, tt.want, tt.left)
			}
		})
	}
}

func sessionStore(t *testing.T, limit int64) *proc.Node {
	const batch = 5000
	n := proc.StartClusterOf(t, limitedNode(t, "node1", limit, "--maxmemory", "300mb")).Leader()
	for i := 0; i < sessions; i += batch {
		n.MustDo("EVAL", "for i = ARGV[1], ARGV[2] do redis.call('SET', 'sess:' .. i, ARGV[3]) end return 1", 0, i+1, i+batch, strings.Repeat("x", 1000))
	}
	return n
}
