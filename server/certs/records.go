package certs

import (
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/resp/rawconn"
)

// maxRecord is the most plaintext in one TLS record.
const maxRecord = 16 << 10

// A recordConn is the socket underneath crypto/tls. crypto/tls cannot continue after a partial write, so while noWait
// is set, Write buffers the bytes that the socket does not accept and reports success. The next blocking Write sends
// the buffered bytes first.
type recordConn struct {
	*rawconn.Conn
	noWait atomic.Bool

	mu     sync.Mutex
	unsent []byte // guarded by mu
}

// Write implements net.Conn.
func (c *recordConn) Write(b []byte) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.noWait.Load() {
		if len(c.unsent) == 0 {
			n, _ = c.Conn.TryWrite(b)
		}
		c.unsent = append(c.unsent, b[n:]...)
		return len(b), nil
	}
	if len(c.unsent) > 0 {
		if _, err := c.Conn.Write(c.unsent); err != nil {
			return 0, err
		}
		c.unsent = nil
	}
	return c.Conn.Write(b)
}

func (c *recordConn) hasUnsent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.unsent) > 0
}
