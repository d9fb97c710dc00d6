// Package broadcast brings published messages to all nodes in one order. The leader decides
// the order, and sends each message to the other nodes over a feed for each. Every node hands
// what comes to its clients. Nothing is stored, and nothing is sent twice. The package knows
// no Raft: it is told who leads. The rules are in "Published messages" of cluster/DESIGN.md.
package broadcast

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// Feed is a connection to another node; see transport.Feed.
type Feed interface {
	ID() string
	Send(code uint8, body []byte) error
	Receive() (code uint8, body []byte, err error)
	Close()
	// Abort closes the feed, and nothing that was sent arrives after that.
	Abort()
}

// Options are what a Hub needs.
type Options struct {
	// Deliver hands messages to this node's clients, and sets Receivers. It must not wait, nor
	// call the Hub.
	Deliver func(ms []api.Message)
	// Listening says whether any of them listens to anything. It must be quick.
	Listening func() bool
	// Patience is how long a message waits for a leader.
	Patience time.Duration
	Log      *slog.Logger
}

// Hub is a node's place in the broadcast: it leads, follows the leader, or waits for one. Any
// goroutine may call its methods.
type Hub struct {
	Options

	mu   sync.Mutex
	lead *lead         // guarded by mu: nil unless this node leads
	up   *uplink       // guarded by mu: nil unless this node follows
	news chan struct{} // guarded by mu: closed when lead, up or fed changes; nil while nobody waits
	held []*posting    // guarded by mu: those that wait for a leader, in order
	size int           // guarded by mu: the bytes that were copied for held
	body []byte        // guarded by mu: memory for encoding
	fed  int           // guarded by mu: the followers that have joined, in any term, and not closed their feed
}

// New returns a Hub that waits for a leader.
func New(o Options) *Hub { return &Hub{Options: o} }

// posting is messages that one client has published at once.
type posting struct {
	ms   []api.Message
	next int           // the first that has not come back in its place
	done chan struct{} // closed when all have, or with err; nil if nobody waits
	err  error
	gone bool // nobody waits any longer, and ms is empty
	from Feed // the follower that sent it to this node; nil for this node's own
	size int  // the bytes that were copied for it
}

func (p *posting) finish(err error) {
	if p.err, p.next = err, len(p.ms); p.done != nil {
		close(p.done)
	}
}

// Publish sends messages to the clients of all nodes, one right behind the other unless the
// leader changes. It returns once this node's clients have them, and sets Receivers. If the
// leader was lost meanwhile, nobody knows whether the other nodes have them, and Receivers
// is 0. After an error they were certainly not sent.
func (h *Hub) Publish(ctx context.Context, ms []api.Message) error {
	h.mu.Lock()
	if h.readyLocked() {
		h.orderLocked(ms, nil)
		h.mu.Unlock()
		return nil
	}
	p := &posting{ms: ms, done: make(chan struct{})}
	h.passLocked(p)
	h.mu.Unlock()
	t := time.NewTimer(h.Patience)
	defer t.Stop()
	select {
	case <-p.done:
		return p.err
	case <-t.C:
		return h.late(p)
	case <-ctx.Done():
	}
	return h.abandon(p)
}

// Post does the same without waiting for anything. The message is lost if there is no leader
// in time, or if too much waits.
func (h *Hub) Post(m api.Message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.readyLocked() {
		h.orderLocked([]api.Message{m}, nil)
		return
	}
	p := copied(m)
	time.AfterFunc(h.Patience, func() { _ = h.late(p) })
	h.passLocked(p)
}

// copied returns a posting that has the message's memory to itself.
func copied(m api.Message) *posting {
	n := len(m.Channel)
	both := append(append(make([]byte, 0, n+len(m.Payload)), m.Channel...), m.Payload...)
	m.Channel, m.Payload = both[:n:n], both[n:]
	return &posting{ms: []api.Message{m}, size: len(both)}
}

const (
	mostHeld  = 1 << 16  // postings that may wait for a leader
	mostBytes = 64 << 20 // and the bytes that were copied for them
)

// passLocked sends messages to the leader, or holds them until there is one.
func (h *Hub) passLocked(p *posting) {
	switch {
	case h.up != nil && len(h.held) == 0:
		h.up.send(p)
	case len(h.held) >= mostHeld || p.size > 0 && h.size+p.size > mostBytes:
		p.finish(api.ErrOverloaded)
	default:
		h.held = append(h.held, p)
		h.size += p.size
	}
}

// readyLocked says whether this node decides the order now, and nothing waits to go first.
func (h *Hub) readyLocked() bool {
	if !h.leadsLocked() {
		return false
	}
	if len(h.held) > 0 {
		h.releaseLocked()
	}
	return len(h.held) == 0
}

// releaseLocked passes on what was held.
func (h *Hub) releaseLocked() {
	held := h.held
	h.held, h.size = nil, 0
	for _, p := range held {
		if h.leadsLocked() {
			h.orderLocked(p.ms[p.next:], p.from)
			p.finish(nil)
		} else {
			h.passLocked(p)
		}
	}
}

// late abandons messages because the leader did not send them back in time. Its publisher goes on,
// and may publish the next ones elsewhere. So these must not arrive after them.
func (h *Hub) late(p *posting) error {
	err := h.abandon(p)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.up != nil && slices.Contains(h.up.sent, p) {
		h.up.broken = true
		h.up.feed.Abort()
	}
	return err
}

// abandon returns what is known of messages for which nobody waits any longer. Their memory
// is not used any more.
func (h *Hub) abandon(p *posting) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p.next == len(p.ms) {
		return p.err
	}
	untouched := p.next == 0
	p.gone, p.done, p.ms = true, nil, make([]api.Message, len(p.ms)) // they may still come back
	for i, one := range h.held {
		if one == p {
			h.held = append(h.held[:i:i], h.held[i+1:]...)
			h.size -= p.size
			if untouched {
				return api.ErrNoLeader
			}
		}
	}
	return nil
}
