package tunnel

import (
	"context"
	"errors"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"
)

// If a tunnel simply closed, the connections that were being opened at that moment would get no answer. So a tunnel
// ends in four steps:
//
//  1. The accepting end opens a stream as a notice.
//  2. The dialing end stops opening connections, and then opens a last stream.
//  3. The accepting end closes that stream once it has closed all connections.
//  4. The dialing end, which has then received everything, closes the tunnel.

// lastOrigin marks the stream of step 2.
var lastOrigin = Origin{ID: -1, Addr: "last"}

var errDraining = errors.New("the tunnel is about to end")

// accepted is the accepting end of a tunnel.
type accepted struct {
	session *yamux.Session
	drains  atomic.Bool  // the peer is another node, and not an older binary, which ignores the notice
	open    atomic.Int64 // connections that have not been closed
}

// Drain asks the other nodes to end their tunnels, and waits until they have or ctx is done. Meanwhile the caller must keep
// accepting connections, and must close each one.
func (ln *Listener) Drain(ctx context.Context) {
	ln.mu.Lock()
	tunnels := maps.Clone(ln.tunnels)
	ln.mu.Unlock()
	var wg sync.WaitGroup
	for t := range tunnels {
		if !t.drains.Load() {
			continue
		}
		go func() { _, _ = t.session.OpenStream() }() // it may block until the tunnel is closed
		wg.Go(func() {
			select {
			case <-t.session.CloseChan():
			case <-ctx.Done():
			}
		})
	}
	wg.Wait()
}

// finish runs step 3: it closes last once all other connections of the tunnel are closed.
func (t *accepted) finish(last *Conn) {
	for last.release(); t.open.Load() > 0 && !t.session.IsClosed(); {
		time.Sleep(time.Millisecond)
	}
	last.Close()
}

// awaitNotice waits for the notice of step 1, and then runs steps 2 and 4.
func (l *Link) awaitNotice() {
	defer l.Close()
	if _, err := l.session.AcceptStream(); err != nil {
		return
	}
	l.mu.Lock()
	l.draining = true
	l.mu.Unlock()
	if last, err := l.open(lastOrigin); err == nil {
		last.release()
		_, _ = io.Copy(io.Discard, last)
	}
}
