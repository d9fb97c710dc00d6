package broadcast

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// lead is what a leader has. Hub.mu guards it.
type lead struct {
	term    uint64
	still   func() bool   // says whether this node still leads in that term
	open    bool          // the others had time to join: what is sent before is lost to them
	awaited []string      // those that have not joined yet
	feeds   map[Feed]bool // of the followers, and whether anybody listens there
}

// joinTime is how long a new leader waits for the others. They come within milliseconds, if they
// come at all.
const joinTime = 300 * time.Millisecond

// Lead has this node decide the order in a term, for as long as still says so. others are the
// nodes that are expected to join.
func (h *Hub) Lead(term uint64, still func() bool, others []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.restLocked()
	l := &lead{term: term, still: still, awaited: slices.Clone(others), feeds: make(map[Feed]bool)}
	h.lead = l
	h.tellLocked()
	if len(others) == 0 {
		h.openLocked(l)
		return
	}
	time.AfterFunc(joinTime, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.openLocked(l)
	})
}

// openLocked begins to take messages.
func (h *Hub) openLocked(l *lead) {
	if h.lead == l && !l.open {
		l.open = true
		h.releaseLocked()
		h.tellLocked()
	}
}

// Rest ends Lead. The followers learn that nothing comes any more.
func (h *Hub) Rest() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.restLocked()
}

// Leave is Rest for a node that stops. It waits a moment until the followers have closed their
// feeds, and so have all that was sent. What is still on its way would be lost with the process.
func (h *Hub) Leave() {
	ctx, cancel := context.WithTimeout(context.Background(), joinTime)
	defer cancel()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.restLocked()
	h.awaitLocked(ctx, func() bool { return h.fed == 0 })
}

func (h *Hub) restLocked() {
	if h.lead == nil {
		return
	}
	for f := range h.lead.feeds { // they close it
		_ = f.Send(codeEnd, nil)
	}
	h.lead = nil
	h.discardLocked(func(from Feed) bool { return from != nil })
	h.tellLocked()
}

// Drop ends the subscriptions of the followers for which gone returns true. They get codeEnd, as if
// this node no longer led. So a follower that resumes joins again, and sends again what its clients
// have published since. gone must not call the Hub.
func (h *Hub) Drop(gone func(id string) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lead == nil {
		return
	}
	for f := range h.lead.feeds {
		if !gone(f.ID()) {
			continue
		}
		delete(h.lead.feeds, f)
		h.discardLocked(func(from Feed) bool { return from == f })
		if f.Send(codeEnd, nil) != nil {
			f.Close()
		}
	}
}

// discardLocked removes the held messages of followers that got codeEnd and will send them again.
func (h *Hub) discardLocked(ended func(from Feed) bool) {
	h.held = slices.DeleteFunc(h.held, func(p *posting) bool {
		if !ended(p.from) {
			return false
		}
		h.size -= p.size
		return true
	})
}

// leadsLocked says whether this node decides the order now.
func (h *Hub) leadsLocked() bool { return h.lead != nil && h.lead.open && h.lead.still() }

// awaitLocked waits until done says so, and reports whether that was before ctx ended. It asks
// again when lead, up or fed changes, and releases mu in between.
func (h *Hub) awaitLocked(ctx context.Context, done func() bool) bool {
	for !done() {
		if ctx.Err() != nil {
			return false
		}
		if h.news == nil {
			h.news = make(chan struct{})
		}
		news := h.news
		h.mu.Unlock()
		select {
		case <-news:
		case <-ctx.Done():
		}
		h.mu.Lock()
	}
	return true
}

func (h *Hub) tellLocked() {
	if h.news != nil {
		close(h.news)
		h.news = nil
	}
}

// keptBody is the largest memory that is kept for encoding.
const keptBody = 64 << 10

// orderLocked puts messages into the order: it sends them to all nodes. from is the follower
// that they came from, or nil.
func (h *Hub) orderLocked(ms []api.Message, from Feed) {
	if len(h.lead.feeds) > 0 {
		for i := range ms {
			h.sendLocked(&ms[i], from)
		}
	}
	h.Deliver(ms)
}

func (h *Hub) sendLocked(m *api.Message, from Feed) {
	body := h.body[:0]
	for f, listens := range h.lead.feeds {
		code := codeMessage
		if f == from {
			code = codeYours
		} else if !listens {
			continue
		}
		if len(body) == 0 {
			body = appendMessage(body, m)
		}
		if err := f.Send(code, body); err != nil { // its process is gone, or it does not read
			h.Log.Warn("a node misses published messages until it joins again", "member", f.ID(), "error", err)
			delete(h.lead.feeds, f)
			f.Close()
		}
	}
	if h.body = body; cap(body) > keptBody {
		h.body = nil
	}
}

// Accept serves a feed that a follower has opened, until it ends.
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
			err = h.heed(l, f, code, body)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(l.feeds, f)
	h.fed--
	h.tellLocked()
}

// join has a follower get all messages from now on. It waits until this node leads in the
// follower's term, and returns nil if that does not happen.
func (h *Hub) join(f Feed, term uint64, listens bool) *lead {
	ctx, cancel := context.WithTimeout(context.Background(), joinTime)
	defer cancel()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.awaitLocked(ctx, func() bool { return h.lead != nil && h.lead.term >= term }) {
		return nil
	}
	l := h.lead
	if l.term != term || f.Send(codeWelcome, nil) != nil {
		return nil
	}
	l.feeds[f] = listens
	h.fed++
	if l.awaited = slices.DeleteFunc(l.awaited, func(id string) bool { return id == f.ID() }); len(l.awaited) == 0 {
		h.openLocked(l)
	}
	return l
}

// heed does what a follower says.
func (h *Hub) heed(l *lead, f Feed, code uint8, body []byte) error {
	switch code {
	case codePublish:
		m, err := readMessage(body)
		if err == nil {
			err = h.take(l, f, m)
		}
		return err
	case codeListen, codeDeaf:
		h.mu.Lock()
		defer h.mu.Unlock()
		if _, joined := l.feeds[f]; !joined {
			return nil
		}
		if l.feeds[f] = code == codeListen; code == codeListen {
			return f.Send(codeHeard, nil)
		}
		return nil
	}
	return errMalformed
}

// take puts a follower's message into the order. If this node no longer leads or has dropped the
// follower, codeEnd has the follower send it again. An error ends the feed: a follower that goes on
// waiting for this message would take its next one for it.
func (h *Hub) take(l *lead, from Feed, m api.Message) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch _, joined := l.feeds[from]; {
	case h.lead != l, !joined:
	case h.leadsLocked():
		h.orderLocked([]api.Message{m}, from)
	default:
		p := copied(m)
		p.from = from
		h.passLocked(p)
		return p.err
	}
	return nil
}
