//go:build integration

package cluster

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const day = 24 * time.Hour

// withClockOffset gives an unstarted node a wall clock that setClock controls.
func withClockOffset(t *testing.T, n *proc.Node, by time.Duration) *proc.Node {
	t.Helper()
	n.Binary = proc.BuildFaults(t)
	n.Env = []string{"RAFTKV_FAULT_CLOCK=" + n.Dir + ".clock"}
	setClock(t, n, by)
	return n
}

func setClock(t *testing.T, n *proc.Node, by time.Duration) {
	t.Helper()
	next := n.Dir + ".clock.next"
	if err := os.WriteFile(next, []byte(strconv.FormatInt(by.Milliseconds(), 10)), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(next, n.Dir+".clock"); err != nil {
		t.Fatal(err)
	}
}

// wantTTL checks a key's approximate TTL.
func wantTTL(t *testing.T, n *proc.Node, key string, seconds int64) {
	t.Helper()
	if got := n.MustDo("TTL", key).(int64); got > seconds+1 || got < seconds-300 {
		t.Errorf("%s: TTL %s = %d, want about %d", n.ID, key, got, seconds)
	}
}

// A single node's clock is 30 days behind at bootstrap and is corrected afterwards.
func TestClockCorrected(t *testing.T) {
	t.Parallel()
	n := withClockOffset(t, proc.NewNode(t, "single"), -30*day).Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "relative", "v", "EX", "1000")
	setClock(t, n, 0)
	proc.Eventually(t, proc.Timeout, "the right TTL of a key that expires in a minute", func() error {
		n.MustDo("SET", "t", "v", "EXAT", time.Now().Unix()+60)
		if got := n.MustDo("TTL", "t").(int64); got < 55 || got > 60 {
			return fmt.Errorf("it is %d", got)
		}
		return nil
	})
	wantTTL(t, n, "relative", 1000)
}
