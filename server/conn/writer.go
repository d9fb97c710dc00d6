package conn

import (
	"io"
	"net"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/listener"
	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/settings"
)

// FlushSize is the amount of buffered replies that triggers a write within a pipeline.
const FlushSize = 64 * 1024

// A Writer passes the replies and push messages of one RESP client to its Queue, in the right order.
//
// The goroutine that serves the client writes the replies, and waits while the Queue is full. Push messages come from
// other goroutines, which never wait: a client whose messages do not fit is disconnected.
type Writer struct {
	// Replies buffers replies until the next Flush.
	Replies *resp.Writer
	Queue

	replySink   io.Writer // passes replies to the Queue
	replyPool   Recycler
	replyMemory Gauge

	// These are guarded by Queue.mu.
	pushed     int64 // total size of the messages ever queued
	muted      bool  // new messages are dropped
	holding    bool  // messages wait for the next Flush
	flushing   bool  // Flush is about to release the held messages
	paused     bool  // see PausePushes
	inPipeline bool  // see BeginPipeline
}

// NewWriter returns a Writer for nc. If nc is nil, replies stay in Replies and messages are
// dropped. pw may be nil.
func NewWriter(nc net.Conn, pw *PushWriter, st *stats.Stats, limits func() *settings.OutputLimits) *Writer {
	w := &Writer{Replies: resp.NewWriter(2, nil), Queue: Queue{nc: nc, stats: st, limits: limits}}
	if nc != nil {
		w.replySink = &w.Queue
	}
	if w.try = newTryWriter(nc); plaintextSocket(nc) != nil { // crypto/tls may block even in TryWrite
		w.pushWriter = pw
	}
	return w
}

// SendRepliesTo makes replies and downloads pass through sink, which must write them to w.Queue if w has a connection.
// Push messages bypass sink, because they come from other goroutines. Call SendRepliesTo before w is shared.
func (w *Writer) SendRepliesTo(sink io.Writer) { w.replySink = sink }

// SetClient gives the Queue the client's login state and idle timeout, and the connection's Reader. The Queue uses the
// Reader to buffer input while it waits for the client to read. Call SetClient before w is shared.
func (w *Writer) SetClient(c Client, in *Reader) { w.client, w.in = c, in }

// SetBudget charges the buffers to b. Call it before any other method.
func (w *Writer) SetBudget(b *BufferMemory) { w.replyMemory.Budget, w.memory.Budget = b, b }

// OnResize sets a function that is called after Memory or Pending may have changed. It must not block or use w. Call
// OnResize before w is shared.
func (w *Writer) OnResize(f func()) { w.replyMemory.OnSet, w.memory.OnSet = f, f }

// Flush sends or queues the buffered replies, and releases the messages held behind them.
func (w *Writer) Flush() error { return w.writeReplies(true) }

// FlushIfLarge calls Flush if at least FlushSize bytes of replies are buffered.
func (w *Writer) FlushIfLarge() error {
	if w.Replies.Mark() < FlushSize {
		return nil
	}
	return w.Flush()
}

// WriteReplies is like Flush but does not release held push messages, which may have to follow
// replies that are not written yet.
func (w *Writer) WriteReplies() error { return w.writeReplies(false) }

// Sends reports whether Flush passes the replies on. Otherwise they stay in Replies.
func (w *Writer) Sends() bool { return w.replySink != nil }

func (w *Writer) writeReplies(release bool) error {
	if !w.Sends() {
		return nil
	}
	if b := w.Replies.Bytes(); len(b) > 0 {
		w.mu.Lock()
		w.incoming, w.flushing = len(b), release // hold messages, since the sink may split b into several writes
		w.mu.Unlock()
		w.replyMemory.Set(cap(b) + listener.CopySize(len(b)))
		if _, err := w.replySink.Write(b); err != nil {
			w.mu.Lock()
			w.failLocked(err)
			w.mu.Unlock()
		}
	}
	w.mu.Lock()
	w.incoming, w.flushing, w.holding = 0, false, w.holding && !release
	w.releaseLocked()
	err := w.err
	w.mu.Unlock()
	w.replyPool.Return(w.Replies) // suppressed replies may have grown the buffer
	w.replyMemory.Set(cap(w.Replies.Bytes()))
	return err
}

// BeginReplies borrows a buffer for Replies, which the next Flush or WriteReplies returns. Calling it
// only saves allocations.
func (w *Writer) BeginReplies() { w.replyPool.Borrow(w.Replies) }

// Memory returns the capacity of the reply and message buffers. It is safe for concurrent use.
func (w *Writer) Memory() int { return w.replyMemory.Bytes() + w.memory.Bytes() }

// Finish drops all further messages, and waits until the socket has accepted the queued replies. Meanwhile it discards the
// input of r, because the client may not read before it has sent everything. The wait ends early if the connection fails
// or is closed, or if the idle timeout expires.
func (w *Writer) Finish(r *Reader) {
	w.mu.Lock()
	w.muted = true
	if !w.hasRepliesLocked() {
		w.mu.Unlock()
		return
	}
	stop := r.discardInput()
	for w.hasRepliesLocked() {
		w.awaitClientLocked(timeoutInterval)
	}
	w.mu.Unlock()
	stop()
}

// Close drops the queued and all future output. The caller must close the connection first.
func (w *Writer) Close() {
	w.mu.Lock()
	w.failLocked(net.ErrClosed)
	w.mu.Unlock()
	w.replyMemory.Set(0)
}
