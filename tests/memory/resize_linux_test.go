//go:build integration

package memory

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/executable"
)

// A node follows memory.high while it runs. In a mount namespace of its own, it sees a cgroup that
// consists of ordinary files, so the test works whatever cgroups the machine has.
func TestLimitFollowsMemoryHigh(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name string, text any) {
		proc.Must(t, executable.Write(filepath.Join(dir, "new"), fmt.Sprintln(text)))
		proc.Must(t, os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, name)))
	}
	write("cgroup", "0::/")
	write("mountinfo", "30 24 0:26 / "+dir+" rw - cgroup2 cgroup2 rw")
	write("memory.max", 900*mib)
	write("memory.high", 600*mib)
	write("raftkv", fmt.Sprintf(`#!/bin/sh
exec unshare --mount sh -c 'for f in cgroup mountinfo; do mount --bind "%s/$f" /proc/$$/$f || exit; done; exec "$@"' sh '%s' "$@"`, dir, proc.Build(t)))
	n := proc.NewNode(t, "node1")
	n.Binary = filepath.Join(dir, "raftkv")
	proc.StartClusterOf(t, n)
	n.MustDo("SETRANGE", "large", 70*mib, "x")
	for _, step := range []struct {
		high  any
		limit int64
		full  bool
	}{{600 * mib, 600 * mib, false}, {90 * mib, 90 * mib, true}, {"max", 900 * mib, false}} {
		write("memory.high", step.high)
		proc.Eventually(t, proc.Timeout, fmt.Sprint("memory.high of ", step.high), func() error {
			_, err := n.Do("SET", "k", strings.Repeat("v", 1000))
			if limit := memoryField(t, n, "memory_limit"); limit != step.limit || (err != nil) != step.full || step.full && !isOOM(err) {
				return fmt.Errorf("the limit is %d, and a write returns %v", limit, err)
			}
			return nil
		})
	}
	n.MustDo("GET", "large") // its reply fits only under the raised limit
}
