package forward

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/fsm/entry"
)

// TestEachProposalOnce runs clients while feeds break, terms change, leaders stall, refuse or lose
// proposals, and snapshots are installed. The seed picks the events and the scheduler their timing. No
// proposal may be logged after its outcome, even if that is unknown.
func TestEachProposalOnce(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(20) {
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { play(t, seed, seen) }) }) {
			return
		}
	}
	for _, what := range []string{"done", "sent again", "refused", "canceled", "unknown"} {
		if seen[what] == 0 {
			t.Errorf("no proposal was %s: %v", what, seen)
		}
	}
	t.Log(seen)
}

func play(t *testing.T, seed uint64, seen map[string]int) {
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 0)), came: map[string]int{}}
	w.changed = sync.NewCond(&w.mu)
	w.follower = newFollower(w.awaitApplied)
	for i := range w.nodes {
		w.nodes[i] = &node{world: w}
		w.nodes[i].relay = NewLeader(w.nodes[i])
	}
	w.electLocked(w.nodes[0])
	ctx, cancel := context.WithCancel(context.Background())
	var stepping, following, asking sync.WaitGroup
	stepping.Go(func() {
		for w.step() {
			runtime.Gosched()
		}
	})
	following.Go(func() { w.follow(ctx, rand.New(rand.NewPCG(seed, 1))) })
	clients := make([]client, 5)
	for i := range clients {
		clients[i] = client{world: w, id: i, chance: rand.New(rand.NewPCG(seed, uint64(2+i)))}
		asking.Go(clients[i].run)
	}
	asking.Wait()
	cancel()
	following.Wait()
	w.change(func(*callbacks) { w.over = true })
	stepping.Wait()
	w.depose()
	for i := range clients {
		clients[i].check(seen)
	}
	wantEmpty(t, w.follower)
}

// follow keeps the follower connected, as the node does, over unreliable feeds.
func (w *world) follow(ctx context.Context, chance *rand.Rand) {
	var serving sync.WaitGroup
	defer serving.Wait()
	for ctx.Err() == nil {
		if chance.IntN(10) == 0 { // the follower leads for a term
			var opened uint64
			w.change(func(*callbacks) { w.electLocked(w.leader); opened = uint64(len(w.log)) })
			if w.awaitApplied(ctx, opened) == nil {
				w.follower.Requeue()
				w.follower.Refuse(api.ErrOutdated)
			}
		}
		w.mu.Lock()
		leader, term := w.leader, w.term
		w.mu.Unlock()
		here, there := newPipe()
		here.left.Store(chance.Int64N(30))
		there.left.Store(chance.Int64N(10))
		there.deaf = chance.IntN(2) == 0
		context.AfterFunc(ctx, there.Close) // as the transport does on Close
		serving.Go(func() { leader.relay.Serve(ctx, there) })
		_ = w.follower.Follow(ctx, here, term)
	}
}

// client submits groups sequentially, like a connection.
type client struct {
	*world
	id     int
	chance *rand.Rand
	asked  []*submission
}

// submission is a proposal and its outcome.
type submission struct {
	name, reply string
	err         error
	waits       bool
	outcomes    int
	endedAt     int // len(world.effects) at the outcome
}

var filling = make([]byte, batch.MaxUnchunked+chunkSize)

func (c *client) run() {
	for range 20 {
		waits, first := c.chance.IntN(4) == 0, len(c.asked)
		ps := make([]api.Proposal, 1)
		if !waits {
			ps = make([]api.Proposal, 1+c.chance.IntN(4))
		}
		done := make(chan struct{}, 2*len(ps))
		for i := range ps {
			ps[i] = c.propose(waits, done)
		}
		if !waits {
			c.follower.Submit(ps)
		} else if cancel := c.follower.Wait(ps[0]); c.chance.IntN(2) == 0 {
			for range c.chance.IntN(20) {
				runtime.Gosched()
			}
			cancel()
		}
		for range ps {
			select {
			case <-done:
			case <-time.After(time.Hour):
				c.t.Errorf("the group of %s has no outcome", c.asked[first].name)
				return
			}
		}
		for i, a := range c.asked[first:] {
			clear(ps[i].Commands[0].Args[1]) // sessions reuse this memory
			if i > 0 && a.err == nil && c.asked[first+i-1].err != nil {
				c.t.Errorf("%s was done after a refusal in its group", a.name)
			}
		}
	}
}

func (c *client) propose(waits bool, done chan<- struct{}) api.Proposal {
	a := &submission{name: fmt.Sprintf("%d.%d", c.id, len(c.asked)), waits: waits}
	c.asked = append(c.asked, a)
	size := 1
	if n := c.chance.IntN(100); n < 2 && !waits {
		size = len(filling)
	} else if n < 8 && !waits {
		size = batch.MaxUnchunked / 2 // two of these do not fit in one group
	}
	commands := []entry.Command{{Args: [][]byte{[]byte("SET"), []byte(a.name), filling[:size]}}, {Read: true}}
	return api.Proposal{Proposal: entry.Proposal{Commands: commands}, Proto: 2, Done: func(reply []byte, err error) {
		c.mu.Lock()
		a.reply, a.err, a.endedAt = string(reply), err, len(c.effects)
		c.mu.Unlock()
		a.outcomes++
		done <- struct{}{}
	}}
}

// check compares the outcomes with the log.
func (c *client) check(seen map[string]int) {
	places := map[string][]int{}
	for i, name := range c.effects {
		places[name] = append(places[name], i)
	}
	last := -1
	for _, a := range c.asked {
		at, what := places[a.name], "refused"
		right := len(at) == 0
		switch {
		case errors.Is(a.err, api.ErrUnknownOutcome):
			what, right = "unknown", len(at) == 0 || len(at) == 1 && at[0] < a.endedAt
		case a.err == nil && a.waits && a.reply == "":
			what = "canceled"
		case a.err == nil:
			if what, right = "done", len(at) == 1 && a.reply == a.name && at[0] > last; right {
				last = at[0]
			}
		}
		if !right || a.outcomes != 1 {
			c.t.Errorf("%s is %s (%q, %v; %d outcomes), and in effect at %v; the one before at %d", a.name, what, a.reply, a.err, a.outcomes, at, last)
		}
		if seen[what]++; c.came[a.name] > 1 {
			seen["sent again"]++
		}
	}
}
