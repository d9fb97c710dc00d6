//go:build nightly

package cluster

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestSnapshotsLeaveColdValuesInTheirFiles(t *testing.T) {
	t.Parallel()
	const keys = coldKeys(4000)
	n := proc.NewNode(t, "node1").Start(everythingCold...).WaitReady(proc.Timeout)
	keys.write(t, n)
	keys.snapshot(t, n)
	proc.Eventually(t, proc.Timeout, "one copy of the data", func() error {
		if got := bytesOnDisk(n); got > int64(keys)*4500 {
			return fmt.Errorf("the files take %d bytes", got)
		}
		return nil
	})

	n.Kill()
	if out, err := checkDir(t, n); err != nil {
		t.Errorf("raftkv check: %v: %s", err, out)
	}
	n.Start(everythingCold...).WaitReady(proc.Timeout)
	if cold, reads := coldField(t, n, "cold_keys"), coldField(t, n, "cold_disk_reads"); cold != int(keys) || reads != 0 {
		t.Errorf("after a restart, %d keys are cold and %d were read", cold, reads)
	}
	keys.check(t, n)

	n.Kill()
	keys.check(t, n.Start().WaitReady(proc.Timeout)) // without tiering
	n.Kill()
	n.Start(everythingCold...).WaitReady(proc.Timeout)
	keys.snapshot(t, n)

	plain := proc.NewNode(t, "node2").Start().WaitReady(proc.Timeout)
	n.MustDo("RAFT.JOIN", plain.ID, plain.Raft)
	proc.ClusterOf(t, n, plain).WaitVoters(2)
	keys.check(t, plain)

	n.MustDo("FLUSHALL")
	proc.Eventually(t, proc.Timeout, "the space is reclaimed", func() error {
		if got := bytesOnDisk(n); got > 1<<20 {
			return fmt.Errorf("the files take %d bytes", got)
		}
		return nil
	})
}
