package server

import (
	"bytes"
	"net"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/certs"
)

// Functions as they appear in a stack trace.
const (
	redconLoop    = "github.com/tidwall/redcon.handle("
	redconFlush   = "github.com/tidwall/redcon.(*Writer).Flush("
	redconHandler = "/listener.handle("
)

func calledBy(function string) bool { return bytes.Contains(debug.Stack(), []byte(function)) }

// awaitParked waits until redcon serves no connection.
func awaitParked(t *testing.T) {
	t.Helper()
	awaitNotRunning(t, "all clients to be parked", redconLoop)
}

// awaitNotRunning waits until no goroutine's stack trace contains function.
func awaitNotRunning(t *testing.T, what, function string) {
	t.Helper()
	stacks := make([]byte, 4<<20)
	until(t, what, func() bool {
		time.Sleep(10 * time.Millisecond) // Stack stops the world
		return !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte(function))
	})
}

// pathObserver records the commands that reach the log from redcon's handler, and the bytes that reach a socket from
// redcon's writer.
type pathObserver struct {
	*fake
	mu               sync.Mutex
	handled, written string
}

func (o *pathObserver) Submit(ps []api.Proposal) {
	if calledBy(redconLoop) && calledBy(redconHandler) {
		o.mu.Lock()
		for _, p := range ps {
			for _, c := range p.Commands {
				o.handled += string(c.Args[0]) + " "
			}
		}
		o.mu.Unlock()
	}
	o.fake.Submit(ps)
}

func (o *pathObserver) observeWrite(b []byte) {
	if calledBy(redconFlush) {
		o.mu.Lock()
		o.written += string(b)
		o.mu.Unlock()
	}
}

func (o *pathObserver) take() (handled, written string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	handled, written, o.handled, o.written = o.handled, o.written, "", ""
	return handled, written
}

// observedListener keeps each connection's type embedded, so that the server treats it as it would the original.
type observedListener struct {
	net.Listener
	observer *pathObserver
}

type observedTCP struct {
	*net.TCPConn
	observer *pathObserver
}

type observedTLS struct {
	*certs.Conn
	observer *pathObserver
}

func (ln observedListener) Accept() (net.Conn, error) {
	nc, err := ln.Listener.Accept()
	switch c := nc.(type) {
	case *net.TCPConn:
		return observedTCP{c, ln.observer}, nil
	case *certs.Conn:
		return observedTLS{c, ln.observer}, nil
	}
	return nc, err
}

func (c observedTCP) TCP() *net.TCPConn { return c.TCPConn }

func (c observedTCP) Write(b []byte) (int, error) {
	c.observer.observeWrite(b)
	return c.TCPConn.Write(b)
}

func (c observedTLS) Write(b []byte) (int, error) {
	c.observer.observeWrite(b)
	return c.Conn.Write(b)
}

// TryWrite waits, so that no reply is left to the output queue's goroutine.
func (c observedTCP) TryWrite(b []byte) (int, bool) { return writeAll(c, b) }

func (c observedTLS) TryWrite(b []byte) (int, bool) { return writeAll(c, b) }

func writeAll(nc net.Conn, b []byte) (n int, sent bool) {
	n, err := nc.Write(b)
	return n, err == nil
}

// Whatever state a socket client is in, its commands arrive through redcon's handler, and its replies leave through
// redcon's writer.
func TestEveryCommandPassesThroughRedcon(t *testing.T) {
	s := newTestServer(t)
	o := &pathObserver{fake: s.fake}
	s.setReplicator(o)
	observe := func(ln net.Listener) net.Listener { return observedListener{ln, o} }
	plain := listen(t)
	go s.Serve(observe(plain))
	tlsAddr, config := listenTLS(t, s, observe)
	clients := map[string]*client{
		"plaintext": (&testServer{addr: plain.Addr().String(), t: t}).dial(),
		"TLS":       dialTLS(t, tlsAddr, config),
	}
	large := bulk(strings.Repeat("v", 1<<20))
	check := func(state string) {
		for name, c := range clients {
			for _, tt := range []struct{ request, reply, handled string }{
				{"*3\r\n" + bulk("SET") + bulk("k") + bulk("v"), "+OK\r\n", "SET "},
				{"SET k inline\r\nDEL k\r\n", "+OK\r\n:1\r\n", "SET DEL "},
				{"*3\r\n" + bulk("SET") + bulk("k") + large, "+OK\r\n", "SET "},
				{"GETDEL k\r\n", large, "GETDEL "},
			} {
				o.take()
				c.send(tt.request)
				c.expect(tt.reply)
				if handled, written := o.take(); handled != tt.handled || written != tt.reply {
					t.Errorf("%s, %s: redcon handled %q and wrote %.20q; want %q and %.20q", name, state, handled, written, tt.handled, tt.reply)
				}
			}
		}
	}

	check("new")

	awaitParked(t)
	check("after idling")

	for _, c := range clients {
		s.blocks(c, "BLPOP queue 0\r\n")
	}
	awaitParked(t)
	s.dial().roundTrip("RPUSH queue x x\r\n", ":2\r\n")
	popped := "*2\r\n" + bulk("queue") + bulk("x")
	for _, c := range clients {
		c.expect(popped)
	}
	if _, written := o.take(); written != popped+popped {
		t.Errorf("redcon wrote %q to the blocked clients, want %q to each", written, popped)
	}
	check("after blocking")

	for _, c := range clients {
		c.send("HELLO 3\r\nSUBSCRIBE news\r\n")
		c.readUntil(bulk("news") + ":1\r\n")
	}
	check("subscribed")
	awaitParked(t)
	check("subscribed, after idling")
}

// The inputs that crash redcon's parser or make it spin get Redis's errors, also from a parked client.
func TestInputThatWouldCrashRedcon(t *testing.T) {
	s := newTestServer(t)
	tests := []struct{ request, reply string }{
		{"*1\r\n$9223372036854775807\r\nx\r\n", "-ERR Protocol error: invalid bulk length\r\n"},
		{"*1\r\n$-2\r\n", "-ERR Protocol error: invalid bulk length\r\n"},
		{"*4611686018427387904\r\n", "-ERR Protocol error: invalid multibulk length\r\n"},
		{"*0\r\nECHO\t\"\\x41\"\r\n*1\r\nx", bulk("A") + "-ERR Protocol error: expected '$', got 'x'\r\n"},
	}
	var parked []*client
	for _, tt := range tests {
		fresh, c := s.dial(), s.dial()
		fresh.send(tt.request)
		fresh.expect(tt.reply)
		c.roundTrip("PING\r\n", "+PONG\r\n")
		parked = append(parked, c)
	}
	awaitParked(t)
	for i, tt := range tests {
		parked[i].send(tt.request)
		parked[i].expect(tt.reply)
	}
	until(t, "the disconnects", func() bool { return s.shared.Clients.Len() == 0 })
}

// An expired read deadline would end a TLS handshake, so a client that is slow to start one is parked without a deadline.
func TestSlowHandshakeSurvivesParking(t *testing.T) {
	s := newTestServer(t)
	addr, config := listenTLS(t, s)
	slow, other := dialTLS(t, addr, config), s.dial()
	other.roundTrip("PING\r\n", "+PONG\r\n")
	awaitParked(t)
	slow.roundTrip("PING\r\n", "+PONG\r\n")
}

// A client may be parked in the middle of a command.
func TestCommandSpansParking(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.send("PING\r\n*2\r\n$4\r\nECHO\r\n$4\r\nab")
	c.expect("+PONG\r\n")
	awaitParked(t)
	c.roundTrip("cd\r\n", bulk("abcd"))
}
