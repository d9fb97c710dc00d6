package transport

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/secret"
)

// registration is the handler registered for a Kind.
type registration struct {
	intro  bool
	group  bool
	fn     Handler
	inline func(req []byte) []byte // if set, used instead of fn
}

// Handle registers the handler for k. If intro is true, non-members may call it through CallAddr.
// Such callers may belong to any cluster or none, so the handler must treat its Peer argument as
// untrusted input.
func (t *Transport) Handle(k Kind, intro bool, fn Handler) {
	t.handlers[k].Store(&registration{intro: intro, fn: fn})
}

// HandleInline registers a members-only handler that runs on the connection's read goroutine. fn
// must not block or retain req.
func (t *Transport) HandleInline(k Kind, fn func(req []byte) []byte) {
	t.handlers[k].Store(&registration{inline: fn})
}

// session is the server side of a call or introduction stream.
type session struct {
	t      *Transport
	link   *link
	out    *outbox
	ctx    context.Context // canceled when the connection closes
	bounds bounds
	wg     sync.WaitGroup // running handlers and the outbox

	mu      sync.Mutex                    // guards the fields below
	running map[uint64]context.CancelFunc // by call ID
	bytes   int                           // total size of the running requests
}

// bounds limits the resources that one connection can hold.
type bounds struct {
	frame    int // request size
	handlers int // concurrent handlers
	bytes    int // total size of running requests; a single request is always allowed
}

var (
	memberBounds = bounds{frame: MaxMessage, handlers: 4096, bytes: 64 << 20}
	introBounds  = bounds{frame: maxIntroRequest, handlers: 16, bytes: 16 * maxIntroRequest}
)

// serveCalls serves calls until the connection closes, then waits for the handlers.
func (t *Transport) serveCalls(l *link) {
	ctx, cancel := context.WithCancel(context.WithValue(t.ctx, proofKey{}, l))
	s := &session{t: t, link: l, out: newOutbox(l.Conn), ctx: ctx, bounds: memberBounds, running: map[uint64]context.CancelFunc{}}
	if l.stream == streamIntro {
		s.bounds = introBounds
	}
	s.wg.Go(func() { s.out.run(l, t.limits.stallTimeout, func() {}) })
	s.read()
	l.Close()
	s.out.close()
	cancel()
	s.wg.Wait()
}

// read handles frames until a disconnect or protocol error.
func (s *session) read() {
	r := newFrameReader(s.link)
	defer releaseFrameReader(r)
	head := make([]byte, headerSize)
	for {
		if s.link.stream == streamIntro {
			s.link.SetReadDeadline(time.Now().Add(s.t.limits.idle))
		}
		h, err := readHeader(r, head)
		if err != nil || int64(h.size) > int64(s.bounds.frame) {
			return
		}
		switch {
		case h.typ == frameRequest:
			err = s.request(h, r)
		case h.size != 0:
			return
		case h.typ == frameCancel:
			s.cancel(h.id)
		case h.typ == framePing:
			err = s.out.put(header{typ: framePong}, nil)
		default:
			return
		}
		if err != nil {
			return
		}
	}
}

// request starts a handler, or discards the body and responds with an error status.
func (s *session) request(h header, r *bufio.Reader) error {
	if !s.t.allows(s.link) {
		return ErrMembersOnly
	}
	reg := s.t.handlers[h.code].Load()
	status := uint8(statusOK)
	switch {
	case s.link.proof().Kind == secret.Token && Kind(h.code) != s.t.cfg.Auth.TokenKind:
		status = statusMembersOnly
	case s.link.stream == streamIntro && (reg == nil || !reg.intro), reg != nil && reg.group != (s.link.stream == streamGroup):
		status = statusMembersOnly
	case reg == nil:
		status = statusUnknownKind
	case !s.reserve(int(h.size)):
		status = statusBusy
	}
	if status != statusOK {
		if _, err := io.CopyN(io.Discard, r, int64(h.size)); err != nil {
			return err
		}
		return s.out.put(header{typ: frameResponse, code: status, id: h.id}, nil)
	}
	body, err := readBody(r, int(h.size), initialBodyAlloc)
	if err != nil {
		return err
	}
	if reg.inline != nil {
		s.release(int(h.size))
		return s.out.put(header{typ: frameResponse, code: statusOK, id: h.id}, reg.inline(body))
	}
	ctx, err := s.enter(h)
	if err != nil {
		return err
	}
	s.wg.Go(func() { s.handle(ctx, h.id, reg.fn, body) })
	return nil
}

func (s *session) handle(ctx context.Context, id uint64, fn Handler, body []byte) {
	resp, err := fn(ctx, s.link.peer, body)
	s.leave(id, len(body))
	if err == nil && len(resp) > MaxMessage {
		err = fmt.Errorf("answer of %d bytes: %w", len(resp), ErrTooLarge)
	}
	h := header{typ: frameResponse, code: statusOK, id: id}
	if err != nil {
		h.code, resp = statusError, []byte(err.Error())
	}
	if s.out.put(h, resp) != nil {
		s.link.Close() // do not leave the caller waiting for a dropped response
	}
}

// reserve accounts for a request of n bytes and reports whether it is within bounds.
func (s *session) reserve(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.running) >= s.bounds.handlers || s.bytes > 0 && s.bytes+n > s.bounds.bytes {
		return false
	}
	s.bytes += n
	return true
}

// release undoes reserve for an inline handler.
func (s *session) release(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bytes -= n
}

// enter creates the context for a request and registers its cancel function.
func (s *session) enter(h header) (context.Context, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, twice := s.running[h.id]; twice {
		return nil, fmt.Errorf("call %d is already running", h.id)
	}
	ctx, cancel := s.ctx, context.CancelFunc(nil)
	if h.timeout > 0 {
		ctx, cancel = context.WithTimeout(ctx, time.Duration(h.timeout)*time.Millisecond)
	} else {
		ctx, cancel = context.WithCancel(ctx)
	}
	s.running[h.id] = cancel
	return ctx, nil
}

func (s *session) leave(id uint64, n int) {
	s.mu.Lock()
	cancel := s.running[id]
	delete(s.running, id)
	s.bytes -= n
	s.mu.Unlock()
	cancel()
}

func (s *session) cancel(id uint64) {
	s.mu.Lock()
	cancel := s.running[id]
	s.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}
