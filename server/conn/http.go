package conn

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/server/observe/stats"
)

const (
	// stalledAfter is how long an HTTP client may accept nothing before it counts as stalled.
	stalledAfter = time.Minute
	// handlerTimeout is how long a stalled client may keep a handler waiting while the node has no memory for the rest of
	// the response.
	handlerTimeout = 3 * time.Minute
)

// httpStats receives the counts of the HTTP clients' Queues. Nothing reads it, because INFO reports only the traffic of
// RESP clients.
var httpStats stats.Stats

// An HTTPConn is the connection of an HTTP client, whose responses pass through a Queue. A handler therefore finishes,
// and frees what it holds, however slowly its client reads. client-output-buffer-limit does not apply.
//
// A handler that streams must set a write deadline first. Its writes then wait for the client.
type HTTPConn struct {
	net.Conn
	// OnStall, if set, is called when the client has stalled in the middle of a response, and again when it continues.
	OnStall func(stalled bool)

	// Handler is the memory that the running handler holds for its response.
	Handler Gauge

	open     context.Context // canceled by Close
	cancel   context.CancelFunc
	queue    Queue
	queueing atomic.Bool // Write returns before the client has accepted the bytes
}

// NewHTTPConn wraps nc. Its queue is charged to budget, which may be nil. The caller must call Close.
func NewHTTPConn(nc net.Conn, budget *BufferMemory) *HTTPConn {
	c := &HTTPConn{Conn: nc, queue: Queue{nc: nc, try: newTryWriter(nc), stats: &httpStats, limits: noLimits}}
	c.queue.client, c.queue.memory.Budget = httpClient{&c.queue}, budget
	c.open, c.cancel = context.WithCancel(context.Background())
	if c.Handler.Budget = budget; budget != nil {
		budget.http.Store(c, nil)
	}
	return c
}

type httpConnKey struct{}

// WithHTTPConn returns the context for the requests of c.
func WithHTTPConn(ctx context.Context, c *HTTPConn) context.Context {
	return context.WithValue(ctx, httpConnKey{}, c)
}

// HTTPConnOf returns the connection of a request's context, or nil.
func HTTPConnOf(ctx context.Context) *HTTPConn {
	c, _ := ctx.Value(httpConnKey{}).(*HTTPConn)
	return c
}

// Context returns a context that Close cancels. It is never canceled if c is nil.
func (c *HTTPConn) Context() context.Context {
	if c == nil {
		return context.Background()
	}
	return c.open
}

// BeginResponse is called before a handler runs.
func (c *HTTPConn) BeginResponse() { c.queueing.Store(true) }

// EndResponse is called after the handler, and reports whether output is still queued. If so, the caller must call Drain.
func (c *HTTPConn) EndResponse() (queued bool) {
	c.Handler.Set(0)
	c.queueing.Store(false)
	c.queue.mu.Lock()
	defer c.queue.mu.Unlock()
	return c.queue.hasRepliesLocked()
}

// Write implements net.Conn.
func (c *HTTPConn) Write(b []byte) (int, error) {
	n, err := c.queue.Write(b)
	if err == nil && !c.queueing.Load() {
		err = c.Drain()
	}
	return n, err
}

// SetWriteDeadline implements net.Conn.
func (c *HTTPConn) SetWriteDeadline(t time.Time) error {
	if !t.IsZero() {
		c.queueing.Store(false)
	}
	return c.Conn.SetWriteDeadline(t)
}

// Drain waits until the socket has accepted all output, or the connection has failed.
func (c *HTTPConn) Drain() error {
	q := &c.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	for reported := false; q.hasRepliesLocked() || reported; {
		if stalled := q.hasRepliesLocked() && q.stalledLocked() > stalledAfter; stalled != reported && c.OnStall != nil {
			reported = stalled
			q.mu.Unlock()
			c.OnStall(stalled)
			q.mu.Lock()
		} else {
			q.awaitLocked(timeoutInterval)
		}
	}
	return q.err
}

// Memory returns the size of the queue and of what the handler holds. It is safe for concurrent use.
func (c *HTTPConn) Memory() int { return c.queue.memory.Bytes() + c.Handler.Bytes() }

// CloseWrite half-closes the connection, if it supports that.
func (c *HTTPConn) CloseWrite() error {
	if nc, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return nc.CloseWrite()
	}
	return nil
}

// Close drops the queued output and closes the connection. It is safe for concurrent use.
func (c *HTTPConn) Close() error {
	c.cancel()
	if budget := c.queue.memory.Budget; budget != nil {
		budget.http.Delete(c)
	}
	return c.queue.abort(net.ErrClosed)
}

// httpClient is the Client of an HTTPConn's Queue.
type httpClient struct{ queue *Queue }

func (httpClient) Touch() {}

func (c httpClient) TimedOut() bool { return c.queue.stalledLocked() > handlerTimeout }

// Authenticated reports true, because the responses that need no login are small.
func (httpClient) Authenticated() bool { return true }

// HTTPConns returns the open connections that are charged to b.
func (b *BufferMemory) HTTPConns() (all []*HTTPConn) {
	for c := range b.http.Range {
		all = append(all, c.(*HTTPConn))
	}
	return all
}
