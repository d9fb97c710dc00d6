package conn

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/listener"
	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/settings"
)

const (
	// FlushSize is the amount of buffered replies that triggers a write within a pipeline.
	FlushSize = 64 * 1024

	// A client that does not accept writeChunk bytes within writeTimeout is disconnected.
	writeChunk   = 256 * 1024
	writeTimeout = 60 * time.Second
)

var errSlowClient = errors.New("client is reading too slowly")

// Log messages for disconnecting a slow client. The first is Redis's text
// (networking.c:closeClientOnOutputBufferLimitReached).
const (
	reasonOverLimit    = "Client scheduled to be closed ASAP for overcoming of output buffer limits."
	reasonStalled      = "Closing client that is not reading its replies"
	reasonSlowDownload = "Closing client whose download is below the minimum rate"
)

// A Writer sends replies and push messages to one client.
//
// The goroutine that serves the client writes the replies and blocks on a slow client, which
// applies backpressure to that client's input. Push messages come from other goroutines and never
// block: they are queued for the PushWriter, and a client whose queue exceeds the limit is
// disconnected.
type Writer struct {
	// Replies buffers replies until the next Flush.
	Replies *resp.Writer
	// OnSlowClient, if set, is called with a log message before a slow client is disconnected.
	OnSlowClient func(reason string)

	nc                      net.Conn  // nil if replies are only buffered
	replySink               io.Writer // writes replies to nc; used under wmu
	stats                   *stats.Stats
	limits                  func() *settings.OutputLimits
	disconnected            atomic.Bool
	flushing                atomic.Bool  // Flush is about to release the held messages
	replyBytes              atomic.Int64 // size of the reply write in progress
	replyPool               Recycler
	replyMemory, pushMemory Gauge

	wmu     sync.Mutex // serializes writes to nc
	renewAt time.Time  // guarded by wmu; when to extend the write deadline

	mu         sync.Mutex    // guards the fields below
	pushWriter *PushWriter   // nil if messages are written by a dedicated goroutine
	socket     *socketWriter // created for the first push message; used under wmu
	pushes     []byte        // queued messages
	spare      []byte        // recycled buffer for pushes
	pushPool   Recycler
	pushed     int64         // total size of the messages ever queued
	progress   chan struct{} // if not nil, closed when the queue changes; see AwaitPushes
	sending    int           // size of the message write in progress
	softSince  time.Time     // when messages exceeded the soft limit; zero if they are below it
	muted      bool          // new messages are dropped
	held       bool          // messages wait for the next Flush
	paused     bool          // see PausePushes
	inPipeline bool          // see BeginPipeline
	writing    bool          // the PushWriter or a goroutine is scheduled to write the queued messages
	err        error         // the first failure; nothing is written after it

	background sync.WaitGroup
}

// NewWriter returns a Writer for nc. If nc is nil, replies stay in Replies and messages are
// dropped. pw may be nil.
func NewWriter(nc net.Conn, pw *PushWriter, st *stats.Stats, limits func() *settings.OutputLimits) *Writer {
	return &Writer{Replies: resp.NewWriter(2, nil), nc: nc, replySink: nc, pushWriter: pw, stats: st, limits: limits}
}

// SendRepliesTo makes replies and downloads reach the connection through sink. Push messages are still written
// directly, because they come from other goroutines. Call it before w is shared.
func (w *Writer) SendRepliesTo(sink io.Writer) { w.replySink = sink }

// SetBudget charges the buffers to b. Call it before any other method.
func (w *Writer) SetBudget(b *BufferMemory) { w.replyMemory.Budget, w.pushMemory.Budget = b, b }

// OnResize sets a function that is called after Memory or Pending may have changed. It must not block or use w. Call
// OnResize before w is shared.
func (w *Writer) OnResize(f func()) { w.replyMemory.OnSet, w.pushMemory.OnSet = f, f }

// Flush writes the buffered replies and releases the messages held behind them. It blocks until
// the client accepts the replies.
func (w *Writer) Flush() error {
	if w.nc == nil || w.Replies.Mark() == 0 && !w.isHeld() {
		return w.WriteReplies()
	}
	w.flushing.Store(true)
	return errors.Join(w.WriteReplies(), w.releasePushes())
}

// FlushIfLarge calls Flush if at least FlushSize bytes of replies are buffered.
func (w *Writer) FlushIfLarge() error {
	if w.Replies.Mark() < FlushSize {
		return nil
	}
	return w.Flush()
}

// WriteReplies is like Flush but does not release held push messages, which may have to follow
// replies that are not written yet.
func (w *Writer) WriteReplies() error {
	b := w.Replies.Bytes()
	if w.nc == nil {
		return nil
	}
	if len(b) == 0 { // suppressed replies may have grown the buffer
		w.endReplies()
		return nil
	}
	w.replyBytes.Store(int64(len(b)))
	w.replyMemory.Set(cap(b) + listener.CopySize(len(b)))
	limit := &w.limits().Normal
	var err error
	if limit.Reached(len(b)) {
		err = w.disconnect(reasonOverLimit)
	} else {
		w.wmu.Lock()
		err = w.writeLocked(w.replySink, b, limit)
		w.wmu.Unlock()
	}
	w.replyBytes.Store(0)
	w.endReplies()
	return err
}

// BeginReplies borrows a buffer for Replies, which the next Flush or WriteReplies returns. Calling it
// only saves allocations.
func (w *Writer) BeginReplies() { w.replyPool.Borrow(w.Replies) }

func (w *Writer) endReplies() {
	w.replyPool.Return(w.Replies)
	w.replyMemory.Set(cap(w.Replies.Bytes()))
}

// Memory returns the capacity of the reply and message buffers. It is safe for concurrent use.
func (w *Writer) Memory() int { return w.replyMemory.Bytes() + w.pushMemory.Bytes() }

// Pending returns the bytes of replies and messages that the client has not accepted yet. It is
// safe for concurrent use.
func (w *Writer) Pending() (replies, messages int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return int(w.replyBytes.Load()), len(w.pushes) + w.sending
}

// Err returns the first write failure.
func (w *Writer) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Close drops queued and future messages and waits for background writes. The caller must close
// the connection first.
func (w *Writer) Close() {
	w.fail(net.ErrClosed)
	w.background.Wait()
	w.replyMemory.Set(0)
	w.pushMemory.Set(0)
}

// writeLocked writes complete replies or messages. It disconnects a client that stalls, or that
// stays above the soft limit for too long. The caller holds wmu.
func (w *Writer) writeLocked(dst io.Writer, b []byte, limit *settings.OutputLimit) error {
	if err := w.Err(); err != nil {
		return err
	}
	if d, limited := limit.SoftTimeout(len(b)); limited && d < writeTimeout {
		excess := len(b) - int(limit.Soft) + 1 // the remainder is below the soft limit
		w.renewAt = time.Time{}
		_ = w.nc.SetWriteDeadline(time.Now().Add(d))
		if err := w.send(dst, b[:excess], reasonOverLimit); err != nil {
			return err
		}
		b = b[excess:]
	}
	for len(b) > 0 { // in chunks, so that a slow client can receive a large reply
		if time.Until(w.renewAt) <= 0 { // setting a deadline costs as much as a command
			now := time.Now()
			_ = w.nc.SetWriteDeadline(now.Add(writeTimeout))
			w.renewAt = now.Add(writeTimeout / 4)
		}
		n := min(len(b), writeChunk)
		if err := w.send(dst, b[:n], reasonStalled); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// send writes b, and disconnects the client with timeoutReason if the deadline expires.
func (w *Writer) send(dst io.Writer, b []byte, timeoutReason string) error {
	n, err := dst.Write(b)
	w.stats.BytesOut.Add(int64(n))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return w.disconnect(timeoutReason)
	}
	if err != nil {
		w.fail(err)
	}
	return err
}

// disconnect closes a slow client's connection and reports it once. w.mu must not be held.
func (w *Writer) disconnect(reason string) error {
	if w.Err() != nil || !w.disconnected.CompareAndSwap(false, true) {
		return errSlowClient
	}
	if w.OnSlowClient != nil {
		w.OnSlowClient(reason) // before fail, so the callback still sees the queue size
	}
	w.stats.OutputDisconnects.Add(1)
	w.fail(errSlowClient)
	w.nc.Close()
	return errSlowClient
}

// fail records the first failure and drops the queued messages.
func (w *Writer) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.err, w.pushes = err, nil
		w.pushesChangedLocked()
	}
}
