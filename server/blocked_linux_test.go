package server

import (
	"strings"
	"testing"
)

// The server must detect a disconnect even with unread input pending, or the departed client would
// consume an element. Only Linux reports the hangup before all input is read.
func TestDisconnectWithUnreadInput(t *testing.T) {
	s := newTestServer(t)
	c, other := s.dial(), s.dial()
	other.roundTrip("PING\r\n", "+PONG\r\n")
	s.blocks(c, "BLPOP k 0\r\n")
	// Send little more than the server buffers. A FIN cannot pass data that the receive window holds back.
	echo := "ECHO " + strings.Repeat("x", 1000) + "\r\n"
	c.send(strings.Repeat(echo, 1<<20/len(echo)+1))
	until(t, "a full buffer", func() bool {
		one, ok := s.shared.Clients.Get(1)
		return ok && one.Buffers().Query >= 1<<20
	})
	c.send(echo) // stays in the socket
	c.conn.Close()
	until(t, "the end of the client", func() bool { return s.shared.Clients.Len() == 1 })
	other.roundTrip("RPUSH k a\r\nLLEN k\r\n", ":1\r\n:1\r\n")
}
