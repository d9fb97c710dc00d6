package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// A key expires while there is no leader. The next reads on a follower must not see it, even though
// the log clock has not advanced yet.
func TestExpiredWithoutALeader(t *testing.T) { simulate(t, testExpiredWithoutALeader) }
func testExpiredWithoutALeader(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v PX 500")
	nodes[0].stop(t)
	nodes[1].stop(t)
	time.Sleep(1500 * time.Millisecond) // let the key expire
	ctx, cancel := context.WithCancel(background(t))
	found := make(chan int)
	for _, at := range []int{1, 2} {
		if at == 1 {
			nodes[1].run(t, "n2")
		}
		tn := nodes[at]
		go func() { // either may become the leader
			stale := 0
			for reads := 0; reads < 200 && ctx.Err() == nil; {
				now, err := tn.FollowerBarrier(ctx)
				if err != nil {
					continue
				}
				reads++
				w := resp.NewWriter(2, nil)
				err = tn.machine.Read(&entry.Proposal{Commands: []entry.Command{{Args: words("GET k"), Read: true}}}, now, w)
				if err == nil && string(w.Bytes()) != "$-1\r\n" {
					stale++
				}
			}
			found <- stale
		}()
	}
	for range 2 {
		if stale := <-found; stale > 0 {
			t.Errorf("%d reads found a key that had expired a second before", stale)
		}
	}
	cancel()
}
