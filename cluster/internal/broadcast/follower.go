package broadcast

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
)

// uplink is a follower's feed from the leader. Hub.mu guards what is in it.
type uplink struct {
	h      *Hub
	feed   Feed
	asked  bool       // the leader was told that somebody listens here
	hears  bool       // and sends everything since
	vain   int        // messages in a row that came although nobody listens
	broken bool       // it takes nothing more
	sent   []*posting // what was sent to the leader and has not come back, in order
	unsent []*posting // what came after it was broken
}

// send sends messages to the leader.
func (u *uplink) send(p *posting) {
	for i := p.next; i < len(p.ms) && !u.broken; i++ {
		u.h.body = appendMessage(u.h.body[:0], &p.ms[i])
		if u.feed.Send(codePublish, u.h.body) != nil { // the leader is gone, or does not read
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

// ErrNotLeading says that a node did not take a follower: it does not lead, or not in its term.
var ErrNotLeading = errors.New("the node does not lead")

// Follow joins a leader in its term, and hands out all that comes until the feed ends. It
// closes the feed. The error says why this node did not join.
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
	if code, _, err := f.Receive(); err != nil || code != codeWelcome {
		return ErrNotLeading
	}
	u := &uplink{h: h, feed: f, asked: listens, hears: listens}
	h.mu.Lock()
	h.up = u
	h.releaseLocked()
	h.tellLocked()
	h.mu.Unlock()
	last := u.receive()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.up = nil
	if last { // what has not come back was not put into the order
		u.unsent = append(u.sent, u.unsent...)
	} else {
		for _, p := range u.sent {
			p.finish(nil)
		}
	}
	u.unsent = slices.DeleteFunc(u.unsent, func(p *posting) bool { return p.gone })
	for _, p := range u.unsent {
		h.size += p.size
	}
	h.held = append(u.unsent, h.held...)
	return nil
}

// receive hands out messages until the feed ends. last says whether the leader has ended it
// after its last message, so that none was lost.
func (u *uplink) receive() (last bool) {
	for {
		code, body, err := u.feed.Receive()
		if err == nil && code == codeHeard {
			u.heard()
			continue
		}
		if err != nil || code != codeMessage && code != codeYours {
			return err == nil && code == codeEnd
		}
		m, err := readMessage(body)
		if err != nil || !u.deliver(m, code == codeYours) {
			return false
		}
	}
}

// deliver hands a message to this node's clients. yours says that it is the first of those that
// were sent; it returns false if there is none.
func (u *uplink) deliver(m api.Message, yours bool) bool {
	u.h.mu.Lock()
	defer u.h.mu.Unlock()
	if !yours {
		u.h.Deliver([]api.Message{m})
		u.rest()
		return true
	}
	if len(u.sent) == 0 {
		return false
	}
	p := u.sent[0]
	m.Client = p.ms[p.next].Client
	ms := []api.Message{m}
	u.h.Deliver(ms)
	p.ms[p.next].Receivers = ms[0].Receivers
	if p.next++; p.next == len(p.ms) {
		u.sent[0], u.sent = nil, u.sent[1:]
		p.finish(nil)
	}
	return true
}

// Listen returns when this node gets all messages that are published from now on, or after a
// moment if there is no leader. Call it when somebody has begun to listen.
func (h *Hub) Listen(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.awaitLocked(ctx, h.hearsLocked)
}

// hearsLocked says whether this node gets all messages. If it does not, it asks for them.
func (h *Hub) hearsLocked() bool {
	if h.up != nil {
		h.up.listen()
		return h.up.hears
	}
	return h.lead != nil && h.lead.open
}

// listen tells the leader that somebody listens here.
func (u *uplink) listen() {
	if !u.asked {
		u.asked = u.feed.Send(codeListen, nil) == nil
	}
}

func (u *uplink) heard() {
	u.h.mu.Lock()
	defer u.h.mu.Unlock()
	u.hears = u.asked
	u.h.tellLocked()
}

// mostVain is how many messages may come in a row although nobody listens.
const mostVain = 1000

// rest tells the leader to send no more, if nobody has listened for a while.
func (u *uplink) rest() {
	if u.vain++; u.h.Listening() {
		u.vain = 0
	} else if u.vain > mostVain && u.hears {
		u.asked, u.hears, u.vain = false, false, 0
		_ = u.feed.Send(codeDeaf, nil)
	}
}
