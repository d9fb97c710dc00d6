//go:build integration

package disk

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The leader's data directory disappears under load. The leader must exit with a one-line error,
// and the other two nodes must elect a leader and keep all acknowledged writes.
func TestDataDirGone(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	for _, how := range []struct {
		name string
		do   func(dir string) error
	}{
		{"removed", func(dir string) error {
			for {
				if err := os.RemoveAll(dir); !errors.Is(err, syscall.ENOTEMPTY) { // the node may create a file meanwhile
					return err
				}
			}
		}},
		{"covered by a mount", func(dir string) error {
			t.Cleanup(func() { syscall.Unmount(dir, 0) })
			return syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=1m")
		}},
	} {
		if how.name != "removed" && os.Geteuid() != 0 {
			t.Fatal("mounting needs root")
		}
		w := &writers{stop: make(chan struct{})}
		for i := range 4 {
			w.run(c.Nodes, fmt.Sprint(how.name, i, "-"))
		}
		proc.Eventually(t, proc.Timeout, "writes go on", func() error {
			if got := w.acked.Load(); got < 200 {
				return fmt.Errorf("%d writes", got)
			}
			return nil
		})
		old := c.Leader()
		proc.Must(t, how.do(old.Dir))
		from := time.Now()
		if err := old.Wait(proc.Timeout); err == nil || old.Running() {
			t.Fatalf("%s: the leader ended with %v", how.name, err)
		}
		t.Logf("%s: the leader ended after %.2f s", how.name, time.Since(from).Seconds())
		line := old.LogTail(1)
		if !strings.HasPrefix(line, "raftkv: ") || !strings.Contains(line, old.Dir) || !strings.Contains(line, "put it back") {
			t.Errorf("%s: output %q", how.name, line)
		}
		after := w.acked.Load()
		proc.Eventually(t, proc.Timeout, "writes go on without it", func() error {
			if got := w.acked.Load(); got < after+100 {
				return fmt.Errorf("%d writes", got-after)
			}
			return nil
		})
		close(w.stop)
		w.wg.Wait()
		for _, n := range c.Nodes {
			if n != old {
				awaitKeys(t, n, w.keys)
			}
		}
		if how.name == "removed" { // start a new cluster: two nodes cannot lose another
			c = proc.StartCluster(t, 3)
		}
	}
}
