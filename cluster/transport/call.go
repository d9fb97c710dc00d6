package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Call sends a request to the member with this id and returns its handler's answer. All
// calls to a member share one connection. If an error matches ErrNotSent, the request
// certainly reached no handler. A *RemoteError comes from the handler. After any other
// error, nobody knows whether a handler ran.
func (t *Transport) Call(ctx context.Context, id string, k Kind, req []byte) ([]byte, error) {
	if len(req) > MaxMessage {
		return nil, notSent{ErrTooLarge}
	}
	const tries = 3
	for try := 1; ; try++ {
		c, err := t.callerTo(ctx, id)
		if err != nil {
			return nil, err
		}
		resp, err := c.call(ctx, k, req)
		if try < tries && errors.Is(err, errNeverQueued) {
			continue // the connection ended before it could be used
		}
		return resp, err
	}
}

// Question is a call for Ask. Timeout limits the dialling and the handler's work.
type Question struct {
	ID      string
	Kind    Kind
	Req     []byte
	Timeout time.Duration
}

// Ask is Call without waiting. It calls got once, from any goroutine, with what Call would
// have returned. got must not wait. If the peer hangs, got is called when the connection is
// closed, which may be after the timeout.
func (t *Transport) Ask(q Question, got func([]byte, error)) {
	if c := t.callerNow(q.ID); c != nil && len(q.Req) <= MaxMessage {
		h := header{typ: frameRequest, code: uint8(q.Kind), timeout: millis(q.Timeout)}
		if _, err := c.send(h, q.Req, func(r reply) { got(r.result()) }); err == nil {
			return
		}
	}
	call := func() {
		ctx, cancel := context.WithTimeout(t.ctx, q.Timeout)
		defer cancel()
		got(t.Call(ctx, q.ID, q.Kind, q.Req))
	}
	if !t.spawn(call) {
		got(nil, notSent{ErrClosed})
	}
}

// CallAddr calls the node at addr (host:port), whichever it is, over a new connection. The
// kind must be open to strangers. Errors are as for Call. The Peer is set once the handshake
// is done, even if the call fails.
func (t *Transport) CallAddr(ctx context.Context, addr string, k Kind, req []byte) (Peer, []byte, error) {
	if len(req) > maxStranger {
		return Peer{}, nil, notSent{ErrTooLarge}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	l, peer, err := t.meet(ctx, addr)
	if err != nil {
		return peer, nil, err
	}
	c, err := t.newCaller(l)
	if err != nil {
		return l.peer, nil, err
	}
	defer c.end()
	resp, err := c.call(ctx, k, req)
	return l.peer, resp, err
}

// Meet returns who answers at addr (host:port). An error may come with a Peer, too: one
// that refused the handshake and said who it is.
func (t *Transport) Meet(ctx context.Context, addr string) (Peer, error) {
	l, peer, err := t.meet(ctx, addr)
	if err == nil {
		l.Close()
	}
	return peer, err
}

func (t *Transport) meet(ctx context.Context, addr string) (l *link, peer Peer, err error) {
	if l, err = t.dial(ctx, addr, streamIntro, ""); err == nil {
		return l, l.peer, nil
	}
	var refused *HandshakeError
	if errors.As(err, &refused) {
		peer = refused.Peer
	}
	return nil, peer, err
}

// caller is the asking end of a call stream.
type caller struct {
	link  *link
	out   *outbox
	born  time.Time
	heard atomic.Int64 // nanoseconds from born to the last sign of life

	mu      sync.Mutex
	waiting map[uint64]func(reply) // guarded by mu; nil once the connection has ended
	last    uint64                 // guarded by mu; the last id given out
	since   time.Duration          // guarded by mu; when waiting last became non-empty, counted from born
}

type reply struct {
	status uint8
	body   []byte
	lost   bool
}

// errNeverQueued: the connection ended before the request was queued.
var errNeverQueued = fmt.Errorf("%w before the request was sent", ErrConnLost)

// newCaller starts the goroutines of a call stream. After an error the link is closed.
func (t *Transport) newCaller(l *link) (*caller, error) {
	c := &caller{link: l, out: newOutbox(l.Conn), born: time.Now(), waiting: map[uint64]func(reply){}}
	ok := t.spawn(c.read) && t.spawn(func() { c.out.run(l, t.limits.stuck, c.hear) }) && t.spawn(c.watch)
	if !ok {
		c.end()
		return nil, notSent{ErrClosed}
	}
	return c, nil
}

func (c *caller) call(ctx context.Context, k Kind, req []byte) ([]byte, error) {
	var timeout uint32
	if deadline, ok := ctx.Deadline(); ok {
		timeout = millis(time.Until(deadline))
	}
	if err := ctx.Err(); err != nil {
		return nil, notSent{err}
	}
	answer := make(chan reply, 1)
	id, err := c.send(header{typ: frameRequest, code: uint8(k), timeout: timeout}, req, func(r reply) { answer <- r })
	if err != nil {
		return nil, err
	}
	select {
	case r := <-answer:
		return r.result()
	case <-ctx.Done():
	}
	if !c.forget(id) { // the answer came just now
		return (<-answer).result()
	}
	c.out.put(header{typ: frameCancel, id: id}, nil)
	return nil, ctx.Err()
}

// send queues a request. got is called once, with the answer or with a lost reply. It must
// not wait. If send returns an error, got is not called.
func (c *caller) send(h header, req []byte, got func(reply)) (id uint64, err error) {
	if h.id = c.expect(got); h.id == 0 {
		return 0, notSent{errNeverQueued}
	}
	if err := c.out.put(h, req); err != nil {
		if !c.forget(h.id) { // the connection ended, and got was called
			return h.id, nil
		}
		if errors.Is(err, ErrConnLost) {
			err = errNeverQueued
		}
		return 0, notSent{err}
	}
	return h.id, nil
}

func (r reply) result() ([]byte, error) {
	switch {
	case r.lost:
		return nil, ErrConnLost
	case r.status == statusOK:
		return r.body, nil
	case r.status == statusUnknownKind:
		return nil, notSent{ErrUnknownKind}
	case r.status == statusMembersOnly:
		return nil, notSent{ErrMembersOnly}
	case r.status == statusBusy:
		return nil, notSent{ErrBusy}
	}
	return nil, &RemoteError{Text: string(r.body)}
}

// expect returns the id for a new call, whose answer goes to got. It returns 0 if the
// connection has ended.
func (c *caller) expect(got func(reply)) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting == nil {
		return 0
	}
	if len(c.waiting) == 0 {
		c.since = time.Since(c.born)
	}
	c.last++
	c.waiting[c.last] = got
	return c.last
}

// forget stops waiting for an answer. It returns false if the answer was delivered already.
func (c *caller) forget(id uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.waiting[id]
	delete(c.waiting, id)
	return ok
}

// ended reports whether the connection no longer takes calls.
func (c *caller) ended() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.waiting == nil || c.link.dead.Load()
}

// read delivers answers until the connection ends.
func (c *caller) read() {
	defer c.end()
	r := bufio.NewReaderSize(hearing{c}, 32<<10)
	head := make([]byte, headerSize)
	for {
		h, err := readHeader(r, head)
		if err != nil || h.size > MaxMessage || h.typ != frameResponse && h.typ != framePong {
			return
		}
		body, err := readBody(r, int(h.size), firstChunk)
		if err != nil {
			return
		}
		c.mu.Lock()
		got := c.waiting[h.id]
		delete(c.waiting, h.id)
		c.mu.Unlock()
		if got != nil {
			got(reply{status: h.code, body: body})
		}
	}
}

// hearing reads from the connection and notes when data arrives.
type hearing struct{ c *caller }

func (r hearing) Read(b []byte) (int, error) {
	n, err := r.c.link.Read(b)
	if n > 0 {
		r.c.hear()
	}
	return n, err
}

// hear notes a sign of life: data arrived, or a long write made progress. A ping would have
// to wait for that write.
func (c *caller) hear() { c.heard.Store(int64(time.Since(c.born))) }

// watch pings the other side if calls are waiting and nothing arrives. If there is still no
// sign of life, it ends the connection. A handler may be slow, but a ping must be answered.
func (c *caller) watch() {
	lim := c.link.t.limits
	for {
		select {
		case <-c.link.t.cfg.Ticker.Next(lim.ping):
		case <-c.out.done:
			return
		}
		c.mu.Lock()
		waiting, since := len(c.waiting) > 0, c.since
		c.mu.Unlock()
		silent := time.Since(c.born) - max(since, time.Duration(c.heard.Load()))
		switch {
		case !waiting || silent < lim.ping:
		case silent > lim.stuck:
			c.link.t.log.Warn("closing a stuck connection", "node", c.link.peer.ID, "address", c.link.dialled)
			c.end()
			return
		default:
			c.out.put(header{typ: framePing}, nil)
		}
	}
}

// end closes the connection and fails all waiting calls.
func (c *caller) end() {
	c.link.Close()
	c.out.close()
	c.mu.Lock()
	waiting := c.waiting
	c.waiting = nil
	c.mu.Unlock()
	for _, got := range waiting {
		got(reply{lost: true})
	}
}
