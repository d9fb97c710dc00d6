//go:build integration

package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The volume has room for the leader's copy, but not for the old cold files, the copy and the new files at once.
func TestRebuildFreesDamagedColdFiles(t *testing.T) {
	t.Parallel()
	const keys, room = 300, 52 << 20
	other := proc.NewNode(t, "node1")
	n := proc.NewNode(t, "node2", "--data-tiering", "yes", "--data-tiering-memory", "1")
	proc.SmallDisk(t, n, "size=200m")
	c := proc.StartClusterOf(t, other, n)
	client, value := c.Client(), strings.Repeat("v", valueSize)
	for i := range keys {
		proc.Eventually(t, proc.Timeout, "a write", func() error { return client.Set(ctx, fmt.Sprint("k", i), value, 0).Err() })
	}
	allCold := func() error {
		if info := n.Client().Info(ctx, "memory").Val(); !strings.Contains(info, fmt.Sprintf("cold_keys:%d\r", keys)) {
			return errors.New(info)
		}
		return nil
	}
	proc.Eventually(t, proc.Timeout, "all values are cold", allCold)
	n.MustDo("RAFT.SNAPSHOT")
	n.Kill()
	files, err := filepath.Glob(filepath.Join(n.Dir, "snapshots", "*.cold", "*"))
	proc.Must(t, err)
	proc.Must(t, os.Truncate(files[len(files)-1], 0))
	filler := leaveFree(t, n, room)

	reader := n.Start().ReadOnly()
	proc.Eventually(t, proc.Timeout, "the node serves", func() error { return reader.Get(ctx, "k0").Err() })
	proc.Eventually(t, proc.Timeout, "all values are cold again", allCold)

	// A healthy node must keep its files until it has the copy, so it refuses if both do not fit.
	proc.Must(t, os.Remove(filler))
	leaveFree(t, n, keys*valueSize)
	if _, err := n.Do("RAFT.REBUILD"); err == nil || !strings.Contains(err.Error(), "no room") {
		t.Errorf("RAFT.REBUILD returns %v", err)
	}
	if got, err := reader.Get(ctx, "k0").Result(); got != value {
		t.Errorf("k0 lost its value: %v", err)
	}
}
