package conn

import (
	"time"

	"github.com/raftkv/raftkv/resp"
)

const (
	// AwaitPushes checks every slowPollInterval whether the client's socket has filled up. maxAwait
	// ends the wait if the kernel reports free space but accepts no data, as it may under memory pressure.
	slowPollInterval = time.Millisecond
	maxAwait         = time.Second
	// maxAwaitedReplies is the size of unsent replies above which AwaitPushes considers the client slow, and stops
	// waiting.
	maxAwaitedReplies = 256 << 10
)

// Push queues one complete RESP message. It disconnects the client instead if the message would exceed the limit, or if
// the node has no memory for it. Push never blocks and is safe for concurrent use.
func (w *Writer) Push(message []byte) {
	if w.nc == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.muted {
		return
	}
	if w.checkLimitsLocked(len(message)); w.memory.Budget.mustRefuse(w.memory.Bytes() + len(message)) {
		w.disconnectLocked(reasonNoMemory)
	}
	if w.closing || w.err != nil {
		return
	}
	w.messages, w.pushed = w.messages+len(message), w.pushed+int64(len(message))
	if w.isHoldingLocked() || !w.held.empty() {
		w.held.append(message, true, &w.memory)
	} else {
		w.ready.append(message, true, &w.memory)
		w.scheduleLocked()
	}
	w.memory.Set(w.memory.Bytes()) // the size is unchanged, but this calls OnSet, because Pending has changed
}

// AwaitPushes returns once the messages queued so far are written to the socket. It does not wait for
// a client that is slow to read, or for messages that are held behind a command that is still running.
// It is safe for concurrent use.
func (w *Writer) AwaitPushes() {
	w.mu.Lock()
	defer w.mu.Unlock()
	target := w.pushed
	for start := time.Now(); time.Since(start) < maxAwait; w.awaitLocked(slowPollInterval) {
		if w.scheduled { // flushing here is faster than waiting for the PushWriter
			w.flushLocked()
		}
		awaited := target
		if w.holding && !w.flushing {
			awaited = min(target, w.pushed-w.heldBytesLocked())
		}
		if w.err != nil || w.pushed-int64(w.messages) >= awaited || w.replies+w.incoming > maxAwaitedReplies || !isWritable(w.nc) {
			return
		}
	}
}

func (w *Writer) heldBytesLocked() (n int64) {
	for c := w.held.head; c != nil; c = c.next {
		n += int64(len(c.b))
	}
	return n
}

// PausePushes delays messages until ResumePushes. Unlike HoldPushes it keeps AwaitPushes waiting, so
// the caller must do nothing in between that can block, other than write its replies.
func (w *Writer) PausePushes() {
	w.mu.Lock()
	w.paused = true
	w.mu.Unlock()
}

// ResumePushes undoes PausePushes.
func (w *Writer) ResumePushes() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paused = false
	w.releaseLocked()
}

// HoldPushes delays new messages until the next Flush, so that the current reply precedes them.
func (w *Writer) HoldPushes() {
	w.mu.Lock()
	w.holding = true
	w.mu.Unlock()
}

// BeginPipeline marks the start of a pipeline whose commands may push messages to this client.
func (w *Writer) BeginPipeline() {
	w.mu.Lock()
	w.inPipeline = true
	w.mu.Unlock()
}

// FollowReply is like HoldPushes but takes effect only between BeginPipeline and EndPipeline. It is
// safe for concurrent use.
func (w *Writer) FollowReply() {
	w.mu.Lock()
	w.holding = w.holding || w.inPipeline
	w.mu.Unlock()
}

// EndPipeline releases held messages. Call it after the pipeline's replies are flushed.
func (w *Writer) EndPipeline() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inPipeline, w.holding = false, false
	w.releaseLocked()
}

// MovePushes appends the held messages to dst, so that all messages so far precede the next reply in dst. If it moves
// any, later messages are held until the next Flush, so that they cannot overtake the moved ones.
func (w *Writer) MovePushes(dst *resp.Writer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := w.held.pop(); c != nil; c = w.held.pop() {
		w.holding = true
		dst.Raw(c.b)
		w.finishLocked(c)
	}
}

func (w *Writer) isHoldingLocked() bool { return w.holding || w.paused || w.incoming > 0 }

// releaseLocked schedules the held messages for writing, unless they must still wait for a reply.
func (w *Writer) releaseLocked() {
	if w.held.empty() || w.isHoldingLocked() {
		return
	}
	if w.ready.empty() {
		w.ready, w.held = w.held, chunkList{}
	}
	// Copy the chunks instead of linking them, so that a slow client's queue does not fill with half-empty chunks.
	for c := w.held.pop(); c != nil; c = w.held.pop() {
		w.ready.append(c.b, true, &w.memory)
		c.free(&w.memory)
	}
	w.scheduleLocked()
}
