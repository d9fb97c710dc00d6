package cluster

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// simClients send writes and reads to every node at a fixed rate, without waiting for replies. Each write
// stores a value and increments a counter, which shows lost writes and stale reads.
type simClients struct {
	sim   *simulation
	value []byte

	mu       sync.Mutex
	requests []*simRequest  // guarded by mu, as are their fields; in the order sent
	counts   map[int64]bool // guarded by mu; the counter's values that writes have returned
	highest  int64          // guarded by mu; the highest value in any reply
}

type simRequest struct {
	node        *simNode
	write       bool
	floor       int64     // simClients.highest when it was sent
	sent, ended time.Time // ended is zero while it is in flight
	err         error
}

var errKilled = errors.New("the node was killed")

func requestName(write bool) string {
	if write {
		return "write"
	}
	return "read"
}

func newSimClients(s *simulation, valueSize int) *simClients {
	return &simClients{sim: s, value: bytes.Repeat([]byte("v"), valueSize), counts: map[int64]bool{}}
}

func (c *simClients) start() {
	for _, n := range c.sim.outsiders {
		c.sim.every(time.Second, func(context.Context) { c.send(n) })
	}
	for _, n := range c.sim.core {
		c.sim.every(100*ms, func(context.Context) { c.send(n) })
	}
}

func (c *simClients) send(n *simNode) {
	p := n.process.Load()
	if p == nil || p.state.Raft.Load() == nil { // an empty node would serve a cluster of its own
		return
	}
	write, read := c.begin(n, true), c.begin(n, false)
	submit(p.Node, func(reply []byte, err error) { c.end(p, write, reply, err) }, [][]byte{[]byte("SET"), []byte("value"), c.value}, words("INCR n"))
	c.sim.tasks.Go(func() {
		reply, err := readCounter(p)
		c.end(p, read, reply, err)
	})
}

// submit proposes commands as a forwarding node does.
func submit(n *Node, done func([]byte, error), commands ...[][]byte) {
	_, leads, _ := n.Leader()
	p := api.Proposal{Proto: 2, Forward: !leads, Users: n.machine.UsersRevision(), Done: done}
	for _, args := range commands {
		p.Commands = append(p.Commands, entry.Command{Args: args})
	}
	n.Submit([]api.Proposal{p})
}

func readCounter(p *simProcess) ([]byte, error) {
	now, err := p.FollowerBarrier(p.ctx)
	if err != nil {
		return nil, err
	}
	w := resp.NewWriter(2, nil)
	err = p.machine.Read(&entry.Proposal{Commands: []entry.Command{{Args: words("GET n"), Read: true}}}, now, w)
	return w.Bytes(), err
}

func (c *simClients) begin(n *simNode, write bool) *simRequest {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := &simRequest{node: n, write: write, floor: c.highest, sent: time.Now()}
	c.requests = append(c.requests, r)
	return r
}

// end records the outcome of r, and checks the counter at the end of its reply.
func (c *simClients) end(p *simProcess, r *simRequest, reply []byte, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.ended, r.err = time.Now(), err; p.ctx.Err() != nil {
		r.err = errKilled
	}
	if r.err != nil {
		return
	}
	fields := bytes.Fields(reply)
	count, _ := strconv.ParseInt(string(bytes.TrimPrefix(fields[len(fields)-1], []byte(":"))), 10, 64) // 0 for a missing key
	if count < r.floor || r.write && (count == r.floor || c.counts[count]) {
		c.sim.t.Errorf("a %s through %s got %q, although an earlier reply had %d", requestName(r.write), r.node, reply, r.floor)
	}
	if c.highest = max(c.highest, count); r.write {
		c.counts[count] = true
	}
}

// longestOutage returns the longest wait, from any moment after since, until a request that was sent to n
// from that moment on succeeds. So it covers failures as well as slow replies.
func (c *simClients) longestOutage(n *simNode, write bool, since time.Time) (from time.Time, length time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	success := time.Now() // the earliest among the requests visited so far
	consider := func(moment time.Time) {
		if success.Sub(moment) > length {
			from, length = moment, success.Sub(moment)
		}
	}
	for i := len(c.requests) - 1; i >= 0 && !c.requests[i].sent.Before(since); i-- {
		r := c.requests[i]
		if r.node != n || r.write != write {
			continue
		}
		if !r.ended.IsZero() && r.err == nil && r.ended.Before(success) {
			success = r.ended
		}
		consider(r.sent)
	}
	consider(since)
	return from, length
}

func (c *simClients) lastError(n *simNode, write bool) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.requests {
		if r.node == n && r.write == write && r.err != nil {
			err = r.err
		}
	}
	return err
}

// awaitReplies fails the test unless every request so far, at any node, ends within limit. The load continues.
func (c *simClients) awaitReplies(limit time.Duration) {
	c.mu.Lock()
	requests := slices.Clone(c.requests)
	c.mu.Unlock()
	for _, r := range requests {
		for c.endOf(r).IsZero() && time.Since(r.sent) <= limit {
			time.Sleep(100 * ms)
		}
		if ended := c.endOf(r); ended.IsZero() || ended.Sub(r.sent) > limit {
			c.sim.t.Errorf("a %s through %s got no reply within %v from %s", requestName(r.write), r.node, limit, simTime(r.sent))
			return
		}
	}
}

func (c *simClients) endOf(r *simRequest) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return r.ended
}
