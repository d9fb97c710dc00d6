package broadcast

import (
	"context"
	"encoding/binary"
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
	// inherited is the last checkpoint of earlier terms, and before is the position that this node had reached in them.
	inherited, before position
	// checkpointDue means that the next message needs a checkpoint, because some node will not get it.
	checkpointDue bool
}

// Lead makes this node the sequencer for term while isLeader returns true. others lists the nodes
// expected to join.
func (h *Hub) Lead(term uint64, isLeader func() bool, others []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stepDownLocked()
	l := &leaderState{term: term, isLeader: isLeader, awaited: slices.Clone(others), feeds: make(map[Feed]*follower)}
	if h.position.term != term || h.history.sequenced == nil {
		h.history = history{inherited: h.checkpoint, sequenced: make(map[string]uint64), alone: len(others) == 0}
	}
	l.inherited, l.before, l.checkpointDue = h.history.inherited, h.position, true
	h.lead, h.position = l, position{term, h.history.last}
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
	for _, f := range h.lead.feeds { // each follower closes its feed in response
		_ = h.sendNumberedLocked(f, codeEnd, nil)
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
	for feed, f := range h.lead.feeds {
		if isForeign(feed) || !gone(feed.ID()) {
			continue
		}
		if h.sendNumberedLocked(f, codeEnd, nil) != nil {
			feed.Close()
		}
		h.detachLocked(feed)
	}
}

// detachLocked stops sending to a follower, and ignores what else it sends.
func (h *Hub) detachLocked(feed Feed) {
	if h.lead == nil || h.lead.feeds[feed] == nil {
		return
	}
	delete(h.lead.feeds, feed)
	h.discardLocked(func(from Feed) bool { return from == feed })
	h.checkpointLocked()
	h.lead.checkpointDue = true
	h.notifyLocked()
}

// discardLocked removes the held messages of followers whose feeds have ended.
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

// Accept serves a feed opened by a follower until it closes.
func (h *Hub) Accept(f Feed) {
	defer f.Close()
	code, body, err := f.Receive()
	if err != nil || code != codeJoin || len(body) != 9 {
		return
	}
	l := h.join(f, binary.LittleEndian.Uint64(body), body[8])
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
	h.detachLocked(f)
	h.followers = slices.DeleteFunc(h.followers, func(other Feed) bool { return other == f })
	h.notifyLocked()
}

// join registers a follower. It waits briefly for this node to lead in the follower's term, and
// returns nil if it does not.
func (h *Hub) join(f Feed, term uint64, mode byte) *leaderState {
	ctx, cancel := context.WithTimeout(context.Background(), joinTimeout)
	defer cancel()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.awaitLocked(ctx, func() bool { return h.lead != nil && h.lead.term >= term }) {
		return nil
	}
	l := h.lead
	if l.term != term {
		return nil
	}
	for previous := range l.feeds {
		if previous.ID() == f.ID() {
			h.detachLocked(previous)
			previous.Close()
		}
	}
	w := welcome{number: h.history.last, sequenced: h.history.sequenced[f.ID()], inherited: l.inherited}
	if f.Send(codeWelcome, w.encode()) != nil {
		return nil
	}
	delete(h.history.sequenced, f.ID())
	h.history.alone = false
	l.feeds[f] = &follower{feed: f, id: f.ID(), listens: mode != 0, since: missedNothing}
	h.followers = append(h.followers, f)
	h.refreshAudienceLocked()
	// Wait for a member to report its subscriptions, or the first counts would be too low.
	if mode != joinListening || isForeign(f) {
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
			h.handlePublish(l, f, m)
		}
		return err
	case codeReport:
		return h.handleReport(l, f, body)
	case codeResume:
		return h.handleResume(l, f, body)
	case codeLost:
		return h.handleLost(l, body)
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

// handlePublish sequences a follower's message, once the queues have capacity for it. If this node has
// stepped down or dropped the follower, the message is ignored; codeEnd makes the follower resend it.
func (h *Hub) handlePublish(l *leaderState, from Feed, m api.Message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ms := []api.Message{m}
	ended := func() bool { return h.lead != l || l.feeds[from] == nil }
	mayProceed := func() bool { return ended() || h.hasCapacityLocked(ms, from) }
	waited := mayProceed()
	// Limit the wait, because it also delays the follower's messages on other channels, and its subscription reports.
	if !waited {
		ctx, cancel := context.WithTimeout(context.Background(), maxGrace)
		defer cancel()
		waited = h.awaitLocked(ctx, mayProceed)
	}
	switch {
	case ended():
	case h.readyLocked():
		h.sequenceLocked(ms, from, waited)
	default:
		p := copyMessage(m)
		p.from = from
		h.forwardLocked(p)
	}
}
