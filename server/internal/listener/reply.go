package listener

import (
	"io"
	"sync"

	"github.com/tidwall/redcon"
)

// A redcon.Writer copies what it sends, and keeps the buffer. So that a connection does not hold on to the memory of
// its largest reply, large replies go through a pooled redcon.Writer instead of the connection's own.
const (
	maxOwnWrite    = 8 << 10
	maxPooledWrite = 128 << 10
)

// CopySize returns the memory that a write of n bytes of replies borrows until the client has accepted them.
func CopySize(n int) int {
	if n <= maxOwnWrite {
		return 0
	}
	return min(n, maxPooledWrite)
}

// A replyWriter sends encoded replies through redcon's writer. It is not safe for concurrent use.
type replyWriter struct {
	socket io.Writer
	own    *redcon.Writer // nil while the client is parked
}

// Write passes all of b on before it returns.
func (w *replyWriter) Write(b []byte) (n int, err error) {
	if w.own != nil && len(b) <= maxOwnWrite {
		return send(w.own, b)
	}
	pooled := pooledWriters.Get().(*pooledWriter)
	pooled.Writer = w.socket
	for n < len(b) {
		sent, err := send(pooled.redcon, b[n:min(len(b), n+maxPooledWrite)])
		if n += sent; err != nil {
			return n, err // a redcon.Writer remembers its failure, so it cannot be reused
		}
	}
	pooled.Writer = nil
	pooledWriters.Put(pooled)
	return n, nil
}

func send(w *redcon.Writer, b []byte) (int, error) {
	w.WriteRaw(b)
	if err := w.Flush(); err != nil {
		return 0, err
	}
	return len(b), nil
}

// A pooledWriter is a redcon.Writer whose destination can change.
type pooledWriter struct {
	io.Writer // the destination
	redcon    *redcon.Writer
}

var pooledWriters = sync.Pool{New: func() any {
	w := new(pooledWriter)
	w.redcon = redcon.NewWriter(w)
	return w
}}
