//go:build linux && timing

package load

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestClosedCountsReplies(t *testing.T) {
	var sets, gets atomic.Int64
	addr := serve(t, func(args []string) string {
		if args[0] == "GET" {
			gets.Add(1)
			return "$2\r\nvv\r\n"
		}
		sets.Add(1)
		if len(args[2]) != 3 {
			return "-ERR the value has another size\r\n"
		}
		return "+OK\r\n"
	})
	out, err := Closed{Addr: addr, Conns: 3, Pipeline: 4, Reads: 0.9, Over: Keyspace{Keys: 10, Size: 3}}.Run(t.Context(), 300*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	all := sets.Load() + gets.Load()
	if int64(out.Requests) != all || len(out.Latency)*4 != out.Requests {
		t.Errorf("%d requests, %d pipelines of 4; the server answered %d", out.Requests, len(out.Latency), all)
	}
	if share := float64(gets.Load()) / float64(all); share < 0.85 || share > 0.95 {
		t.Errorf("%.2f of %d were GETs, want 0.9", share, all)
	}
	if out.Elapsed < 300*time.Millisecond {
		t.Errorf("it took only %s", out.Elapsed)
	}
}

// A stall must count for all requests that were due during it, not only for those that were
// already sent.
func TestOpenCountsQueueingDelay(t *testing.T) {
	const rate, stall = 500, 300 * time.Millisecond
	var answered atomic.Int64
	var stalled sync.Mutex
	addr := serve(t, func([]string) string {
		if answered.Add(1) == 50 {
			stalled.Lock()
			time.Sleep(stall) // the stall itself
			stalled.Unlock()
		}
		stalled.Lock() // stalls every connection
		defer stalled.Unlock()
		return "+OK\r\n"
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	samples, err := Open{Addr: addr, Conns: 4, Rate: rate, Over: Keyspace{Keys: 10, Size: 3}}.Run(ctx)
	if err != nil {
		t.Fatal(err)
	}
	late := 0
	for _, s := range samples {
		if s.Latency < 0 {
			t.Fatalf("answered %s before it was due", -s.Latency)
		}
		if s.Latency > stall/3 {
			late++
		}
	}
	// Two thirds of those due during the stall wait for more than a third of it.
	if want := int(rate * stall.Seconds() * 2 / 3); late < want*8/10 {
		t.Errorf("%d of %d requests were late, want about %d", late, len(samples), want)
	}
	if len(samples) < rate*8/10 || len(samples) > rate*11/10 {
		t.Errorf("%d requests in a second, want %d", len(samples), rate)
	}
}
