package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/secret"
)

// Call sends a request to member id and returns the handler's response. All calls to a member share
// one connection.
//
// An error that matches ErrNotSent means no handler ran, and a *RemoteError comes from the handler.
// After any other error the outcome is unknown.
func (t *Transport) Call(ctx context.Context, id string, k Kind, req []byte) ([]byte, error) {
	return t.calls.call(ctx, id, k, req)
}

func (cp *callPool) call(ctx context.Context, id string, k Kind, req []byte) ([]byte, error) {
	if len(req) > MaxMessage {
		return nil, notSent{ErrTooLarge}
	}
	const tries = 3
	for try := 1; ; try++ {
		c, err := cp.callerTo(ctx, id)
		if err != nil {
			return nil, err
		}
		resp, err := c.call(ctx, k, req)
		if try < tries && errors.Is(err, errNeverQueued) {
			continue // the connection closed before the request was queued
		}
		return resp, err
	}
}

// Request holds the arguments of CallAsync. Timeout covers both dialing and the handler.
type Request struct {
	ID      string
	Kind    Kind
	Req     []byte
	Timeout time.Duration
}

// CallAsync is like Call but returns immediately. It passes the result to done exactly once, on an
// arbitrary goroutine; done must not block. If the peer hangs, done runs when the connection is
// closed, which may be after the timeout.
func (t *Transport) CallAsync(q Request, done func([]byte, error)) {
	if c := t.calls.openCaller(q.ID); c != nil && len(q.Req) <= MaxMessage {
		h := header{typ: frameRequest, code: uint8(q.Kind), timeout: millis(q.Timeout)}
		if _, err := c.send(h, q.Req, func(r reply) { done(r.result()) }); err == nil {
			return
		}
	}
	call := func() {
		ctx, cancel := context.WithTimeout(t.ctx, q.Timeout)
		defer cancel()
		done(t.Call(ctx, q.ID, q.Kind, q.Req))
	}
	if !t.spawn(call) {
		done(nil, notSent{ErrClosed})
	}
}

// CallFresh is like Call, but uses a connection of its own. So it finds out whether new connections work, and does not
// wait behind other calls. It follows the secret.DialOptions of ctx, as do CallAddr, CallGroup and Identify.
func (t *Transport) CallFresh(ctx context.Context, id string, k Kind, req []byte) ([]byte, error) {
	l, err := t.dialMember(ctx, dialRequest{stream: streamCall, receiver: id, options: secret.OptionsOf(ctx)})
	if err != nil {
		return nil, err
	}
	return callOnce(ctx, l, k, req)
}

// callOnce makes one call on a new connection, and closes it.
func callOnce(ctx context.Context, l *link, k Kind, req []byte) ([]byte, error) {
	c, err := newCaller(l)
	if err != nil {
		return nil, err
	}
	defer c.close()
	return c.call(ctx, k, req)
}

// Connected reports whether a call connection to member id is open.
func (t *Transport) Connected(id string) bool { return t.calls.openCaller(id) != nil }

// CallAddr calls whichever node listens at addr (host:port), over a new connection. The handler
// must accept non-members. Errors are as for Call. The returned Peer is valid if the handshake
// completed, even if the call failed.
func (t *Transport) CallAddr(ctx context.Context, addr string, k Kind, req []byte) (Peer, []byte, error) {
	if len(req) > maxIntroRequest {
		return Peer{}, nil, notSent{ErrTooLarge}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	l, peer, err := t.dialIntro(ctx, addr)
	if err != nil {
		return peer, nil, err
	}
	resp, err := callOnce(ctx, l, k, req)
	return l.peer, resp, err
}

// Identify returns the identity of the node at addr (host:port). If that node refuses the
// handshake, Identify may return both a Peer and an error.
func (t *Transport) Identify(ctx context.Context, addr string) (Peer, error) {
	l, peer, err := t.dialIntro(ctx, addr)
	if err == nil {
		l.Close()
	}
	return peer, err
}

func (t *Transport) dialIntro(ctx context.Context, addr string) (l *link, peer Peer, err error) {
	if l, err = t.dial(ctx, dialRequest{addr: addr, stream: streamIntro, options: secret.OptionsOf(ctx)}); err == nil {
		return l, l.peer, nil
	}
	if refused, ok := errors.AsType[*HandshakeError](err); ok {
		peer = refused.Peer
	}
	return nil, peer, err
}

// caller is the client side of a call stream.
type caller struct {
	link       *link
	out        *outbox
	created    time.Time
	lastActive atomic.Int64 // time of the last activity, in nanoseconds since created

	mu           sync.Mutex             // guards the fields below
	pending      map[uint64]func(reply) // callbacks by call ID; nil once closed
	lastID       uint64                 // last call ID issued
	pendingSince time.Duration          // when pending last became non-empty, relative to created
}

type reply struct {
	status uint8
	body   []byte
	err    error // why there is no response
}

// errNeverQueued means the connection closed before the request was queued, so a retry is safe.
var errNeverQueued = fmt.Errorf("%w before the request was sent", ErrConnLost)

// newCaller starts the goroutines of a call stream. It closes l on error.
func newCaller(l *link) (*caller, error) {
	c := &caller{link: l, out: newOutbox(l.Conn), created: time.Now(), pending: map[uint64]func(reply){}}
	write := func() { c.out.run(l, l.t.limits.stallTimeout, c.touch) }
	if !l.t.spawn(c.read) || !l.t.spawn(write) || !l.t.spawn(c.watch) {
		c.close()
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
	if c.unregister(id) == nil { // the response raced with the cancellation
		return (<-answer).result()
	}
	c.out.put(header{typ: frameCancel, id: id}, nil)
	return nil, ctx.Err()
}

// send queues a request. Unless send returns an error, done is called exactly once, when the
// response arrives or the connection is lost. done must not block.
func (c *caller) send(h header, req []byte, done func(reply)) (id uint64, err error) {
	if h.id = c.register(done); h.id == 0 {
		return 0, notSent{errNeverQueued}
	}
	if err := c.out.put(h, req); err != nil {
		if c.unregister(h.id) == nil { // close has already called done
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
	case r.err != nil:
		return nil, r.err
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

// register records the callback of a new call and returns the call ID, or 0 if c is closed.
func (c *caller) register(done func(reply)) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending == nil {
		return 0
	}
	if len(c.pending) == 0 {
		c.pendingSince = time.Since(c.created)
	}
	c.lastID++
	c.pending[c.lastID] = done
	return c.lastID
}

// unregister removes a call and returns its callback, or nil if the callback was already taken.
func (c *caller) unregister(id uint64) func(reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	done := c.pending[id]
	delete(c.pending, id)
	return done
}

func (c *caller) closed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pending == nil || c.link.dead.Load()
}

// read dispatches responses until the connection closes.
func (c *caller) read() {
	defer c.close()
	r := newFrameReader(activityReader{c})
	defer releaseFrameReader(r)
	head := make([]byte, headerSize)
	for {
		h, err := readHeader(r, head)
		if err != nil || h.size > MaxMessage || h.typ != frameResponse && h.typ != framePong {
			return
		}
		response, err := c.readResponse(r, h)
		if err != nil {
			return
		}
		if done := c.unregister(h.id); done != nil {
			done(response)
		}
	}
}

// readResponse reads the body that follows h, or skips it if the node lacks the memory.
func (c *caller) readResponse(r *bufio.Reader, h header) (reply, error) {
	size, first := int(h.size), initialBodyAlloc
	if fits := c.link.t.cfg.Fits; fits != nil && size > first {
		if first = size; !fits(size) {
			_, err := r.Discard(size)
			return reply{err: ErrNoMemory}, err
		}
	}
	body, err := readBody(r, size, first)
	return reply{status: h.code, body: body}, err
}

// activityReader reads from a caller's connection and records when data arrives.
type activityReader struct{ c *caller }

func (r activityReader) Read(b []byte) (int, error) {
	n, err := r.c.link.Read(b)
	if n > 0 {
		r.c.touch()
	}
	return n, err
}

// touch records that the peer is alive: data arrived, or a large write made progress. Write
// progress counts as activity because a ping would be queued behind the write.
func (c *caller) touch() { c.lastActive.Store(int64(time.Since(c.created))) }

// watch pings the peer when calls are pending and the connection is silent, and closes the
// connection if the silence lasts. A handler may be slow, but a ping must be answered.
func (c *caller) watch() {
	lim := c.link.t.limits
	for {
		select {
		case <-c.link.t.cfg.Ticker.Next(lim.ping):
		case <-c.out.done:
			return
		}
		c.mu.Lock()
		waiting, since := len(c.pending) > 0, c.pendingSince
		c.mu.Unlock()
		silent := time.Since(c.created) - max(since, time.Duration(c.lastActive.Load()))
		switch {
		case !waiting || silent < lim.ping:
		case silent > lim.stallTimeout:
			c.link.t.log.Warn("closing unresponsive peer connection", "node", c.link.peer.ID, "address", c.link.dialed)
			c.close()
			return
		default:
			c.out.put(header{typ: framePing}, nil)
		}
	}
}

// close closes the connection and fails all pending calls.
func (c *caller) close() {
	c.link.Close()
	c.out.close()
	c.mu.Lock()
	waiting := c.pending
	c.pending = nil
	c.mu.Unlock()
	for _, done := range waiting {
		done(reply{err: ErrConnLost})
	}
}
