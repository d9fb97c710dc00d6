package server

import (
	"io"
	"net"
	"strings"
	"testing"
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
