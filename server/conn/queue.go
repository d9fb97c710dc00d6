package conn

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/settings"
)

// maxWaitingWrite limits the size of one blocking write, so that Write can tell a slow peer from a stalled one.
const maxWaitingWrite = 256 << 10

var errSlowClient = errors.New("client is reading too slowly")

// A tryWriter is a connection that can write without waiting.
type tryWriter interface {
	// TryWrite writes as much of b as the socket accepts, and reports whether all has been sent. If not, the connection
	// may still buffer some of the n bytes, so the caller must next call Write, even if n is len(b). That Write also
	// returns any error.
	TryWrite(b []byte) (n int, sent bool)
}

// A Queue holds the output of one connection that the peer has not accepted yet. All output passes through a Queue:
// replies, push messages, routed replies, feeds and HTTP responses. It enforces client-output-buffer-limit, and charges
// its memory to a BufferMemory before it allocates. It has no timeout of its own.
//
// Output goes straight to the socket while the client keeps up, so the Queue is usually empty and holds no memory.
// Otherwise a goroutine writes it in the background. limits.go decides how much may be queued.
//
// A Queue is safe for concurrent use, except that only one goroutine at a time may call Write.
type Queue struct {
	// OnSlowClient, if set, is called with a log message before a slow client is disconnected.
	OnSlowClient func(reason string)

	nc net.Conn
	// try is nil if Write waits for the peer instead of queueing. Waiting cannot deadlock with a peer that keeps
	// reading whether or not we read its input, such as a router or a replica.
	try        tryWriter
	client     Client      // may be nil
	in         *Reader     // the Reader of the same connection; may be nil
	pushWriter *PushWriter // nil if messages are written by a goroutine of their own
	stats      *stats.Stats
	limits     func() *settings.OutputLimits
	memory     Gauge // the capacity of all chunks; changed under mu

	mu         sync.Mutex    // guards the fields below
	ready      chunkList     // output to be written
	held       chunkList     // messages that must follow a reply
	replies    int           // bytes of replies in chunks, including the chunk that is being written
	messages   int           // the same for messages
	incoming   int           // bytes of the reply in progress that are neither sent nor in a chunk
	progressAt time.Time     // when the write that waits for the peer began; zero if there is none
	soft       *softLimits   // nil while the Queue is below the soft limits
	changed    chan struct{} // if not nil, closed when output has been written or the Queue has failed
	writing    bool          // a goroutine is writing to nc
	unflushed  bool          // nc may still buffer bytes of the last TryWrite
	scheduled  bool          // the PushWriter will call deliver
	closing    bool          // the client is about to be disconnected
	err        error         // the first failure; nothing is written after it
}

// Write sends b, or queues what the socket does not accept. It waits while the Queue is full.
func (q *Queue) Write(b []byte) (n int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.incoming = max(q.incoming, len(b))
	for q.checkLimitsLocked(0); n < len(b) && q.err == nil; q.checkLimitsLocked(0) {
		switch idle := !q.writing && q.ready.empty(); {
		case q.closing, q.try == nil && !idle:
			q.awaitLocked(pollInterval)
		case q.try == nil:
			n += q.sendWaitingLocked(b[n:min(len(b), n+maxWaitingWrite)])
		case idle:
			n += q.sendNowLocked(b[n:])
		default:
			n += q.enqueueLocked(b[n:])
		}
	}
	return n, q.err
}

// Pending returns the bytes of replies and messages that the client has not accepted yet.
func (q *Queue) Pending() (replies, messages int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.replies + q.incoming, q.messages
}

// Unread returns the bytes of queued replies if the client has stopped reading, and otherwise 0.
func (q *Queue) Unread() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.stalledLocked() < paceTimeout {
		return 0
	}
	return q.replies
}

// Err returns the first write failure.
func (q *Queue) Err() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.err
}

// hasRepliesLocked reports whether queued replies are on their way to the client.
func (q *Queue) hasRepliesLocked() bool { return q.err == nil && (q.replies > 0 || q.unflushed) }

// sendWaitingLocked writes b without copying it, waits until the peer has accepted it, and returns the number of bytes
// written. It releases mu meanwhile.
func (q *Queue) sendWaitingLocked(b []byte) int {
	q.writing, q.progressAt = true, time.Now()
	n := q.writeLocked(b)
	q.writing, q.progressAt, q.incoming = false, time.Time{}, q.incoming-n
	return n
}

// sendNowLocked is like sendWaitingLocked, but does not wait for the client.
func (q *Queue) sendNowLocked(b []byte) int {
	n, sent := q.tryWriteLocked(b)
	if q.incoming -= n; !sent {
		q.unflushed = true
		q.startDrainLocked(nil)
	}
	return n
}

// enqueueLocked queues as much of b as the Queue has capacity for, and returns that number of bytes. If the Queue is
// full, it waits briefly and returns 0.
func (q *Queue) enqueueLocked(b []byte) int {
	n := min(len(b), q.awaitCapacityLocked())
	q.ready.append(b[:n], false, &q.memory)
	q.replies, q.incoming = q.replies+n, q.incoming-n
	q.flushLocked()
	return n
}

// scheduleLocked arranges for another goroutine to write the ready messages, unless a write is already running or
// scheduled.
func (q *Queue) scheduleLocked() {
	switch {
	case q.writing || q.scheduled || q.ready.empty():
	case q.pushWriter != nil:
		q.scheduled = true
		q.pushWriter.enqueue(q)
	default:
		q.startDrainLocked(nil)
	}
}

// deliver is called by the PushWriter. It never waits for the client.
func (q *Queue) deliver() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.scheduled = false
	q.flushLocked()
}

// flushLocked writes the first chunk if the socket accepts it at once, and leaves the rest to another goroutine. It
// releases mu meanwhile.
func (q *Queue) flushLocked() {
	if q.writing || q.ready.empty() || q.try == nil {
		return
	}
	c := q.ready.pop()
	n, sent := q.tryWriteLocked(c.b)
	if c.consumed = n; !sent {
		q.startDrainLocked(c)
		return
	}
	q.finishLocked(c)
	q.scheduleLocked()
}

// startDrainLocked starts a goroutine that writes the chunk first, unless it is nil, and then all chunks in q.ready.
func (q *Queue) startDrainLocked(first *chunk) {
	q.writing = true
	q.noteProgressLocked()
	go q.drain(first)
}

func (q *Queue) drain(c *chunk) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.unflushed {
		q.writeLocked(nil)
		q.unflushed = false
	}
	if c == nil {
		c = q.ready.pop()
	}
	for ; c != nil; c = q.ready.pop() {
		q.writeLocked(c.rest())
		q.noteProgressLocked()
		q.finishLocked(c)
	}
	q.writing, q.progressAt = false, time.Time{}
	q.notifyLocked()
	if q.err != nil {
		go q.nc.Close() // so that the reader of an idle client notices; closing a TLS connection may block
	}
}

// tryWriteLocked calls TryWrite without holding mu. No other goroutine may be writing.
func (q *Queue) tryWriteLocked(b []byte) (n int, sent bool) {
	q.writing = true
	q.mu.Unlock()
	n, sent = q.try.TryWrite(b)
	q.stats.BytesOut.Add(int64(n))
	q.mu.Lock()
	q.writing = false
	return n, sent
}

// writeLocked calls the connection's Write without holding mu, and records any failure. The caller has set writing.
func (q *Queue) writeLocked(b []byte) int {
	q.mu.Unlock()
	n, err := q.nc.Write(b)
	q.stats.BytesOut.Add(int64(n))
	q.mu.Lock()
	if err != nil {
		q.failLocked(err)
	}
	return n
}

// finishLocked frees a chunk that has been written or is dropped.
func (q *Queue) finishLocked(c *chunk) {
	q.replies, q.messages = q.replies-(len(c.b)-c.messages), q.messages-c.messages
	c.free(&q.memory)
	q.checkLimitsLocked(0)
	q.notifyLocked()
}

// dropLocked frees the chunks of l.
func (q *Queue) dropLocked(l *chunkList) {
	for c := l.pop(); c != nil; c = l.pop() {
		q.finishLocked(c)
	}
}

// failLocked records the first failure and drops the queued output.
func (q *Queue) failLocked(err error) {
	if q.err == nil {
		q.err = err
		q.dropLocked(&q.ready)
		q.dropLocked(&q.held)
		q.notifyLocked()
	}
}

func (q *Queue) noteProgressLocked() {
	if q.progressAt = time.Now(); q.client != nil {
		q.client.Touch()
	}
}

// awaitLocked releases mu until the Queue changes or the timeout expires.
func (q *Queue) awaitLocked(timeout time.Duration) {
	if q.changed == nil {
		q.changed = make(chan struct{})
	}
	changed := q.changed
	q.mu.Unlock()
	select {
	case <-changed:
	case <-time.After(timeout):
	}
	q.mu.Lock()
}

func (q *Queue) notifyLocked() {
	if q.changed != nil {
		close(q.changed)
		q.changed = nil
	}
}
