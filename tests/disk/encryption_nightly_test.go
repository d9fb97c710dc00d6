//go:build nightly

package disk

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/keys"
)

// Encryption is turned on, and the key replaced, one node at a time while clients write.
func TestRotationUnderLoad(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3, "--log-store", "segments")
	writeMarker(c.Leader())
	c.Leader().MustDo("RAFT.SNAPSHOT")
	if found := filesWithMarker(t, c.Leader().Dir); len(found) < 2 {
		t.Fatalf("without a key, the marker is only in %q", found)
	}
	w := &writers{stop: make(chan struct{})}
	stop := sync.OnceFunc(func() { close(w.stop); w.wg.Wait() })
	defer stop()
	for i := range 2 {
		w.run(c.Nodes, fmt.Sprint(marker, i, "-"))
	}
	old, fresh := keys.New(t), keys.New(t)
	for _, ring := range [][]keys.Key{{old}, {fresh, old}, {fresh}} {
		for _, n := range c.Nodes {
			n.Kill()
			n.Start(keyFlags(t, ring...)...).WaitReady(proc.Timeout).WaitRekeyed()
			before := w.acked.Load()
			proc.Eventually(t, proc.Timeout, "writes go on", func() error {
				if w.acked.Load() < before+20 {
					return errors.New("too few writes")
				}
				return nil
			})
			wantNoMarker(t, n.Dir)
		}
	}
	stop()
	proc.WantKeys(t, c.Nodes, w.keys)
}

// A restore with a key writes no plaintext, and neither does a new group that receives slots.
func TestRestoreAndShardEncrypted(t *testing.T) {
	t.Parallel()
	source := proc.NewNode(t, "source").Start().WaitReady(proc.Timeout)
	writeMarker(source)
	written := proc.Fill(t, source.Client(), marker, 100)
	file, withKey := filepath.Join(t.TempDir(), "backup.rdb"), keyFlags(t, keys.New(t))
	wantOutput(t, 0, "", "backup", file, "--node", source.RESP)
	n := proc.NewNode(t, "node1", withKey...)
	wantOutput(t, 0, "is encrypted with key", append([]string{"restore", file, "--node-id", n.ID, "--data-dir", n.Dir}, withKey...)...)
	wantNoMarker(t, n.Dir)
	s := proc.ShardedOf(t, proc.ClusterOf(t, n.Start().WaitReady(proc.Timeout)), keyFlags(t, keys.New(t))...)
	group := s.Add("g2", 1)
	s.WaitBalanced()
	client := s.Client()
	for _, key := range written {
		if got, err := client.Get(ctx, key).Result(); got != key {
			t.Fatalf("GET %s: %q, %v", key, got, err)
		}
	}
	wantNoMarker(t, n.Dir, group.Nodes[0].Dir)
}
