package server

import (
	"context"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/httpapi"
	"github.com/raftkv/raftkv/server/session"
)

// overTCPAndTLS runs test with a new server and client for each transport. The client's socket buffers are small, so that
// a few megabytes are enough to fill them.
func overTCPAndTLS(t *testing.T, test func(t *testing.T, s *testServer, c *client)) {
	for _, transport := range []string{"TCP", "TLS"} {
		t.Run(transport, func(t *testing.T) {
			s := newTestServer(t)
			c := s.dial()
			socket := c.conn
			if transport == "TLS" {
				addr, config := listenTLS(t, s)
				c = dialTLS(t, addr, config)
				socket = c.conn.(interface{ NetConn() net.Conn }).NetConn()
			}
			_ = socket.(*net.TCPConn).SetReadBuffer(128 << 10)
			_ = socket.(*net.TCPConn).SetWriteBuffer(128 << 10)
			test(t, s, c)
		})
	}
}

const pacedCommands = 1500

var (
	pacedValue = bulk(strings.Repeat("v", 10_000))
	pacedSet   = "*3\r\n" + bulk("SET") + bulk("k") + pacedValue
)

func TestClientSendsEverythingFirst(t *testing.T) {
	overTCPAndTLS(t, func(t *testing.T, _ *testServer, c *client) {
		c.send(strings.Repeat(pacedSet+"GET k\r\n", pacedCommands))
		c.expect(strings.Repeat("+OK\r\n"+pacedValue, pacedCommands))
	})
}

// The replies do not fit into the node's memory, but the rest of the pipeline does.
func TestInputIsBufferedInsteadOfReplies(t *testing.T) {
	overTCPAndTLS(t, func(t *testing.T, s *testServer, c *client) {
		const gets = 4000
		key := bulk(strings.Repeat("k", 1500))
		s.BufferBudget().SetLimit(30 << 20)
		c.send("*3\r\n" + bulk("SET") + key + pacedValue + strings.Repeat("*2\r\n"+bulk("GET")+key, gets))
		c.expect("+OK\r\n" + strings.Repeat(pacedValue, gets))
	})
}

// Redis runs a command before it notices the end of the input.
func TestHalfCloseAfterABlockingCommandWithData(t *testing.T) {
	s := newTestServer(t)
	s.dial().roundTrip("RPUSH list x\r\n", ":1\r\n")
	c, release := s.dial(), s.holdLog()
	s.fake.queue <- nil // waits at the gate, so that the command is not served at once
	until(t, "an empty queue", func() bool { return len(s.fake.queue) == 0 })
	c.send("BLPOP list 0\r\n")
	if err := c.conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	until(t, "a proposal or the end of the client", func() bool { return len(s.fake.queue) > 0 || s.shared.Clients.Len() == 1 })
	release()
	c.expect("*2\r\n" + bulk("list") + bulk("x"))
}

func TestCommandsRunWithoutAReader(t *testing.T) {
	overTCPAndTLS(t, func(t *testing.T, s *testServer, c *client) {
		c.send(pacedSet + strings.Repeat("GET k\r\n", pacedCommands) + "RPUSH done x\r\n")
		s.dial().roundTrip("BLPOP done 0\r\n", "*2\r\n"+bulk("done")+bulk("x"))
		awaitParked(t)
		c.expect("+OK\r\n" + strings.Repeat(pacedValue, pacedCommands) + ":1\r\n")
	})
}

func TestQueuedRepliesPrecedeTheClose(t *testing.T) {
	gets, replies := pacedSet+strings.Repeat("GET k\r\n", pacedCommands), "+OK\r\n"+strings.Repeat(pacedValue, pacedCommands)
	t.Run("half-close", func(t *testing.T) {
		overTCPAndTLS(t, func(t *testing.T, _ *testServer, c *client) {
			c.send(gets)
			if err := c.conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
				t.Fatal(err)
			}
			c.expect(replies)
			c.expectEOF()
		})
	})
	t.Run("QUIT in the middle of a pipeline", func(t *testing.T) {
		overTCPAndTLS(t, func(t *testing.T, _ *testServer, c *client) {
			c.send(gets + "QUIT\r\n" + strings.Repeat(pacedSet, pacedCommands))
			c.expect(replies + "+OK\r\n")
			c.expectEOF()
		})
	})
}

// A client that has left its replies unread can still be found and killed.
func TestClosingClientCanBeKilled(t *testing.T) {
	overTCPAndTLS(t, func(t *testing.T, s *testServer, c *client) {
		id, other := c.clientID(), s.dial()
		c.send(pacedSet + strings.Repeat("GET k\r\n", pacedCommands) + "RPUSH done x\r\nQUIT\r\n")
		other.roundTrip("BLPOP done 0\r\n", "*2\r\n"+bulk("done")+bulk("x"))
		other.roundTrip("CLIENT KILL ID "+id+"\r\n", ":1\r\n")
		until(t, "an empty budget", func() bool { return s.shared.BufferBudget().Used() == 0 })
		if n, _ := io.Copy(io.Discard, c.conn); n >= pacedCommands*10_000 {
			t.Errorf("the killed client got all %d bytes", n)
		}
	})
}

func TestBlockedClientKeepsSending(t *testing.T) {
	overTCPAndTLS(t, func(t *testing.T, s *testServer, c *client) {
		c.send("BLPOP list 0\r\n" + strings.Repeat(pacedSet, pacedCommands))
		other := s.dial()
		other.roundTrip("EXISTS k\r\n", ":0\r\n")
		other.roundTrip("RPUSH list x\r\n", ":1\r\n")
		c.expect("*2\r\n" + bulk("list") + bulk("x") + strings.Repeat("+OK\r\n", pacedCommands))
	})
}

func TestClientKeepsSendingDuringACommit(t *testing.T) {
	overTCPAndTLS(t, func(t *testing.T, s *testServer, c *client) {
		const sets = 50
		release := s.holdLog()
		c.send("SET a 1\r\nSET b 2\r\n")
		until(t, "the commit", func() bool { return slices.ContainsFunc(s.shared.Sessions(), hasInput) })
		c.send(strings.Repeat(pacedSet, sets))
		until(t, "the next batch", func() bool { return s.bufferBytes() >= sets*len(pacedSet) })
		release()
		c.expect(strings.Repeat("+OK\r\n", 2+sets))
	})
}

func hasInput(s *session.Session) bool { return s.Buffers().Query > 0 }

// A client that never stops sending is never idle, but its unread replies count toward maxmemory-clients.
func TestBusySenderIsEvicted(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("CONFIG SET maxmemory-clients 4mb\r\n"+pacedSet, "+OK\r\n+OK\r\n")
	for sent := 0; s.shared.Stats.EvictedClients.Load() == 0; sent += 10 {
		if sent > 50_000 {
			t.Fatalf("the client has not been evicted after %d unread replies", sent)
		}
		_, _ = io.WriteString(c.conn, strings.Repeat("GET k\r\n", 10)) // it may be evicted already
		time.Sleep(time.Millisecond)
	}
}

func TestUnreadHTTPResponseCanBeShed(t *testing.T) {
	const size = 32 << 20
	s := newTestServer(t)
	s.dial().roundTrip("SETRANGE k "+strconv.Itoa(size-1)+" x\r\n", ":"+strconv.Itoa(size)+"\r\n")
	api := httpapi.New(httpapi.Options{
		Executor: s.NewLocal(), Denies: s.ProtectedModeRejects, Users: s.Server, Buffers: s.BufferBudget(), MaxConnections: 10,
		Logger: slog.New(slog.DiscardHandler),
	})
	ln := listen(t)
	go func() { _ = api.Serve(ln) }()
	t.Cleanup(func() { _ = api.Shutdown(context.Background()) })
	c := (&testServer{addr: ln.Addr().String(), t: t}).dial()
	c.send("GET /key/k HTTP/1.1\r\nHost: localhost\r\nAccept: application/octet-stream\r\n\r\n")
	until(t, "a queued response", func() bool { return s.BufferBudget().Used() > size/2 })
	s.ShedClients(0)
	until(t, "an empty budget", func() bool { return s.BufferBudget().Used() == 0 })
	if n, _ := io.Copy(io.Discard, c.conn); n >= size {
		t.Errorf("the client got all %d bytes", n)
	}
}

func TestReplTimeout(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	for seconds, want := range map[string]time.Duration{"600": 10 * time.Minute, "5": time.Minute} {
		c.roundTrip("CONFIG SET repl-timeout "+seconds+"\r\n", "+OK\r\n")
		if got := s.StreamTimeout(); got != want {
			t.Errorf("repl-timeout %s: got %v, want %v", seconds, got, want)
		}
	}
}
