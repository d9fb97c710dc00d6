//go:build integration

package limits

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// client is a plain connection that sends raw bytes.
type client struct {
	*respclient.Conn
	t *testing.T
}

// dial opens a connection that is closed when the test ends.
func dial(t *testing.T, addr string) *client {
	t.Helper()
	conn := respclient.Open(t, addr, proc.Timeout)
	// Avoid TIME_WAIT, which would tie up thousands of ports that other tests need.
	_ = conn.Conn.(*net.TCPConn).SetLinger(0)
	return &client{conn, t}
}

// roundTrip is like RoundTrip but fails the test on error.
func (c *client) roundTrip(raw, want string) {
	c.t.Helper()
	proc.Must(c.t, c.RoundTrip(raw, want))
}

// rest reads until EOF.
func (c *client) rest() (string, error) {
	got, err := c.ReadAll()
	if errors.Is(err, net.ErrClosed) || isReset(err) {
		err = nil
	}
	return got, err
}

// isReset reports whether the peer closed the connection with unread input.
func isReset(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && !op.Timeout()
}

// flood writes block repeatedly until total bytes are sent or the peer stops reading for stall.
func (c *client) flood(block []byte, total int, stall time.Duration) (sent int) {
	for sent < total {
		_ = c.SetWriteDeadline(time.Now().Add(stall))
		n, err := c.Write(block[:min(len(block), total-sent)])
		sent += n
		if err != nil {
			return sent
		}
	}
	return sent
}
