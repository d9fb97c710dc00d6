//go:build integration

package memory

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// smallNode returns a node that believes it has 128 MiB. The kernel does not enforce that.
func smallNode(t *testing.T, flags ...string) *proc.Node {
	n := proc.NewNode(t, "node1", flags...)
	n.Env = append(n.Env, fmt.Sprint("GOMEMLIMIT=", 128*mib))
	return n
}

func TestTieringCannotBeTurnedOffUntilTheDataFits(t *testing.T) {
	t.Parallel()
	n := smallNode(t).Start("--data-tiering", "yes").WaitReady(proc.Timeout)
	d := coldData{load: newLoad(t, n), t: t, keys: 160 * mib / 32768, size: 32768}
	d.write(0)
	awaitSize := func(ok func(int64) bool) {
		proc.Eventually(t, proc.Timeout, "the recorded size", func() error {
			text, _ := os.ReadFile(filepath.Join(n.Dir, "tiered-size"))
			if size, _ := strconv.ParseInt(string(text), 10, 64); !ok(size) {
				return fmt.Errorf("it is %q", text)
			}
			return nil
		})
	}
	awaitSize(func(size int64) bool { return size > 150*mib })
	n.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), proc.Timeout)
	defer cancel()
	off := exec.CommandContext(ctx, proc.Build(t), "--node-id", n.ID, "--raft-addr", n.Raft, "--resp-addr", n.RESP, "--http-addr", n.HTTP, "--data-dir", n.Dir)
	off.Env = append(proc.Environ(), n.Env...)
	if out, err := off.CombinedOutput(); err == nil || !strings.Contains(string(out), "last ran with --data-tiering yes") {
		t.Fatalf("got %v: %s", err, out)
	}
	n.Start("--data-tiering", "yes").WaitReady(longTimeout)
	n.MustDo("FLUSHALL")
	n.MustDo("RAFT.SNAPSHOT")
	awaitSize(func(size int64) bool { return size < mib })
	n.Kill()
	n.Start("--data-tiering", "no").WaitReady(proc.Timeout)
}
