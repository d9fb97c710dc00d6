package cluster

import (
	"context"
	"fmt"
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

// Redis removes about 100 expired keys per millisecond. So does a cluster with slow disks and a steady writer.
func TestExpiryKeepsPace(t *testing.T) { simulate(t, testExpiryKeepsPace) }
func testExpiryKeepsPace(t *testing.T) {
	const keys, ttl = 30_000, 5 * time.Second
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	for _, tn := range nodes {
		tn.diskLatency = 10 * time.Millisecond
	}
	startTrio(t, nodes)
	leader := leaderOf(t, nodes)
	script := fmt.Sprintf("for i = 1, %d do redis.call('SET', i, 'v', 'PX', %d) end", keys, ttl.Milliseconds())
	if _, err := leader.do(0, [][]byte{[]byte("EVAL"), []byte(script), []byte("0")}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the first removal", func() bool {
		leader.write(t, "SET k v")
		return leader.machine.Totals().Expired > 0
	})
	start := time.Now()
	for leader.machine.Totals().Expired < keys {
		leader.write(t, "SET k v")
	}
	took := time.Since(start)
	if limit := keys / 100 * time.Millisecond; took > limit {
		t.Errorf("removing %d keys took %v, want at most %v", keys, took, limit)
	}
}
