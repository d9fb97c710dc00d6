package router

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// This file reserves the memory of a Client's replies.

// If the heap has no space for a reply, a batch waits up to heapTimeout. It waits only if other clients hold memory
// that they may free, or if the reply belongs to a write command.
const heapTimeout, heapPollInterval = 5 * time.Second, 100 * time.Millisecond

// replyMemory is what a Client's calls have reserved besides the inbox.
type replyMemory struct {
	exchange *conn.Turn // held while replies are outstanding
	requests conn.Copy  // like exchange, but only if the requests are large
	receive  *conn.Turn // held until a reply is passed on
	copies   int        // bytes for merging, parsing and sending the replies that Reply has returned
	sent     int        // the size of the encoded requests of the exchange
	received int        // the total size of the replies
	charged  bool       // the replies are large, and count among the client's buffers
	writes   bool       // the reply in progress belongs to a write command
	deadline time.Time  // see heapTimeout; zero until the first wait
}

// reserveBuffer implements inbox.reserve. The reply of a read must leave spare memory, for sending the replies that are
// already in the inbox and for the replies of later writes.
func (c *Client) reserveBuffer(n int) bool {
	if c.memory.writes {
		return c.reserve(n, 0)
	}
	return c.reserve(n, c.inbox.retired)
}

// reserve waits until the client may allocate n more bytes. It reports whether the node has memory for n+spare bytes,
// but charges the client only for n.
func (c *Client) reserve(n, spare int) bool {
	m, held := &c.memory, c.inbox.size()+c.memory.copies
	if held+n < conn.LargeBuffer {
		return true
	}
	if m.receive == nil {
		c.chargeReplies(0)
		m.receive = c.router.Buffers.AwaitReceive(c.killed, n)
	}
	fits := c.killed.Err() == nil
	if fits && held+n > workmem.Ordinary {
		c.chargeReplies(n)
		fits = c.fitsHeap(n + spare)
	}
	if !fits {
		n = 0
	}
	c.chargeReplies(n)
	return fits
}

func (c *Client) fitsHeap(n int) bool {
	for m := &c.memory; !c.router.Buffers.Fits(n); {
		if !m.writes && c.router.Buffers.Used() < 2*int64(c.inbox.size()+m.copies+n) {
			return false
		}
		if m.deadline.IsZero() {
			m.deadline = time.Now().Add(heapTimeout)
		}
		if time.Now().After(m.deadline) || !sleep.For(c.killed, heapPollInterval) {
			return false
		}
	}
	return true
}

// reserveCopy is like reserve, for a copy of a reply that is in use until Release. A copy of up to workmem.Ordinary
// bytes is never refused, because sending the copy frees the original.
func (c *Client) reserveCopy(n int) bool {
	if n < conn.LargeBuffer {
		return true
	}
	ok := c.reserve(n, 0) || n <= workmem.Ordinary
	if ok {
		c.memory.copies += n
	}
	return ok
}

// chargeReplies updates the buffer memory that is charged to the client. The charge covers the replies and encoded
// requests that the client holds, a full tunnel buffer for each busy stream, and n more bytes.
func (c *Client) chargeReplies(n int) {
	for _, s := range c.streams {
		if s.busy() {
			n += tunnel.MaxBuffer
		}
	}
	c.memory.charged = true
	c.charge(c.inbox.size() + c.memory.copies + c.memory.sent + n)
}

// Release frees the replies that Reply has returned. Call it after copying them to the output buffer, and before
// waiting for the client to read that output.
func (c *Client) Release() {
	m := &c.memory
	if m.copies = 0; c.unread == 0 {
		c.inbox.reset(maxSharedBuffer)
	}
	m.charged = m.charged || m.received >= conn.LargeBuffer
	c.pause()
}

// pause must be called before a wait. It updates the memory charged to the client, and ends the client's turn to
// receive replies (see conn.Turn), so that other clients can proceed.
func (c *Client) pause() {
	if c.memory.charged {
		c.chargeReplies(0)
	}
	c.memory.receive.End()
	c.memory.receive = nil
}

func (m *replyMemory) endExchange() {
	m.exchange.End()
	m.requests.End()
	m.exchange, m.sent = nil, 0
}

var replyNoMemory = []byte("-" + resp.ErrWorkingMemory + "\r\n")

// dropped returns the outcome of a call whose reply does not fit into memory. A read gets an OOM error. A write gets
// ErrReplyDropped, because OOM would tell the client that the write had no effect.
func (c *Call) dropped() ([]byte, error) {
	if c.writes {
		return nil, ErrReplyDropped
	}
	return replyNoMemory, nil
}

// ErrReplyDropped is the outcome of a write that has run, but whose reply does not fit into memory.
var ErrReplyDropped error = &api.UnavailableError{Err: api.ErrUnknownOutcome, Cause: "this node has no memory for its reply"}
