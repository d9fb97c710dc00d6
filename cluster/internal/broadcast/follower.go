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
	reporter   *reporter      // nil if the leader runs an older binary, which counts no receivers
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
	for i := p.next; i < len(p.ms) && !u.broken; i++ {
		u.h.body = appendMessage(u.h.body[:0], &p.ms[i])
		code := codePublish
		if p.ms[i].CountRemote && u.reporter != nil {
			code = codePublishCounted
		}
		if u.feed.Send(code, u.h.body) != nil { // the leader is gone or not reading
			u.broken = true
			u.feed.Close()
		} else if i == p.next {
			u.sent = append(u.sent, p)
		}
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
	listens := h.Listening()
	body := append(binary.LittleEndian.AppendUint64(nil, term), 0)
	if listens {
		body[8] = 1
	}
	if err := f.Send(codeJoin, body); err != nil {
		return err
	}
	code, welcome, err := f.Receive()
	if err != nil || code != codeWelcome {
		return ErrNotLeading
	}
	u := &uplink{h: h, feed: f, requested: listens, subscribed: listens}
	if len(welcome) > 0 && welcome[0] == 1 && h.Watch != nil {
		u.reporter = newReporter(f)
		defer u.reporter.stop()
		h.Watch(u.reporter)
		defer h.Watch(nil)
		u.reporter.start()
	}
	h.mu.Lock()
	h.uplink = u
	if h.Listening() { // a client may have subscribed during the join, and given up on Listen
		u.subscribe()
	}
	h.releaseLocked()
	h.notifyLocked()
	h.mu.Unlock()
	clean := u.receive()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.uplink = nil
	if clean { // messages that were not echoed were never sequenced
		u.unsent = append(u.sent, u.unsent...)
	} else {
		for _, p := range u.sent {
			p.finish(nil)
		}
	}
	u.unsent = slices.DeleteFunc(u.unsent, func(p *publication) bool { return p.abandoned })
	for _, p := range u.unsent {
		h.heldBytes += p.size
	}
	h.held = append(u.unsent, h.held...)
	return nil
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
// in which case no message was lost.
func (u *uplink) receive() (clean bool) {
	for {
		code, body, err := u.feed.Receive()
		switch {
		case err != nil || code == codeEnd:
			return err == nil
		case code == codeSubscribed:
			u.onSubscribed()
		case code == codeReported && u.reporter != nil:
			u.reporter.onAck()
		case !u.onMessage(code, body):
			return false
		}
	}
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
	u.h.mu.Lock()
	defer u.h.mu.Unlock()
	if !echo {
		u.h.Deliver([]api.Message{m})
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
	own.Receivers, own.Remote = ms[0].Receivers, m.Remote
	if p.next++; p.next == len(p.ms) {
		u.sent[0], u.sent = nil, u.sent[1:]
		p.finish(nil)
	}
	return true
}

// Listen blocks until this node is guaranteed to receive all future messages. If there is no
// leader, it gives up after joinTimeout. Call it after adding a subscriber.
func (h *Hub) Listen(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	h.mu.Lock()
	h.awaitLocked(ctx, h.subscribeLocked)
	h.mu.Unlock()
	h.audience.awaitClaims(ctx)
}

// subscribeLocked asks the leader for all messages if needed, and reports whether this node is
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

func (u *uplink) onSubscribed() {
	u.h.mu.Lock()
	defer u.h.mu.Unlock()
	u.subscribed = u.requested
	u.h.notifyLocked()
}

// maxUnwanted is how many consecutive messages a node without subscribers receives before it
// unsubscribes.
const maxUnwanted = 1000

func (u *uplink) unsubscribeIfIdle() {
	if u.unwanted++; u.h.Listening() {
		u.unwanted = 0
	} else if u.unwanted > maxUnwanted && u.subscribed {
		u.requested, u.subscribed, u.unwanted = false, false, 0
		_ = u.feed.Send(codeUnsubscribe, nil)
	}
}
