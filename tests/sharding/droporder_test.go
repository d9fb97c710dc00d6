//go:build integration

package sharding

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A client increments keys that start at 1 while their index is dropped. The drop must take effect once on each key, no
// later than the index is seen to be gone.
func testDropMatchesAnOrderOfTheWrites(t *testing.T, s *proc.Sharded) {
	home, client := s.Home.Leader(), s.Client()
	const watched = 200
	storeDocuments(t, client, tier.Size(20_000, 60_000), "x")
	proc.Must(t, client.SetRange(ctx, "large", 9<<20, "x").Err()) // too much data for a drop in one entry
	pipe := client.Pipeline()
	for i := range watched {
		pipe.HSet(ctx, fmt.Sprint("d:", i), "n", 1)
	}
	_, err := pipe.Exec(ctx)
	proc.Must(t, err)
	home.MustDo("FT.CREATE", "i", "PREFIX", 1, "d:", "SCHEMA", "n", "NUMERIC", "NOINDEX")
	patient := redis.NewClient(&redis.Options{Addr: home.RESP, ReadTimeout: -1, MaxRetries: -1})
	defer patient.Close()
	done := make(chan error, 1)
	go func() { done <- patient.Do(ctx, "FT.DROPINDEX", "i", "DD").Err() }()

	var deletions [watched]int
	for last, wasGone := false, false; !last; {
		last = len(done) > 0
		gone := fmt.Sprint(home.MustDo("FT._LIST")) == "[]"
		for i := range watched {
			pipe.HIncrBy(ctx, fmt.Sprint("d:", i), "n", 1)
		}
		replies, err := pipe.Exec(ctx)
		proc.Must(t, err)
		for i, reply := range replies {
			deleted := reply.(*redis.IntCmd).Val() == 1
			if deleted {
				deletions[i]++
			}
			if deleted && wasGone || deletions[i] > 1 || gone && deletions[i] == 0 {
				t.Fatalf("d:%d was deleted %d times; just now: %v; the index is gone: %v", i, deletions[i], deleted, gone)
			}
		}
		wasGone = gone
	}
	proc.Must(t, <-done)
	if n, err := client.DBSize(ctx).Result(); n != watched+2 || err != nil {
		t.Errorf("%d keys remain, want %d: %v", n, watched+2, err)
	}
}

func TestDropMatchesAnOrderOfTheWritesInOneGroup(t *testing.T) {
	t.Parallel()
	testDropMatchesAnOrderOfTheWrites(t, proc.StartSharded(t, 1, 1))
}
