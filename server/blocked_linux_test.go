package server

import (
	"strings"
	"testing"
)

// TestClientThatHasLeftMuchInput: the server notices that a client has left although it does not
// read all that it has sent. Otherwise the client would take an element. Only Linux reports
// the end of a connection before everything was read.
func TestClientThatHasLeftMuchInput(t *testing.T) {
	s := newTestServer(t)
	c, other := s.dial(), s.dial()
	other.roundTrip("PING\r\n", "+PONG\r\n")
	s.blocks(c, "BLPOP k 0\r\n")
	c.send(strings.Repeat("ECHO "+strings.Repeat("x", 1000)+"\r\n", 1200))
	until(t, "a full buffer", func() bool {
		one, ok := s.shared.Clients.Get(1)
		return ok && one.Buffers().Query >= 1<<20
	})
	c.conn.Close()
	until(t, "the end of the client", func() bool { return s.shared.Clients.Len() == 1 })
	other.roundTrip("RPUSH k a\r\nLLEN k\r\n", ":1\r\n:1\r\n")
}
