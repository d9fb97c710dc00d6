package server

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/users"
)

// run runs a command without a connection and returns its reply in RESP2 form.
func run(l *session.Local, user string, args ...[]byte) (string, error) {
	reply, err := l.Do(context.Background(), user, args...)
	if err != nil {
		return "", err
	}
	return strings.ReplaceAll(string(reply.Append(nil)), "_\r\n", "$-1\r\n"), nil
}

// words splits a command line.
func words(line string) (args [][]byte) {
	for _, word := range strings.Fields(line) {
		args = append(args, []byte(word))
	}
	return args
}

// localDo runs a command without a connection.
func localDo(t *testing.T, s *testServer, words ...string) string {
	t.Helper()
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	reply, err := run(s.NewLocal(), users.Default, args...)
	if err != nil {
		t.Fatal(err)
	}
	return reply
}

// If accepting a connection fails, for example because there are no file descriptors, the
// server tries again.
func TestAcceptErrors(t *testing.T) {
	f := newFake(t)
	var log logBuffer
	s := New(Options{NodeID: "node1", Logger: slog.New(slog.NewTextHandler(&log, nil))}, f, f.machine)
	ln := &brokenListener{fail: 3, closed: make(chan struct{})}
	ended := make(chan error)
	go func() { ended <- s.Serve(ln) }()
	until(t, "the accepts", func() bool { return ln.tries() > 3 })
	if err := s.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	if err := <-ended; err != ErrClosed {
		t.Error(err)
	}
	if n := strings.Count(log.String(), "cannot accept"); n != 1 {
		t.Errorf("%d lines for 3 failures in a row: %s", n, log.String())
	}
	if err := s.Serve(ln); err != ErrClosed {
		t.Errorf("Serve after Shutdown: %v", err)
	}
}

// brokenListener fails a number of Accept calls, then blocks until closed.
type brokenListener struct {
	fail   int
	count  atomic.Int32
	closed chan struct{}
	once   sync.Once
}

func (l *brokenListener) Accept() (net.Conn, error) {
	if int(l.count.Add(1)) <= l.fail {
		return nil, syscall.EMFILE
	}
	<-l.closed
	return nil, net.ErrClosed
}

func (l *brokenListener) tries() int { return int(l.count.Load()) }

func (l *brokenListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l *brokenListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Commands that arrive during a blocking command run after it.
func TestBlockKeepsInput(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.send("PING\r\nWAIT 1 0\r\n")
	c.expect("+PONG\r\n")
	until(t, "a waiting client", func() bool { return s.shared.Clients.All()[0].Blocked() })
	c.send("ECHO " + strings.Repeat("x", 10000) + "\r\nPING\r\n")
	s.fake.set(func(f *fake) { f.holders = 1 })
	c.expect(":1\r\n$10000\r\n" + strings.Repeat("x", 10000) + "\r\n+PONG\r\n")
}

func TestShutdownEndsWaits(t *testing.T) {
	s := newTestServer(t)
	idle, waiting := s.dial(), s.dial()
	idle.roundTrip("PING\r\n", "+PONG\r\n")
	s.blocks(waiting, "WAIT 5 0\r\n")
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit(t))
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	waiting.expect(":0\r\n")
	waiting.expectEOF()
	idle.expectEOF()
}
