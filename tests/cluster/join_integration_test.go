//go:build integration

package cluster

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A node that lost its disk can rejoin with the same ID after being removed. A node started on the
// old data directory must detect that it is no longer a member, or the voter would exist twice.
func TestNodeReturnsWithoutItsDisk(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3)
	leader, old := c.Leader(), c.Follower()
	leader.MustDo("SET", "k", "v")
	old.Kill()
	asking := proc.NewNode(t, old.ID, stable, "--join", leader.Raft).Start()
	var status *exec.ExitError
	if err := asking.Wait(proc.Timeout); !errors.As(err, &status) {
		t.Errorf("before removal, node exited with %v, want nonzero status", err)
	}
	if line := asking.LogTail(1); !strings.Contains(line, "raftkv members replace "+old.ID) {
		t.Errorf("last log line is %q", line)
	}
	leader.MustDo("RAFT.LEAVE", old.ID)
	asking.Start().WaitReady(proc.Timeout)
	c.Nodes = append(without(c.Nodes, old), asking)
	c.WaitVoters(3)

	old.Start()
	proc.Eventually(t, proc.Timeout, "old node detects its removal", func() error {
		s, err := old.Status()
		if err == nil && s.Role != "removed" {
			err = errors.New(s.Role)
		}
		return err
	})
	old.AwaitLog(t, "a fresh --data-dir to join again")
	c.Leader().MustDo("SET", "k", "w")
	c.WaitCaughtUp(asking)
	if got, err := asking.ReadOnly().Get(ctx, "k").Result(); got != "w" {
		t.Errorf("GET k = %q, %v", got, err)
	}
	c.WaitVoters(3)
}
