//go:build nightly

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestTieringWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	const keys = coldKeys(500)
	n := proc.NewNode(t, "node1")
	n.Env = []string{"GOMEMLIMIT=128MiB"}
	n.Binary = proc.BuildVersion13(t)
	keys.write(t, n.Start().WaitReady(proc.Timeout))
	n.MustDo("RAFT.SNAPSHOT")
	n.MustDo("SET", "logged", coldValue(0))
	n.Term()

	n.Binary = ""
	keys.check(t, n.Start(everythingCold...).WaitReady(proc.Timeout))
	if got := coldField(t, n, "cold_data"); got != 0 {
		t.Errorf("%d bytes are cold before the upgrade", got)
	}
	if got := coldField(t, n, "cold_disk_capacity"); got != 0 {
		t.Errorf("the node offers %d bytes of disk before the upgrade", got)
	}
	if status := fmt.Sprint(n.MustDo("RAFT.STATUS")); strings.Contains(status, "data-tiering") {
		t.Errorf("the node reports tiering before the upgrade: %s", status)
	}
	retry(t, n, "RAFT.UPGRADE")
	(keys + 1).snapshot(t, n)
}

func TestUpgradeDropsTheColdChargesOfVersion14(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1")
	n.Binary = proc.BuildVersion14(t)
	n.Start(everythingCold...).WaitReady(proc.Timeout)
	awaitColdCharges(t, n, "k", true)
	n.Term()
	n.Binary = ""
	n.Start(withoutTiering...).WaitReady(proc.Timeout)
	awaitColdCharges(t, n, "k", true) // after a rollback, nothing would turn them on again
	retry(t, n, "RAFT.UPGRADE")
	awaitColdCharges(t, n, "k", false)
}
