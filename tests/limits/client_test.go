//go:build integration

package limits

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/attack"
)

// client is a plain connection that sends raw bytes.
type client struct {
	net.Conn
	t *testing.T
}

// dial opens a connection that is closed when the test ends.
func dial(t *testing.T, addr string) *client {
	t.Helper()
	conn, err := net.DialTimeout("tcp", addr, attack.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	// Avoid TIME_WAIT, which would tie up thousands of ports that other tests need.
	_ = conn.(*net.TCPConn).SetLinger(0)
	t.Cleanup(func() { conn.Close() })
	return &client{conn, t}
}

// try sends raw and checks the exact reply.
func (c *client) try(raw, want string) error {
	_ = c.SetDeadline(time.Now().Add(attack.Timeout))
	if _, err := io.WriteString(c, raw); err != nil {
		return err
	}
	got := make([]byte, len(want))
	if n, err := io.ReadFull(c, got); err != nil || string(got) != want {
		return fmt.Errorf("%.40q: got %.200q (%v), want %.200q", raw, got[:n], err, want)
	}
	return nil
}

// roundTrip is like try but fails the test on error.
func (c *client) roundTrip(raw, want string) {
	c.t.Helper()
	if err := c.try(raw, want); err != nil {
		c.t.Fatal(err)
	}
}

// rest reads until EOF.
func (c *client) rest() (string, error) {
	_ = c.SetReadDeadline(time.Now().Add(attack.Timeout))
	var got bytes.Buffer
	_, err := io.Copy(&got, io.LimitReader(c, 1<<20))
	if err != nil && !errors.Is(err, net.ErrClosed) && !isReset(err) {
		return got.String(), err
	}
	return got.String(), nil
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
