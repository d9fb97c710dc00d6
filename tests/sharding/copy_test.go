//go:build integration

package sharding

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A queue moves while it is in use, and is sent about once. Set QUEUE_MB for other sizes.
func testBusyQueueMoves(t *testing.T, s *proc.Sharded) {
	megabytes, before := proc.EnvInt(t, "QUEUE_MB", tier.Size(10, 100)), s.WaitBalanced()[1].MovedBytes
	const job = "%01000d"
	source, client, slot := s.Home.Leader(), s.Client(), resp.Slot(largeKey)
	runPages(t, source, megabytes, itemsOfPage("RPUSH", job))
	s.Admin("RAFT.GROUP", "MOVE", slot, slot, "g2")
	length, done, start := megabytes*pageItems, 0, time.Now()
	for ; replyLacks(source, "MOVED", "LLEN", largeKey) != nil; done++ {
		if time.Since(start) > 2*proc.Timeout {
			t.Fatalf("the queue has not moved: %v", source.MustDo("RAFT.GROUP", "LIST"))
		}
		proc.Must(t, client.RPush(ctx, largeKey, fmt.Sprintf(job, length+done)).Err())
		proc.Must(t, client.LPop(ctx, largeKey).Err())
	}
	took, home := time.Since(start), s.WaitBalanced()[1]
	home.MovedBytes -= before
	t.Logf("sent %d bytes in %s, with %d jobs and a longest pause of %d µs", home.MovedBytes, took, done, home.MaxPauseMicros)
	if limit := int64(length+done) * 3000; home.MovedBytes > limit { // a busy machine may need a second attempt
		t.Errorf("sent %d bytes, want at most %d", home.MovedBytes, limit)
	}
	jobs, err := s.Groups["g2"].Leader().Client().LRange(ctx, largeKey, 0, -1).Result()
	if len(jobs) != length {
		t.Fatalf("got %d jobs and %v, want %d", len(jobs), err, length)
	}
	for i, got := range jobs {
		if got != fmt.Sprintf(job, done+i) {
			t.Fatalf("job %d is %s, want %d", i, strings.TrimLeft(got, "0"), done+i)
		}
	}
}

// awaitData waits until the size of a node's keys, including hidden ones, is within a range.
func awaitData(t *testing.T, n *proc.Node, from, to int) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "the size of the data", func() error {
		got, err := strconv.Atoi(n.Client().InfoMap(ctx, "memory").Item("Memory", "used_memory_dataset"))
		if err == nil && (got < from || got > to) {
			err = fmt.Errorf("got %d bytes, want %d to %d", got, from, to)
		}
		return err
	})
}
