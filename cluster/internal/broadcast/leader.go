package broadcast

import (
	"context"
	"encoding/binary"
	"math"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
)

// leaderState is the Hub's state while leading. Its fields are guarded by Hub.mu.
type leaderState struct {
	term     uint64
	isLeader func() bool // reports whether this node still leads in term
	open     bool        // sequencing has started; it is delayed so that joining followers do not miss messages
	awaited  []string    // followers that have not joined yet
	feeds    map[Feed]*follower
}

// Lead makes this node the sequencer for term while isLeader returns true. others lists the nodes
// expected to join.
func (h *Hub) Lead(term uint64, isLeader func() bool, others []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stepDownLocked()
	l := &leaderState{term: term, isLeader: isLeader, awaited: slices.Clone(others), feeds: make(map[Feed]*follower)}
	h.lead = l
	h.notifyLocked()
	if len(others) == 0 {
		h.openLocked(l)
		return
	}
	h.afterGrace(joinTimeout, func() bool { return h.lead == l && slices.ContainsFunc(l.awaited, h.Alive) }, func() { h.openLocked(l) })
}

// openLocked starts sequencing messages.
func (h *Hub) openLocked(l *leaderState) {
	if h.lead == l && !l.open {
		l.open = true
		h.releaseLocked()
		h.notifyLocked()
	}
}

// StepDown undoes Lead and notifies the followers.
func (h *Hub) StepDown() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stepDownLocked()
}

// Leave is StepDown for a node that is shutting down. It waits for the followers to close
// their feeds, because messages still in flight would be lost when the process exits.
func (h *Hub) Leave() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	h.afterGrace(joinTimeout, func() bool {
		return slices.ContainsFunc(h.followers, func(f Feed) bool { return h.Alive(f.ID()) })
	}, cancel)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stepDownLocked()
	h.awaitLocked(ctx, func() bool { return len(h.followers) == 0 })
}

func (h *Hub) stepDownLocked() {
	if h.lead == nil {
		return
	}
	for f := range h.lead.feeds { // each follower closes its feed in response
		_ = f.Send(codeEnd, nil)
	}
	h.lead = nil
	h.discardLocked(func(from Feed) bool { return from != nil })
	h.notifyLocked()
}

// Drop disconnects the members for which gone returns true. They get codeEnd, as on a step-down,
// so a follower that resumes rejoins and resends its outstanding messages. gone must not call the
// Hub.
func (h *Hub) Drop(gone func(id string) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lead == nil {
		return
	}
	for f := range h.lead.feeds {
		if isForeign(f) || !gone(f.ID()) {
			continue
		}
		delete(h.lead.feeds, f)
		h.discardLocked(func(from Feed) bool { return from == f })
		if f.Send(codeEnd, nil) != nil {
			f.Close()
		}
	}
}

// discardLocked removes the held messages of followers that got codeEnd and will resend them.
func (h *Hub) discardLocked(ended func(from Feed) bool) {
	h.held = slices.DeleteFunc(h.held, func(p *publication) bool {
		if !ended(p.from) {
			return false
		}
		h.heldBytes -= p.size
		return true
	})
}

// leadsLocked reports whether this node is currently the sequencer.
func (h *Hub) leadsLocked() bool { return h.lead != nil && h.lead.open && h.lead.isLeader() }

// awaitLocked blocks until cond returns true or ctx is done, and returns the last result of cond.
// It releases h.mu while waiting and rechecks cond after each notifyLocked.
func (h *Hub) awaitLocked(ctx context.Context, cond func() bool) bool {
	for !cond() {
		if ctx.Err() != nil {
			return false
		}
		if h.changed == nil {
			h.changed = make(chan struct{})
		}
		changed := h.changed
		h.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		h.mu.Lock()
	}
	return true
}

func (h *Hub) notifyLocked() {
	h.refreshAudienceLocked()
	if h.changed != nil {
		close(h.changed)
		h.changed = nil
	}
}

// maxReusedBody is the largest encoding buffer kept for reuse.
const maxReusedBody = 64 << 10

// sequenceLocked appends messages to the total order by sending them to all nodes. from is the
// originating follower, or nil.
func (h *Hub) sequenceLocked(ms []api.Message, from Feed) {
	if from != nil {
		h.Deliver(ms) // first, because the echo includes this node's receivers
	}
	if len(h.lead.feeds) > 0 {
		for i := range ms {
			h.sendLocked(&ms[i], from)
		}
	}
	if from == nil {
		h.Deliver(ms)
	}
}

// sendLocked sends m to the followers that need it, and sets m.Remote.
func (h *Hub) sendLocked(m *api.Message, from Feed) {
	if m.CountRemote {
		m.Remote = h.lead.countLocked(m, from)
	}
	body, start := h.body[:0], 0 // the message is at body[start:]
	if m.CountRemote && from != nil {
		body = binary.AppendUvarint(body, uint64(min(m.Receivers+m.Remote, math.MaxInt32)))
		start = len(body)
	}
	for feed, f := range h.lead.feeds {
		if feed != from && (!f.listens || m.Shard && isForeign(feed)) {
			continue
		}
		if len(body) == start {
			body = appendMessage(body, m)
		}
		code, frame := codeMessage, body[start:]
		if feed == from && m.CountRemote {
			code, frame = codeEchoCounted, body
		} else if feed == from {
			code = codeEcho
		}
		if err := feed.Send(code, frame); err != nil { // the follower is gone or not reading
			h.Log.Warn("dropped pub/sub feed; the member will miss messages until it reconnects", "member", feed.ID(), "error", err)
			delete(h.lead.feeds, feed)
			feed.Close()
		}
	}
	if h.body = body; cap(body) > maxReusedBody {
		h.body = nil
	}
}

// Accept serves a feed opened by a follower until it closes.
func (h *Hub) Accept(f Feed) {
	defer f.Close()
	code, body, err := f.Receive()
	if err != nil || code != codeJoin || len(body) != 9 {
		return
	}
	l := h.join(f, binary.LittleEndian.Uint64(body), body[8] == 1)
	if l == nil {
		return
	}
	for err == nil {
		if code, body, err = f.Receive(); err == nil {
			err = h.handle(l, f, code, body)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(l.feeds, f)
	h.followers = slices.DeleteFunc(h.followers, func(other Feed) bool { return other == f })
	h.notifyLocked()
}

// join registers a follower. It waits briefly for this node to lead in the follower's term, and
// returns nil if it does not.
func (h *Hub) join(f Feed, term uint64, listens bool) *leaderState {
	ctx, cancel := context.WithTimeout(context.Background(), joinTimeout)
	defer cancel()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.awaitLocked(ctx, func() bool { return h.lead != nil && h.lead.term >= term }) {
		return nil
	}
	l := h.lead
	if l.term != term || f.Send(codeWelcome, []byte{1}) != nil {
		return nil
	}
	l.feeds[f] = &follower{listens: listens}
	h.followers = append(h.followers, f)
	h.refreshAudienceLocked()
	// Wait for a member to report its subscriptions, or the first counts would be too low.
	if !listens || isForeign(f) {
		h.arrivedLocked(l, f.ID())
	}
	return l
}

// arrivedLocked stops waiting for a follower, and starts sequencing if it was the last.
func (h *Hub) arrivedLocked(l *leaderState, id string) {
	if l.awaited = slices.DeleteFunc(l.awaited, func(other string) bool { return other == id }); len(l.awaited) == 0 {
		h.openLocked(l)
	}
}

// handle processes one message from a follower.
func (h *Hub) handle(l *leaderState, f Feed, code uint8, body []byte) error {
	switch code {
	case codePublish, codePublishCounted:
		m, err := readMessage(body)
		if m.CountRemote = code == codePublishCounted; err == nil {
			err = h.handlePublish(l, f, m)
		}
		return err
	case codeReport:
		return h.handleReport(l, f, body)
	case codeSubscribe, codeUnsubscribe:
		h.mu.Lock()
		defer h.mu.Unlock()
		if _, joined := l.feeds[f]; !joined {
			return nil
		}
		l.feeds[f].listens = code == codeSubscribe
		if h.refreshAudienceLocked(); code == codeSubscribe {
			return f.Send(codeSubscribed, nil)
		}
		return nil
	}
	return errMalformed
}

// handlePublish sequences a follower's message. If this node has stepped down or dropped the
// follower, the message is ignored; codeEnd makes the follower resend it. An error must close the
// feed, or the follower would mistake the next echo for this message's.
func (h *Hub) handlePublish(l *leaderState, from Feed, m api.Message) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch _, joined := l.feeds[from]; {
	case h.lead != l, !joined:
	case h.leadsLocked():
		h.sequenceLocked([]api.Message{m}, from)
	default:
		p := copyMessage(m)
		p.from = from
		h.forwardLocked(p)
		return p.err
	}
	return nil
}
