// Package broadcast delivers pub/sub messages to all nodes in a total order. The leader sequences
// the messages and sends them to each follower over a feed, and every node delivers them to its
// subscribers. Delivery is at most once, and nothing is stored. Selector extends this to the groups
// of a sharded cluster.
//
// A message from a script or a writing transaction is sent when its entry is applied on the leader,
// or on the forwarding follower, so it is ordered with the writes. A follower gets only the messages
// that it subscribes to. Publishers wait for a follower whose queue is full, and a node that misses
// messages anyway learns which subscribers to disconnect. Older binaries refuse feeds, so while
// one leads, PUBLISH fails on the other nodes. Subscribers in other groups are not counted, and a
// group without a quorum cannot learn of the home group's next leader.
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
	"github.com/raftkv/raftkv/cluster/interest"
)

// Feed is a message stream to another node; see transport.Feed.
type Feed interface {
	ID() string
	Send(code uint8, body []byte) error
	Receive() (code uint8, body []byte, err error)
	// Queued returns the bytes that Send has accepted and the peer has not.
	Queued() int
	// Progress returns a number that grows while data arrives, or while a large write advances.
	Progress() uint64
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
	// Subscriptions and EachPattern are like the methods of api.Subscribers. Set both or neither.
	Subscriptions func(shard bool, channel []byte) int
	EachPattern   func(visit func(pattern string, clients int))
	// Watch, if set, reports this node's subscriptions to w, and then every change to them, until
	// stop is called.
	Watch func(w api.SubscriptionWatcher) (stop func())
	// Gap, if set, disconnects the local subscribers that have missed messages. It must not block or
	// call the Hub.
	Gap func(gap api.Gap)
	// QueueLimit returns the size of a queue in bytes, which its subscriptions share. The messages of a subscription
	// that exceeds its share are dropped. QueueLimit must not block. The default is interest.MinLimit.
	QueueLimit func() int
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
	foreign  bool                            // the Hub follows the leader of another group
	carries  func(api.SubscriptionKind) bool // reports whether the Hub serves a kind of subscription; nil for all

	mu        sync.Mutex     // guards the fields below
	lead      *leaderState   // nil unless leading
	uplink    *uplink        // nil unless following
	changed   chan struct{}  // closed when lead, uplink or followers changes; nil without waiters
	held      []*publication // publications waiting for a leader, in order
	heldBytes int            // total size of the message copies in held
	body      []byte         // encoding buffer
	followers []Feed         // open follower feeds, including feeds from earlier terms
	polling   bool           // a timer is about to wake the publishers that wait for a queue

	history history // of the last term that this node has led
	losses  losses
	// position is how far this node has received messages, and checkpoint is the latest checkpoint that it knows (see
	// gap.go). If position is before the checkpoint of an earlier term, the node has missed messages of a former
	// leader, and can no longer ask which ones.
	position, checkpoint position
	promised             bool // Listen has returned, so a client may expect messages
}

// New returns a Hub that is waiting for a leader.
func New(o Options) *Hub {
	if o.QueueLimit == nil {
		o.QueueLimit = func() int { return interest.MinLimit }
	}
	return &Hub{Options: o}
}

// publication holds messages that one client published together.
type publication struct {
	ms        []api.Message
	next      int           // index of the first message not yet sequenced
	done      chan struct{} // closed on completion; nil without a waiter
	abandoned bool          // the publisher gave up, and ms is zeroed
	from      Feed          // the follower it came from; nil if local
	size      int           // size of the copied message; 0 if ms is not a copy
	posted    bool          // it came from Post, and is counted in Hub.losses
	unechoed  int           // bytes that it adds to uplink.unechoed
}

// finishLocked ends a publication that was sequenced, or may have been.
func (h *Hub) finishLocked(p *publication) {
	if p.posted {
		h.losses.release(p)
		clear(p.ms) // the timer of expireLater still refers to p
	}
	if p.next = len(p.ms); p.done != nil {
		close(p.done)
	}
}

// Publish sends messages to subscribers on all nodes. Other messages are not interleaved with them
// unless the leader changes. Publish waits while a queue on the way is full. It returns after local
// delivery and sets each message's Receivers and Remote. If the leader is lost during the call,
// delivery on other nodes is unknown and both are 0. An error means that nothing was sent.
func (h *Hub) Publish(ctx context.Context, ms []api.Message) error {
	h.mu.Lock()
	if !h.awaitLocked(ctx, func() bool { return h.hasCapacityLocked(ms, nil) }) {
		h.mu.Unlock()
		return api.ErrNoLeader
	}
	if h.readyLocked() {
		h.sequenceLocked(ms, nil, true)
		h.mu.Unlock()
		return nil
	}
	p := &publication{ms: ms, done: make(chan struct{})}
	h.forwardLocked(p)
	h.mu.Unlock()
	t := time.NewTimer(h.Timeout)
	defer t.Stop()
	for {
		select {
		case <-p.done:
			return nil
		case <-ctx.Done():
			_, err := h.abandon(p, true)
			return err
		case <-t.C:
		}
		if ended, err := h.abandon(p, false); ended {
			return err
		}
		t.Reset(watchdogInterval)
	}
}

// Post is like Publish but does not block. The message is dropped if no leader appears in time, or if
// too many messages of its channel are waiting. The channel's subscribers are then disconnected.
func (h *Hub) Post(m api.Message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.readyLocked() {
		h.sequenceLocked([]api.Message{m}, nil, false)
		return
	}
	if h.losses.isFull(&m, h.QueueLimit()) {
		h.losses.add(&m)
		return
	}
	p := copyMessage(m)
	h.losses.charge(p)
	h.expireLater(p, h.Timeout)
	h.forwardLocked(p)
}

// expireLater drops a posted message after d if the message is still waiting for a leader. If the message is in flight
// to a leader by then, expireLater checks again later.
func (h *Hub) expireLater(p *publication, d time.Duration) {
	time.AfterFunc(d, func() {
		if ended, _ := h.abandon(p, false); !ended {
			h.expireLater(p, maxGrace)
		}
	})
}

// copyMessage returns a publication that owns a copy of m.
func copyMessage(m api.Message) *publication {
	n := len(m.Channel)
	both := append(append(make([]byte, 0, n+len(m.Payload)), m.Channel...), m.Payload...)
	m.Channel, m.Payload = both[:n:n], both[n:]
	return &publication{ms: []api.Message{m}, size: len(both)}
}

// forwardLocked sends p to the leader, or holds it until there is one.
func (h *Hub) forwardLocked(p *publication) {
	if h.uplink != nil && !h.uplink.draining && len(h.held) == 0 {
		h.uplink.send(p)
		return
	}
	h.held = append(h.held, p)
	h.heldBytes += p.size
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
	h.reportLossesLocked()
	for _, p := range held {
		if h.leadsLocked() {
			h.sequenceLocked(p.ms[p.next:], p.from, true)
			h.finishLocked(p)
		} else {
			h.forwardLocked(p)
		}
	}
	h.notifyLocked()
}

// abandon stops waiting for p and releases the caller's memory. If p is in flight to a leader and force is not set,
// abandon does nothing and returns false; the watchdog bounds that wait. An error means that p was definitely not sent.
func (h *Hub) abandon(p *publication, force bool) (ended bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p.next == len(p.ms) {
		return true, nil
	}
	i := slices.Index(h.held, p)
	if i < 0 && !force {
		return false, nil
	}
	if i >= 0 {
		// Messages expire oldest first, so shifting the front is cheap. That matters because a group
		// keeps applying scripts that call Post while the home group is down.
		copy(h.held[1:], h.held[:i])
		h.held[0], h.held = nil, h.held[1:]
		h.heldBytes -= p.size
		if h.losses.release(p); p.next == 0 && p.done != nil {
			return true, api.ErrNoLeader
		}
		for j := range p.ms[p.next:] { // the publisher gets no error, so these messages count as lost
			h.losses.add(&p.ms[p.next+j])
		}
	}
	// Keep zeroed messages in place of the caller's, because the leader may still echo them.
	p.abandoned, p.done, p.ms = true, nil, make([]api.Message, len(p.ms))
	return true, nil
}

// watch calls Options.Watch if it is set.
func (h *Hub) watch(w api.SubscriptionWatcher) (stop func()) {
	if h.Watch == nil {
		return func() {}
	}
	return h.Watch(w)
}
