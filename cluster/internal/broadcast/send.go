package broadcast

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
)

const (
	// publishLimit is the size of a follower's queue, in bytes, for backpressure. Publishers wait while a matching
	// subscription exceeds its share of it; see interest.Exceeds.
	publishLimit = 16 << 20
	// Publishers wait only for a follower that accepts minDrain bytes in each maxGrace.
	minDrain = 2 << 20
	// drainInterval is how often waiting publishers check the queues.
	drainInterval = 2 * time.Millisecond
	// A follower's publishers wait while more than maxUnechoed bytes were sent to the leader and not yet echoed.
	maxUnechoed = 8 << 20
	// maxHeldBytes is the size of the held messages at which a leader stops reading its followers' messages.
	maxHeldBytes = 64 << 20
	// maxReusedBody is the largest encoding buffer kept for reuse.
	maxReusedBody = 64 << 10
	// frameOverhead is about what a feed adds to each frame, in bytes.
	frameOverhead = 20
)

type topic = interest.Topic

// follower is what the leader knows about a follower. It is guarded by Hub.mu.
type follower struct {
	feed     Feed
	id       string
	topics   interest.Set
	listens  bool   // the follower wants messages
	complete bool   // a full report has filled topics; never set for the oldest binaries
	resumed  bool   // the follower has sent codeResume, which older binaries do not
	since    uint64 // the number after which it lacks messages, or missedNothing
	filtered bool   // it gets numbered frames, and only the messages that match topics

	sent      int       // bytes of messages ever queued
	drained   int       // bytes that had left the queue at drainedAt
	drainedAt time.Time // when a publisher last saw that minDrain more bytes had left the queue
	lagging   bool      // it has been too slow for publishers to wait, and has not caught up since
}

// mayHaveSubscribers returns false only if the follower is known to have no subscriber.
func (f *follower) mayHaveSubscribers() bool { return !f.topics.IsEmpty() || f.listens && !f.complete }

// wants reports whether the follower may have subscribers for m.
func (f *follower) wants(m *api.Message) bool { return f.listens && !(m.Shard && isForeign(f.feed)) }

// hasCapacityLocked reports whether ms can be published without waiting. from is the publisher's feed, or nil. After a
// false result, notifyLocked is called when the caller should check again.
func (h *Hub) hasCapacityLocked(ms []api.Message, from Feed) bool {
	if u := h.uplink; u != nil {
		return u.draining || u.unechoed <= maxUnechoed
	}
	if h.lead == nil {
		return true
	}
	full := from != nil && h.heldBytes > maxHeldBytes && !h.readyLocked()
	for feed, f := range h.lead.feeds {
		full = full || f.holdsUp(ms, feed == from)
	}
	if full && !h.polling {
		h.polling = true
		time.AfterFunc(drainInterval, func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.polling = false
			h.notifyLocked()
		})
	}
	return !full
}

// holdsUp reports whether the publisher of ms must wait for the follower's queue to shrink. echo means
// that the publisher is at that follower.
func (f *follower) holdsUp(ms []api.Message, echo bool) bool {
	queued := f.feed.Queued()
	if queued < minDrain {
		f.lagging = false
	}
	if queued < publishLimit/2 || f.lagging || !f.isFull(ms, queued, echo) {
		return false
	}
	if drained := f.sent - queued; f.drainedAt.IsZero() || drained-f.drained >= minDrain {
		f.drained, f.drainedAt = drained, time.Now()
	}
	f.lagging = time.Since(f.drainedAt) >= maxGrace
	return !f.lagging
}

// isFull reports whether one of ms has used up its share of the follower's queue.
func (f *follower) isFull(ms []api.Message, queued int, echo bool) bool {
	if echo {
		return !f.filtered // a newer follower limits its own echoes
	}
	for i := range ms {
		if !f.filtered && f.wants(&ms[i]) {
			return true
		}
		for _, e := range f.topics.Match(&ms[i]) {
			if !e.Lost && f.topics.Exceeds(e, queued, publishLimit) {
				return true
			}
		}
	}
	return false
}

// sequenceLocked appends messages to the total order by sending them to all nodes. from is the
// originating follower, or nil. waited means that the publisher waits for full queues, so only a
// lagging follower may lose the messages.
func (h *Hub) sequenceLocked(ms []api.Message, from Feed, waited bool) {
	if from != nil {
		h.Deliver(ms) // first, because the echo includes this node's receivers
		if f := h.lead.feeds[from]; f != nil {
			h.history.sequenced[f.id] += uint64(len(ms))
		}
	}
	for i := range ms {
		h.recordLocked(&ms[i], from, waited)
	}
	if from == nil {
		h.Deliver(ms)
	}
}

// sendLocked sends m to the followers that need it, and sets m.Remote.
func (h *Hub) sendLocked(m *api.Message, from Feed, waited bool) {
	if m.CountRemote {
		m.Remote = 0
	}
	body := h.body[:0] // the message and its number, once a follower needs them
	var failed []Feed
	for feed, f := range h.lead.feeds {
		if feed == from || !f.wants(m) {
			continue
		}
		matched := f.topics.Match(m)
		if m.CountRemote && !isForeign(feed) {
			m.Remote += countClients(matched)
		}
		if f.filtered && !h.admitLocked(f, matched, waited) && !interest.IsMarker(m) {
			continue
		}
		if len(body) == 0 {
			body = h.appendNumbered(body, m)
		}
		err := errNotReading
		if !h.isOverrunLocked(f, waited) {
			err = f.send(codeMessage, body, matched)
		}
		if err != nil {
			h.Log.Warn("dropped pub/sub feed; the member will miss messages until it reconnects", "member", f.id, "error", err)
			failed = append(failed, feed)
		}
	}
	if f := h.lead.feeds[from]; f != nil {
		code := codeEcho
		if body = body[:0]; m.CountRemote {
			code, body = codeEchoCounted, binary.AppendUvarint(body, uint64(min(m.Receivers+m.Remote, math.MaxInt32)))
		}
		if body = h.appendNumbered(body, m); h.isOverrunLocked(f, waited) || f.send(code, body, nil) != nil {
			failed = append(failed, from)
		}
	}
	if h.body = body; cap(body) > maxReusedBody {
		h.body = nil
	}
	for _, feed := range failed {
		feed.Close()
		h.detachLocked(feed)
	}
}

func (h *Hub) appendNumbered(b []byte, m *api.Message) []byte {
	return binary.LittleEndian.AppendUint64(appendMessage(b, m), h.history.last)
}

// countClients returns the number of clients that subscribe to entries, not counting relayed subscriptions.
func countClients(entries []*interest.Entry) (n int) {
	for _, e := range entries {
		if e.Kind <= api.ShardSubscription {
			n += e.Clients
		}
	}
	return n
}

// admitLocked reports whether a follower gets the current message, which matches the given subscriptions. It
// sends a gap for those that have used up their share of the queue.
func (h *Hub) admitLocked(f *follower, matched []*interest.Entry, waited bool) bool {
	if len(matched) == 0 || waited && !f.lagging {
		return slices.ContainsFunc(matched, func(e *interest.Entry) bool { return !e.Lost })
	}
	send, lost := f.topics.Admit(matched, f.feed.Queued(), h.QueueLimit())
	if len(lost) > 0 {
		h.Log.Warn("dropping pub/sub messages for a member that reads too slowly; it will disconnect their subscribers",
			"member", f.id, "subscriptions", len(lost))
		f.sendGap(lost)
		h.lead.checkpointDue = true // the gap may still be queued when this node fails
	}
	return send
}

var errNotReading = errors.New("the member reads too slowly")

// isOverrunLocked reports whether a follower that gets all messages must lose its feed, because its queue is full.
func (h *Hub) isOverrunLocked(f *follower, waited bool) bool {
	return !f.filtered && (!waited || f.lagging) && f.feed.Queued() > h.QueueLimit()
}

// send queues a frame. body ends with the message number, which send removes unless the follower is filtered.
func (f *follower) send(code uint8, body []byte, matched []*interest.Entry) error {
	if f.filtered {
		code |= numbered
		f.topics.Charge(matched, frameOverhead+len(body), f.feed.Queued())
	} else {
		body = body[:len(body)-8]
	}
	f.sent += frameOverhead + len(body)
	return f.feed.Send(code, body)
}

// sendNumberedLocked sends a frame that is not a published message. For a filtered follower, it appends the number of
// the last message.
func (h *Hub) sendNumberedLocked(f *follower, code uint8, body []byte) error {
	if f.filtered {
		code, body = code|numbered, binary.LittleEndian.AppendUint64(body, h.history.last)
	}
	return f.feed.Send(code, body)
}
