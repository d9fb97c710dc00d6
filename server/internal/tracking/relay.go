package tracking

import "bytes"

// A Relay carries invalidations to a redirect target on another node, which passes them to
// PushRelayed. It must be safe for concurrent use.
type Relay interface {
	// Push queues a message without blocking. It may retain the message.
	Push(message []byte)
}

// pushHeader starts every message made by payload.push.
const pushHeader = ">2\r\n$10\r\ninvalidate\r\n"

// PushRelayed sends an invalidation from another node to its redirect target, in the form that the
// target expects.
func PushRelayed(to Conn, message []byte) {
	if to.PushProto() > 2 {
		to.Push(message)
		return
	}
	keys, ok := bytes.CutPrefix(message, []byte(pushHeader))
	if !ok || !to.Subscribed() {
		return
	}
	if bytes.HasPrefix(keys, []byte("_")) {
		to.Push((&payload{all: true}).publication())
		return
	}
	w := publicationHeader()
	w.Raw(keys)
	to.Push(w.Bytes())
}

// BreakRedirect records that the redirect target of the client with the given ID has disconnected
// from another node.
func (t *Table) BreakRedirect(id, target int64) {
	t.mu.Lock()
	defer t.unlock()
	if c := t.clients[id]; c != nil && c.mode.Redirect == target {
		t.breakRedirect(c)
	}
}

// breakRedirect notifies c that its redirect target is gone. The caller holds mu.
func (t *Table) breakRedirect(c *Client) {
	c.redirectBroken = true
	if c.conn.PushProto() > 2 {
		t.push(c.conn, redirectBroken(c.mode.Redirect))
	}
}
