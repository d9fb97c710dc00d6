package forward

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type message struct {
	code uint8
	body []byte
}

// pipe is one end of an in-memory feed.
type pipe struct {
	other  *pipe
	in     chan message
	closed chan struct{}
	close  func()
	left   atomic.Int64 // messages until the feed breaks
	deaf   bool         // this end does not notice when the other closes
	body   []byte       // body of the last message
}

func newPipe() (follower, leader *pipe) {
	end := func() *pipe {
		p := &pipe{in: make(chan message, 4096), closed: make(chan struct{})}
		p.close = sync.OnceFunc(func() { close(p.closed) })
		return p
	}
	follower, leader = end(), end()
	follower.other, leader.other = leader, follower
	return follower, leader
}

func (p *pipe) ID() string { return "follower" }

func (p *pipe) Close() { p.close() }

func (p *pipe) isClosed() bool {
	select {
	case <-p.closed:
		return true
	default:
		return false
	}
}

func (p *pipe) Send(code uint8, body []byte) error {
	if p.left.Add(-1) == 0 {
		p.Close()
		return nil // lost in transit
	}
	if p.isClosed() {
		return io.ErrClosedPipe
	}
	select {
	case p.other.in <- message{code, bytes.Clone(body)}:
		return nil
	default:
		return io.ErrShortWrite
	}
}

// Receive overwrites the previous body, as a real feed may.
func (p *pipe) Receive() (uint8, []byte, error) {
	clear(p.body)
	gone := p.other.closed
	if p.deaf {
		gone = nil
	}
	select {
	case m := <-p.in:
		p.body = m.body
		return m.code, m.body, nil
	case <-p.closed:
	case <-gone:
	}
	return 0, nil, io.EOF
}

// expect returns the body of the next message.
func (p *pipe) expect(t testing.TB, code uint8) []byte {
	t.Helper()
	m := await(t, "a message", p.in)
	if m.code != code {
		t.Fatalf("got message %d, want %d", m.code, code)
	}
	return m.body
}

func await[T any](t testing.TB, what string, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(30 * time.Second):
		t.Fatalf("timed out waiting for %s", what)
	}
	return v
}
