//go:build integration && nightly

package memory

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestFullIndexedFollowerInstallsASnapshot(t *testing.T) {
	follower := limitedNode(t, "node3", 128*mib)
	c := proc.StartClusterOf(t, proc.NewNode(t, "node1"), proc.NewNode(t, "node2"), follower)
	leader, client := c.Leader(), follower.ReadOnly()
	leader.MustDo("EVAL", "for i = 1, 5000 do redis.call('HSET', i, 't', i .. ARGV[1]) end return 1", 0, strings.Repeat("x", 60))
	leader.MustDo(append([]any{"FT.CREATE", "i"}, copiesOfField(10)...)...)
	search := func() error { return client.Do(t.Context(), "FT.SEARCH", "i", "*", "LIMIT", 0, 0).Err() }
	proc.Must(t, follower.Await(longTimeout, search))
	if !addStrings(t, leader, "k", 16<<10, 128*mib) {
		t.Fatal("the follower is not full")
	}
	proc.Must(t, follower.Await(longTimeout, search))

	follower.Signal(syscall.SIGSTOP)
	firstIndex := func() int64 { return infoField(t, leader, "replication", "repl_backlog_first_byte_offset") }
	const missed = 1000 // more than can be in flight
	last := infoField(t, leader, "replication", "master_repl_offset") + missed
	for i := range missed {
		leader.MustDo("DEL", i)
	}
	proc.Eventually(t, longTimeout, "the follower needs a snapshot", func() error {
		leader.MustDo("DEL", "none")
		if compactLog(t, leader); firstIndex() < last {
			return errors.New("the leader keeps its log")
		}
		return nil
	})
	follower.Signal(syscall.SIGCONT)
	awaitData(t, follower, memoryField(t, leader, "used_memory_dataset"))
	proc.Must(t, follower.Await(longTimeout, search))
}
