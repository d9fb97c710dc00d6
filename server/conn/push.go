package conn

import (
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/settings"
)

const (
	// maxPooledPushBytes is the capacity above which a message buffer is freed after use.
	maxPooledPushBytes = 16 << 10

	// AwaitPushes checks every slowPollInterval whether the client's socket has filled up. maxAwait
	// ends the wait if the kernel reports free space but accepts no data, as it may under memory pressure.
	slowPollInterval = time.Millisecond
	maxAwait         = time.Second
)

// Push queues one complete RESP message, or disconnects the client if its queue would exceed the
// limit. Push never blocks and is safe for concurrent use.
func (w *Writer) Push(message []byte) {
	if w.nc == nil {
		return
	}
	limit := &w.limits().PubSub
	w.mu.Lock()
	switch {
	case w.err != nil || w.muted:
	case w.exceedsLocked(limit, len(message)):
		w.muted = true
		w.background.Go(func() { _ = w.disconnect(reasonOverLimit) }) // logging may block
	default:
		if w.pushes == nil {
			w.pushes = w.pushPool.get()
		}
		w.pushes = resp.AppendInSteps(w.pushes, message)
		w.pushed += int64(len(message))
		w.pushesChangedLocked()
		w.scheduleLocked()
	}
	w.mu.Unlock()
}

// AwaitPushes returns once the messages queued so far are written to the socket. It does not wait for
// a client that is slow to read, or for messages that are held behind a command that is still running.
// It is safe for concurrent use.
func (w *Writer) AwaitPushes() {
	w.mu.Lock()
	target := w.pushed
	w.mu.Unlock()
	for start := time.Now(); time.Since(start) < maxAwait; {
		w.tryDeliver()
		progress := w.progressToward(target)
		if progress == nil || w.isSlow() {
			return
		}
		select {
		case <-progress:
		case <-time.After(slowPollInterval):
		}
	}
}

// tryDeliver writes the queued messages if it can do so at once, which is faster than waiting for the
// PushWriter.
func (w *Writer) tryDeliver() {
	w.mu.Lock()
	if w.socket == nil || !w.readyLocked() || !w.wmu.TryLock() {
		w.mu.Unlock()
		return
	}
	w.background.Add(1)
	w.mu.Unlock()
	w.deliverLocked()
}

// progressToward returns a channel that is closed when the queue changes, or nil if there is no
// reason to wait for the first target bytes of messages.
func (w *Writer) progressToward(target int64) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil || w.held && !w.flushing.Load() || w.pushed-int64(len(w.pushes)+w.sending) >= target {
		return nil
	}
	if w.progress == nil {
		w.progress = make(chan struct{})
	}
	return w.progress
}

// isSlow reports whether a new message would have to wait for the client to read earlier output.
func (w *Writer) isSlow() bool { return w.replyBytes.Load() > writeChunk || !isWritable(w.nc) }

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
	w.scheduleLocked()
}

// HoldPushes delays messages until the next Flush, so that the current reply precedes them.
func (w *Writer) HoldPushes() {
	w.mu.Lock()
	w.held = true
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
	w.held = w.held || w.inPipeline
	w.mu.Unlock()
}

// EndPipeline releases held messages. Call it after the pipeline's replies are flushed.
func (w *Writer) EndPipeline() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inPipeline, w.held = false, false
	w.scheduleLocked()
}

// MovePushes moves the queued messages into the reply buffer dst. Later messages are then held until
// the next Flush, so that they cannot overtake.
func (w *Writer) MovePushes(dst *resp.Writer) {
	w.mu.Lock()
	b := w.pushes
	w.pushes, w.held = nil, w.held || len(b) > 0
	w.pushesChangedLocked()
	w.mu.Unlock()
	dst.Raw(b)
}

// pushesChangedLocked updates the memory gauge and wakes the callers of AwaitPushes.
func (w *Writer) pushesChangedLocked() {
	w.pushMemory.Set(cap(w.pushes) + cap(w.spare) + w.sending)
	if w.progress != nil {
		close(w.progress)
		w.progress = nil
	}
}

// readyLocked reports whether there are messages that may be written now.
func (w *Writer) readyLocked() bool {
	return len(w.pushes) > 0 && !w.held && !w.paused && w.err == nil
}

func (w *Writer) isHeld() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.held
}

func (w *Writer) releasePushes() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.held = false
	w.flushing.Store(false)
	w.scheduleLocked()
	return w.err
}

// exceedsLocked reports whether queueing n more bytes would violate limit.
func (w *Writer) exceedsLocked(limit *settings.OutputLimit, n int) bool {
	queued := len(w.pushes) + w.sending
	if _, limited := limit.SoftTimeout(queued); !limited { // back below the soft limit
		w.softSince = time.Time{}
	}
	n += queued
	if limit.Reached(n) {
		return true
	}
	d, limited := limit.SoftTimeout(n)
	if limited && w.softSince.IsZero() {
		w.softSince = time.Now()
		return false
	}
	return limited && time.Since(w.softSince) > d
}

// scheduleLocked starts writing the queued messages unless a write is already scheduled.
func (w *Writer) scheduleLocked() {
	if w.writing || !w.readyLocked() {
		return
	}
	w.writing = true
	w.background.Add(1)
	if w.pushWriter != nil && w.socket == nil {
		if w.socket = newSocketWriter(w.nc); w.socket == nil {
			w.pushWriter = nil
		}
	}
	if w.pushWriter != nil {
		w.pushWriter.enqueue(w)
	} else {
		go w.drain()
	}
}

// deliver is called by the PushWriter to write the queued messages without blocking. If the write
// would block, it starts a goroutine to finish the work.
func (w *Writer) deliver() {
	if !w.wmu.TryLock() { // replies are being written
		go w.drain()
		return
	}
	w.deliverLocked()
}

// deliverLocked is deliver for a caller that holds wmu and a count of w.background. It releases both.
func (w *Writer) deliverLocked() {
	b := w.takePushes()
	if b == nil {
		w.wmu.Unlock()
		w.background.Done()
		return
	}
	n := w.socket.tryWrite(b)
	w.stats.BytesOut.Add(int64(n))
	if n < len(b) {
		go w.finishDelivery(b[n:])
		return
	}
	more := w.recycle(b)
	w.wmu.Unlock()
	if more {
		w.pushWriter.enqueue(w)
	} else {
		w.background.Done()
	}
}

// finishDelivery completes a partial write. deliverLocked hands it wmu still locked, so no other
// write can split the message.
func (w *Writer) finishDelivery(rest []byte) {
	if w.writeLocked(w.nc, rest, &w.limits().PubSub) != nil {
		w.nc.Close()
	}
	w.wmu.Unlock()
	w.drain()
}

// drain writes messages until the queue is empty.
func (w *Writer) drain() {
	defer w.background.Done()
	for more := true; more; {
		w.wmu.Lock() // before takePushes, so that later output cannot overtake these messages
		b := w.takePushes()
		if more = b != nil; more && w.writeLocked(w.nc, b, &w.limits().PubSub) != nil {
			w.nc.Close()
		}
		w.wmu.Unlock()
	}
}

// takePushes returns the messages to write now. If there are none, it clears w.writing and
// returns nil. The caller holds wmu.
func (w *Writer) takePushes() []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer w.pushesChangedLocked()
	w.sending = 0
	if !w.readyLocked() {
		w.writing = false
		return nil
	}
	b := w.pushes
	w.pushes, w.spare, w.sending = w.spare, nil, len(b)
	return b
}

// recycle keeps the written buffer b for reuse and reports whether more messages are ready.
func (w *Writer) recycle(b []byte) (more bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sending = 0
	if cap(b) <= maxPooledPushBytes {
		w.spare = w.pushPool.put(b)
	}
	w.pushesChangedLocked()
	w.writing = w.readyLocked()
	return w.writing
}
