//go:build integration

package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestNodeWithoutItsKeysKeepsItsDump(t *testing.T) {
	t.Parallel()
	const keys = coldKeys(20)
	c := proc.StartCluster(t, 2, append([]string{"--leader-wait=1s"}, everythingCold...)...)
	n := c.Leader()
	keys.write(t, n)
	n.MustDo("SAVE")
	dump := filepath.Join(n.Dir, "dump.rdb")
	before, err := os.ReadFile(dump)
	proc.Must(t, err)
	file := keys.snapshot(t, n)[0]
	for _, n := range c.Nodes {
		n.Kill()
	}
	proc.Must(t, os.Remove(file))

	n.Start()
	proc.Eventually(t, proc.Timeout, "SAVE is refused", func() error {
		_, err := n.Do("SAVE")
		if err == nil {
			t.Fatal("SAVE succeeds")
		}
		if strings.Contains(err.Error(), "lost cold values") {
			return nil
		}
		return err
	})
	if after, err := os.ReadFile(dump); err != nil || !bytes.Equal(after, before) {
		t.Errorf("the dump has %d bytes instead of %d: %v", len(after), len(before), err)
	}
}

func TestSnapshotDoesNotReplaceTheLogWithATruncatedFile(t *testing.T) {
	t.Parallel()
	const keys = coldKeys(20)
	n := proc.NewNode(t, "node1", everythingCold...).Start().WaitReady(proc.Timeout)
	keys.write(t, n)
	proc.Eventually(t, proc.Timeout, "all values are cold", func() error {
		if got := coldField(t, n, "cold_keys"); got != int(keys) {
			return fmt.Errorf("%d are", got)
		}
		return nil
	})
	files, err := filepath.Glob(filepath.Join(n.Dir, "cold", "*"))
	proc.Must(t, err)
	proc.Must(t, os.Truncate(files[0], 100))
	n.ExpectExit()
	if _, err := n.Do("RAFT.SNAPSHOT"); err == nil {
		t.Fatal("the snapshot succeeds")
	}
	_ = n.Wait(proc.Timeout) // it fails
	keys.check(t, n.Start().WaitReady(proc.Timeout))
}

func TestOnlyVoterRefusesToStartWithoutItsColdFiles(t *testing.T) {
	t.Parallel()
	const keys = coldKeys(20)
	n := proc.NewNode(t, "node1", everythingCold...).Start().WaitReady(proc.Timeout)
	keys.write(t, n)
	keys.check(t, proc.NewNode(t, "node2", "--learner", "--join", n.Raft).Start().WaitReady(proc.Timeout))
	file := keys.snapshot(t, n)[0]
	n.Term()
	proc.Must(t, os.Remove(file))
	n.Start().ExpectExit()
	if err := n.Wait(proc.Timeout); err == nil || !strings.Contains(n.LogTail(3), "promote a learner") {
		t.Errorf("got %v and %s", err, n.LogTail(3))
	}
}
