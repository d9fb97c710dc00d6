//go:build integration

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// feedReader records the elements pushed to a list, and its feed cursor.
type feedReader struct {
	t      *testing.T
	cursor string
	seen   []string
}

// read consumes the feed at n until enough returns true or the stream ends.
func (f *feedReader) read(n *proc.Node, enough func() bool) error {
	limited, cancel := context.WithTimeout(ctx, proc.Timeout)
	defer cancel()
	req, _ := http.NewRequestWithContext(limited, "GET", n.URL("/changes?prefix=list&from="+f.cursor), nil)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", n.ID, res.Status)
	}
	for lines := json.NewDecoder(res.Body); !enough(); {
		var e struct {
			Event, Cursor, Error string
			Command              []string
		}
		if err := lines.Decode(&e); err != nil {
			return err
		}
		switch e.Event {
		case "end":
			return fmt.Errorf("%s closed the stream: %s", n.ID, e.Error)
		case "change":
			f.seen = append(f.seen, e.Command[2:]...)
		}
		f.cursor = e.Cursor
	}
	return nil
}

// readUpTo consumes the feed at n until count elements have been seen.
func (f *feedReader) readUpTo(n *proc.Node, count int) {
	f.t.Helper()
	proc.Eventually(f.t, proc.Timeout, "changes from "+n.ID, func() error {
		return f.read(n, func() bool { return len(f.seen) >= count })
	})
}

// A reader that switches nodes, even mid-entry and while nodes are killed, sees each change once
// and in order.
func TestFeedAcrossNodes(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3, "--leader-wait", "1s")
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), ClusterStateReloadInterval: 250 * time.Millisecond, DialerRetries: 1, ReadTimeout: proc.Timeout})
	defer client.Close()
	var over atomic.Bool
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for i := 0; !over.Load() && t.Context().Err() == nil; i += 3 {
			time.Sleep(2 * time.Millisecond)
			_, _ = client.Pipelined(ctx, func(p redis.Pipeliner) error { // the list shows which writes were applied
				for j := range 3 {
					p.RPush(ctx, "list", strconv.Itoa(i+j))
				}
				p.Incr(ctx, "{list}other")
				return nil
			})
		}
	}()
	f := &feedReader{t: t, cursor: "0"}
	for range tier.Size(1, 2) {
		for _, n := range c.Nodes {
			f.readUpTo(n, len(f.seen)+50)
		}
		leader, next := c.Leader(), len(f.seen)+10
		_ = f.read(leader, func() bool { // returns when the node dies
			if len(f.seen) >= next {
				leader.Kill()
			}
			return false
		})
		f.readUpTo(c.Follower(), len(f.seen)+50)
		f.readUpTo(leader.Start(), len(f.seen)+50) // the restarted node is behind the cursor
	}
	over.Store(true)
	<-ended
	var want []string
	proc.Eventually(t, proc.Timeout, "the list", func() (err error) { // a busy machine can exceed --leader-wait
		want, err = c.Leader().Client().LRange(ctx, "list", 0, -1).Result()
		return err
	})
	last := c.Follower()
	f.readUpTo(last, len(want))
	if !slices.Equal(f.seen, want) {
		t.Errorf("the reader has seen %d elements, the list has %d, or they differ", len(f.seen), len(want))
	}

	err := f.read(last, func() bool {
		for _, n := range c.Nodes {
			if n != last {
				n.Kill()
			}
		}
		return false
	})
	if want := last.ID + " closed the stream: this node cannot tell whether it is up to date; go on at another one"; fmt.Sprint(err) != want {
		t.Errorf("at a partitioned node: %v", err)
	}
}
