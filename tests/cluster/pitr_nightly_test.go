//go:build nightly

package cluster

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestUndoFlushAllAfterFailovers(t *testing.T) {
	t.Parallel()
	dir, phase := t.TempDir(), 20_000
	c := proc.StartCluster(t, 3, "--backup-to", dir)
	c.Leader().MustDo("ACL", "SETUSER", "app", "on", ">secret", "+get")
	awaitArchived(t, c.Leader())
	var load pacedWriters
	stop := load.start(t, c)
	for range 2 {
		load.await(t, phase)
		dead := c.Leader()
		dead.Kill()
		load.await(t, phase)
		c.WaitCaughtUp(dead.Start().WaitReady(proc.Timeout))
	}
	began, origin := time.Now(), c.Follower()
	before := load.await(t, phase)
	t.Logf("%d writes were acknowledged, lately %.0f a second", len(before), float64(phase)/time.Since(began).Seconds())
	origin.MustDo("FLUSHALL")
	c.Leader().MustDo("SET", "after", "after")
	load.await(t, phase/2)
	stop()
	index := awaitLogged(t, origin, `destructive command.* command=FLUSHALL index=(\d+) user=default address=127\.`)
	awaitArchived(t, c.Leader())

	list, err := subcommand(t, "restore", dir, "--list").CombinedOutput()
	if err != nil || strings.Count(string(list), "restorable") != 1 || !regexp.MustCompile(`\n`+index+` +\S+ +FLUSHALL\n`).Match(list) {
		t.Fatalf("restore --list: %v, %s", err, list)
	}
	fresh := proc.NewNode(t, "fresh")
	wantOutput(t, 0, "Stopped just before FLUSHALL", "restore", dir, "--until", index, "--node-id", fresh.ID, "--data-dir", fresh.Dir)
	proc.WantKeys(t, []*proc.Node{fresh.Start().WaitReady(proc.Timeout)}, before)
	if fresh.MustDo("EXISTS", "after") != int64(0) || fresh.MustDo("ACL", "DRYRUN", "app", "GET", "k") == nil {
		t.Error("the new cluster has a later write, or lacks the user")
	}

	wantOutput(t, 0, "Loaded", "restore", dir, "--until", index, "--node", origin.RESP, "--prefix", "w3:")
	wanted := slices.DeleteFunc(slices.Clone(before), func(key string) bool { return !strings.HasPrefix(key, "w3:") })
	proc.WantKeys(t, []*proc.Node{c.Leader()}, append(wanted, "after"))
	if c.Leader().MustDo("EXISTS", "w4:1") != int64(0) {
		t.Error("a key without the prefix was restored")
	}
}
