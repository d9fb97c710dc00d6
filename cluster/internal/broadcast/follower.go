package broadcast

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/wire"
)

// uplink is a follower's feed to the leader. Its fields are guarded by Hub.mu.
type uplink struct {
	h          *Hub
	feed       Feed
	reporter   *reporter // nil if the leader runs an older binary, which counts no receivers
	watchdog   *watchdog
	filters    bool           // the leader sends only the messages that match the reports
	skipping   bool           // messages are ignored until the leader has checked what this node has missed
	unechoed   int            // size of the messages in sent
	echoed     uint64         // number of echoes received
	requested  bool           // the leader was asked to send all messages
	subscribed bool           // the leader has acknowledged that request
	unwanted   int            // consecutive messages received without a local subscriber
	draining   bool           // the leader has been replaced, so new messages wait for the next one
	broken     bool           // no further sends are possible
	sent       []*publication // sent to the leader but not yet echoed, in order
	unsent     []*publication // published after the feed broke
}

// send forwards p to the leader.
func (u *uplink) send(p *publication) {
	u.h.reportLossesLocked()
	u.watchdog.start()
	p.unechoed = 0
	for i := p.next; i < len(p.ms) && !u.broken; i++ {
		u.h.body = appendMessage(u.h.body[:0], &p.ms[i])
		code := codePublish
		if p.ms[i].CountRemote && u.reporter != nil && !u.h.foreign {
			code = codePublishCounted
		}
		if u.feed.Send(code, u.h.body) != nil { // the leader is gone
			u.broken = true
			u.feed.Close()
		} else if p.unechoed += len(u.h.body); i == p.next {
			u.sent = append(u.sent, p)
		}
	}
	if u.unechoed += p.unechoed; cap(u.h.body) > maxReusedBody {
		u.h.body = nil
	}
	if u.broken && !slices.Contains(u.sent, p) {
		u.unsent = append(u.unsent, p)
	}
}

// ErrNotLeading means the peer rejected a follower because it is not the leader of the follower's
// term.
var ErrNotLeading = errors.New("peer is not the leader")

// Follow joins the leader of term and delivers its messages until the feed closes. It closes the
// feed, and returns an error only if the join fails.
func (h *Hub) Follow(f Feed, term uint64) error {
	defer f.Close()
	mode := byte(joinIdle)
	if h.Listening() {
		mode = joinListening
	}
	if err := f.Send(codeJoin, append(binary.LittleEndian.AppendUint64(nil, term), mode)); err != nil {
		return err
	}
	code, body, err := f.Receive()
	if err != nil || code != codeWelcome {
		return ErrNotLeading
	}
	w := readWelcome(body)
	u := &uplink{h: h, feed: f, filters: w.filters && h.Watch != nil}
	u.requested = w.filters || mode == joinListening
	u.subscribed = u.requested
	u.watchdog = &watchdog{feed: f, timeout: max(h.Timeout, minSilence), waiting: u.awaitsLeader}
	if u.filters || w.reports && h.Watch != nil && !h.foreign {
		u.reporter = &reporter{feed: f, watchdog: u.watchdog, filters: u.filters, foreign: h.foreign, busy: true}
		defer u.reporter.stop()
		defer h.Watch(u.reporter)()
	}
	u.begin(term, w)
	u.end(u.receive())
	return nil
}

// begin makes u the Hub's uplink.
func (u *uplink) begin(term uint64, w welcome) {
	h := u.h
	h.mu.Lock()
	defer h.mu.Unlock()
	h.uplink = u
	if u.resumeLocked(term, w); u.reporter != nil {
		u.reporter.start()
	}
	if h.Listening() { // a client may have subscribed during the join, and given up on Listen
		u.subscribe()
	}
	h.releaseLocked()
}

// end undoes begin. clean is the result of receive.
func (u *uplink) end(clean bool) {
	h := u.h
	h.mu.Lock()
	defer h.mu.Unlock()
	h.uplink = nil
	if clean { // messages that were not echoed were never sequenced
		u.unsent = append(u.sent, u.unsent...)
	} else {
		h.losses.doubt(u.sent, u.echoed)
		for _, p := range u.sent {
			h.finishLocked(p)
		}
	}
	u.unsent = slices.DeleteFunc(u.unsent, func(p *publication) bool { return p.abandoned })
	for _, p := range u.unsent {
		h.heldBytes += p.size
	}
	h.held = append(u.unsent, h.held...)
	h.notifyLocked()
}

// awaitsLeader reports whether the leader owes this node an echo or an acknowledgment.
func (u *uplink) awaitsLeader() bool {
	u.h.mu.Lock()
	defer u.h.mu.Unlock()
	return u.h.uplink == u && (len(u.sent) > 0 || u.filters && u.reporter.awaitsAck())
}

// Drain makes Follow return for a feed whose leader has been replaced. It closes the feed unless the
// former leader ends it in time, after the messages that it had already sequenced. There is no grace period once
// ctx is done. Drain does not block.
func (h *Hub) Drain(ctx context.Context, f Feed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.uplink != nil && h.uplink.feed == f {
		h.uplink.draining = true
	}
	h.afterGrace(drainTimeout, func() bool {
		return ctx.Err() == nil && h.uplink != nil && h.uplink.feed == f && h.Alive(f.ID())
	}, f.Close)
}

// receive delivers messages until the feed closes. It reports whether the leader closed it cleanly,
// in which case the leader has echoed every message that it took from this node.
func (u *uplink) receive() (clean bool) {
	for {
		code, body, err := u.feed.Receive()
		if err != nil || !u.onFrame(code, body) {
			return false
		}
		if code&^numbered == codeEnd {
			return true
		}
	}
}

// onFrame handles a frame from the leader. It returns false if the leader broke the protocol.
func (u *uplink) onFrame(code uint8, body []byte) bool {
	h := u.h
	h.mu.Lock()
	defer h.mu.Unlock()
	number := h.position.number
	if code&numbered != 0 {
		end := len(body) - 8
		if end < 0 {
			return false
		}
		code, body, number, u.skipping = code&^numbered, body[:end], binary.LittleEndian.Uint64(body[end:]), false
	}
	ok := true
	switch {
	case code == codeEnd:
	case code == codeSubscribed:
		u.subscribed = u.requested
		h.notifyLocked()
	case code == codeReported && u.reporter != nil:
		u.reporter.onAck()
	case code == codeGap:
		ok = h.onGapLocked(body)
	case code == codeCheckpoint:
		r := wire.NewCursor(body)
		h.checkpoint, ok = readPosition(&r), r.Err() == nil
	default:
		ok = u.onMessage(code, body)
	}
	if ok {
		h.position.number = number
	}
	return ok
}

// onMessage decodes and delivers a message. It returns false if the leader broke the protocol.
func (u *uplink) onMessage(code uint8, body []byte) bool {
	r, remote := wire.NewCursor(body), 0
	if code == codeEchoCounted {
		remote = readCount(&r)
	} else {
		r.Require(code == codeMessage || code == codeEcho)
	}
	m, err := readMessage(r.Rest())
	m.Remote = remote
	return r.Err() == nil && err == nil && u.deliver(m, code != codeMessage)
}

// deliver passes m to local subscribers. If echo is true, m is the leader's echo of this node's
// oldest outstanding message, and deliver returns false if no message is outstanding.
func (u *uplink) deliver(m api.Message, echo bool) bool {
	if !echo {
		if !u.skipping {
			u.h.Deliver([]api.Message{m})
		}
		u.unsubscribeIfIdle()
		return true
	}
	if len(u.sent) == 0 {
		return false
	}
	p := u.sent[0]
	own := &p.ms[p.next]
	m.Client, m.OnDelivery = own.Client, own.OnDelivery
	ms := []api.Message{m}
	u.h.Deliver(ms)
	u.echoed++
	own.Receivers, own.Remote = ms[0].Receivers, m.Remote
	if p.next++; p.next == len(p.ms) {
		u.sent[0], u.sent = nil, u.sent[1:]
		wasFull := u.unechoed > maxUnechoed
		if u.unechoed -= p.unechoed; wasFull && u.unechoed <= maxUnechoed {
			u.h.notifyLocked()
		}
		u.h.finishLocked(p)
		u.h.reportLossesLocked()
	}
	return true
}

// Listen blocks until this node has joined a leader. If there is none, it gives up after joinTimeout.
// Call it after adding a subscriber. Once the watchers' Sync has returned too, the subscriber gets all
// future messages, or is reported to Options.Gap.
func (h *Hub) Listen(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	h.mu.Lock()
	h.awaitLocked(ctx, h.subscribeLocked)
	h.promised = true
	h.mu.Unlock()
	h.audience.awaitClaims(ctx)
}

// subscribeLocked asks an older leader for all messages if needed, and reports whether this node is
// receiving them.
func (h *Hub) subscribeLocked() bool {
	if h.uplink != nil {
		h.uplink.subscribe()
		return h.uplink.subscribed
	}
	return h.lead != nil && h.lead.open
}

// subscribe asks the leader to send all messages.
func (u *uplink) subscribe() {
	if !u.requested {
		u.requested = u.feed.Send(codeSubscribe, nil) == nil
	}
}

// maxUnwanted is how many consecutive messages a node without subscribers receives before it
// unsubscribes from an older leader.
const maxUnwanted = 1000

func (u *uplink) unsubscribeIfIdle() {
	if u.unwanted++; u.filters || u.h.Listening() {
		u.unwanted = 0
	} else if u.unwanted > maxUnwanted && u.subscribed {
		u.requested, u.subscribed, u.unwanted = false, false, 0
		_ = u.feed.Send(codeUnsubscribe, nil)
	}
}
