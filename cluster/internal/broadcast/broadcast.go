// Package broadcast delivers pub/sub messages to all nodes in a total order. The leader sequences
// the messages and sends them to each follower over a feed, and every node delivers them to its
// subscribers. Delivery is at most once, and nothing is stored. Router extends this to the groups
// of a sharded cluster.
//
// A message from a script or a writing transaction is sent when its entry is applied on the leader,
// or on the forwarding follower, so it is ordered with the writes. A follower that reads too slowly
// is disconnected, and rejoins. Older binaries refuse feeds, so while one leads, PUBLISH fails on
// the other nodes. Subscribers in other groups are not counted, and a group without a quorum cannot
// learn of the home group's next leader.
//
// The package does not depend on Raft: the caller reports who the leader is. See "Published
// messages" in cluster/DESIGN.md.
package broadcast

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// Feed is a message stream to another node; see transport.Feed.
type Feed interface {
	ID() string
	Send(code uint8, body []byte) error
	Receive() (code uint8, body []byte, err error)
	Close()
	// Abort closes the feed and discards messages that are still buffered.
	Abort()
}

// Options configures a Hub.
type Options struct {
	// Deliver passes messages to local subscribers and sets Receivers. It must not block or call
	// the Hub.
	Deliver func(ms []api.Message)
	// Listening reports whether this node has any subscribers. It must not block.
	Listening func() bool
	// Watch, if set, reports this node's subscriptions to w, and then every change to them, until
	// it is called with nil.
	Watch func(w api.SubscriptionWatcher)
	// Alive reports whether the node at the other end of a feed may still respond. It must not
	// block or call the Hub.
	Alive func(id string) bool
	// Timeout is how long a message waits for a leader.
	Timeout time.Duration
	Log     *slog.Logger
}

// Hub is a node's broadcast endpoint. At any time it is leading, following or waiting for a leader.
// It is safe for concurrent use.
type Hub struct {
	Options
	audience audience

	mu        sync.Mutex     // guards the fields below
	lead      *leaderState   // nil unless leading
	uplink    *uplink        // nil unless following
	changed   chan struct{}  // closed when lead, uplink or followers changes; nil without waiters
	held      []*publication // publications waiting for a leader, in order
	heldBytes int            // total size of the message copies in held
	body      []byte         // encoding buffer
	followers []Feed         // open follower feeds, including feeds from earlier terms
}

// New returns a Hub that is waiting for a leader.
func New(o Options) *Hub { return &Hub{Options: o} }

// publication holds messages that one client published together.
type publication struct {
	ms        []api.Message
	next      int           // index of the first message not yet sequenced
	done      chan struct{} // closed on completion or error; nil without a waiter
	err       error
	abandoned bool // the publisher gave up, and ms is zeroed
	from      Feed // the follower it came from; nil if local
	size      int  // size of the copied message; 0 if ms is not a copy
}

func (p *publication) finish(err error) {
	if p.err, p.next = err, len(p.ms); p.done != nil {
		close(p.done)
	}
}

// Publish sends messages to subscribers on all nodes. Other messages are not interleaved with them
// unless the leader changes. Publish returns after local delivery and sets each message's
// Receivers and Remote. If the leader is lost during the call, delivery on other nodes is unknown
// and both are 0. An error means that nothing was sent.
func (h *Hub) Publish(ctx context.Context, ms []api.Message) error {
	h.mu.Lock()
	if h.readyLocked() {
		h.sequenceLocked(ms, nil)
		h.mu.Unlock()
		return nil
	}
	p := &publication{ms: ms, done: make(chan struct{})}
	h.forwardLocked(p)
	h.mu.Unlock()
	t := time.NewTimer(h.Timeout)
	defer t.Stop()
	select {
	case <-p.done:
		return p.err
	case <-t.C:
		return h.expire(p)
	case <-ctx.Done():
	}
	return h.abandon(p)
}

// Post is like Publish but does not block. The message is dropped if no leader appears in time or
// too many messages are waiting.
func (h *Hub) Post(m api.Message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.readyLocked() {
		h.sequenceLocked([]api.Message{m}, nil)
		return
	}
	p := copyMessage(m)
	time.AfterFunc(h.Timeout, func() { _ = h.expire(p) })
	h.forwardLocked(p)
}

// copyMessage returns a publication that owns a copy of m.
func copyMessage(m api.Message) *publication {
	n := len(m.Channel)
	both := append(append(make([]byte, 0, n+len(m.Payload)), m.Channel...), m.Payload...)
	m.Channel, m.Payload = both[:n:n], both[n:]
	return &publication{ms: []api.Message{m}, size: len(both)}
}

const (
	maxHeld      = 1 << 16  // limit on the number of publications waiting for a leader
	maxHeldBytes = 64 << 20 // limit on the total size of their message copies
)

// forwardLocked sends p to the leader, or holds it until there is one.
func (h *Hub) forwardLocked(p *publication) {
	switch {
	case h.uplink != nil && !h.uplink.draining && len(h.held) == 0:
		h.uplink.send(p)
	case len(h.held) >= maxHeld || p.size > 0 && h.heldBytes+p.size > maxHeldBytes:
		p.finish(api.ErrOverloaded)
	default:
		h.held = append(h.held, p)
		h.heldBytes += p.size
	}
}

// readyLocked flushes held publications and reports whether this node can sequence a new message
// immediately.
func (h *Hub) readyLocked() bool {
	if !h.leadsLocked() {
		return false
	}
	if len(h.held) > 0 {
		h.releaseLocked()
	}
	return len(h.held) == 0
}

// releaseLocked sequences or forwards the held publications.
func (h *Hub) releaseLocked() {
	held := h.held
	h.held, h.heldBytes = nil, 0
	for _, p := range held {
		if h.leadsLocked() {
			h.sequenceLocked(p.ms[p.next:], p.from)
			p.finish(nil)
		} else {
			h.forwardLocked(p)
		}
	}
}

// expire abandons p after a timeout. The publisher may now send later messages through another
// node, so expire aborts the feed to keep p from arriving after them.
func (h *Hub) expire(p *publication) error {
	err := h.abandon(p)
	h.mu.Lock()
	defer h.mu.Unlock()
	if p.abandoned && h.uplink != nil && slices.Contains(h.uplink.sent, p) {
		h.uplink.broken = true
		h.uplink.feed.Abort()
	}
	return err
}

// abandon stops waiting for p and releases the caller's memory. It returns an error only if p was
// definitely not sent.
func (h *Hub) abandon(p *publication) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p.next == len(p.ms) {
		return p.err
	}
	untouched := p.next == 0
	p.abandoned, p.done, p.ms = true, nil, make([]api.Message, len(p.ms)) // the leader may still echo them
	if i := slices.Index(h.held, p); i >= 0 {
		// Messages expire oldest first, so shifting the front is cheap. That matters because a group
		// keeps applying scripts that call Post while the home group is down.
		copy(h.held[1:], h.held[:i])
		h.held[0], h.held = nil, h.held[1:]
		h.heldBytes -= p.size
		if untouched {
			return api.ErrNoLeader
		}
	}
	return nil
}
