package conn

import (
	"os"
	"time"

	"github.com/raftkv/raftkv/server/settings"
)

// This file decides how much a Queue may hold, and when its client is disconnected.

const (
	// A client that keeps reading gets at most paceSize bytes queued. Its next commands wait until it has read more. A
	// client counts as reading until it has accepted nothing for paceTimeout.
	paceSize    = 1 << 20
	paceTimeout = 50 * time.Millisecond
	// A client that keeps sending but does not read is deadlocked while the node has no memory for its replies. After
	// starvedTimeout, the node frees memory by disconnecting a much larger client, if there is one. After
	// deadlockTimeout, it disconnects the deadlocked client.
	starvedTimeout  = 10 * time.Second
	deadlockTimeout = time.Minute
	// A producer that waits for free memory polls every pollInterval. Other waits check their timeouts every
	// timeoutInterval.
	pollInterval    = 100 * time.Millisecond
	timeoutInterval = time.Second
)

// Log messages for disconnecting a slow client. The first is Redis's text
// (networking.c:closeClientOnOutputBufferLimitReached).
const (
	reasonOverLimit    = "Client scheduled to be closed ASAP for overcoming of output buffer limits."
	reasonNoMemory     = "Closing client whose unread output takes memory that this node is short of"
	reasonNoLogin      = "Closing client that has not authenticated and is not reading its replies"
	reasonSlowDownload = "Closing client whose download is below the minimum rate"
)

// A Client is what a Queue needs to know about the client that it writes to. The Queue calls the methods with its lock
// held.
type Client interface {
	// Touch restarts the idle timeout. Any goroutine may call it.
	Touch()
	// TimedOut reports whether the Queue must stop waiting for the client.
	TimedOut() bool
	// Authenticated reports whether the client has logged in, or does not need to.
	Authenticated() bool
}

var unlimited settings.OutputLimits

func noLimits() *settings.OutputLimits { return &unlimited }

// softLimits records since when a Queue has exceeded each soft limit of client-output-buffer-limit. A time is zero
// while the Queue is below that limit.
type softLimits struct{ replies, messages time.Time }

// awaitCapacityLocked returns how many bytes of replies may be queued now. If the Queue is full, it waits briefly and
// returns 0.
//
// Redis runs a client's commands whether or not the client reads. So the Queue of a client that is not reading grows for
// as long as the node has memory to spare.
func (q *Queue) awaitCapacityLocked() int {
	pacing := paceTimeout - q.stalledLocked()
	switch authenticated := q.client == nil || q.client.Authenticated(); {
	case pacing > 0 && q.replies >= q.paceSize():
		q.awaitLocked(pacing)
	case authenticated && q.memory.Budget.canSpare(q.memory.Bytes()+maxChunk):
		q.noteGrowthLocked()
		return maxChunk
	case q.ready.empty(): // always allow some output, so that a client that reads makes progress
		return LargeBuffer
	case pacing > 0:
		q.awaitLocked(pacing)
	case authenticated && q.in != nil && hasUnreadBytes(q.nc):
		return q.unblockSenderLocked()
	case !authenticated && q.stalledLocked() > deadlockTimeout:
		q.disconnectLocked(reasonNoLogin)
	default: // not a deadlock: the client only has to read
		q.awaitClientLocked(pollInterval)
	}
	return 0
}

// unblockSenderLocked is the part of awaitCapacityLocked for a client that is not reading and has sent more input. Many
// clients send a whole pipeline before they read, so the node must buffer either that input or its replies. It cannot
// know which will be smaller in the end, so it grows the buffer that is smaller now. That takes at most twice the
// memory of the better choice.
func (q *Queue) unblockSenderLocked() int {
	input, output := q.in.aheadMemory.Bytes(), q.memory.Bytes()
	if budget, own := q.memory.Budget, input+output+maxChunk; !budget.canAfford(own) {
		if stalled := q.stalledLocked(); stalled > deadlockTimeout {
			q.disconnectLocked(reasonNoMemory)
		} else if stalled > starvedTimeout {
			budget.shedLargerThan(2 * own)
		}
		q.awaitClientLocked(pollInterval)
		return 0
	}
	if q.noteGrowthLocked(); input < output {
		q.mu.Unlock()
		read := q.in.readArrived()
		if q.mu.Lock(); read {
			return 0
		}
	}
	return maxChunk
}

// noteGrowthLocked restarts the timeouts of a stalled client whose buffers may grow again. The timeouts must count only
// the time during which the node has no memory for the client.
func (q *Queue) noteGrowthLocked() {
	if q.stalledLocked() > paceTimeout {
		q.progressAt = time.Now().Add(-paceTimeout)
	}
}

// stalledLocked returns how long the peer has kept a write waiting.
func (q *Queue) stalledLocked() time.Duration {
	if q.progressAt.IsZero() {
		return 0
	}
	return time.Since(q.progressAt)
}

// paceSize returns how many bytes of replies may be queued for a client that keeps reading. It lowers the constant
// paceSize if necessary, so that such a client stays well below client-output-buffer-limit.
func (q *Queue) paceSize() int {
	size, limit := int64(paceSize), &q.limits().Normal
	for _, bytes := range [...]int64{limit.Hard, limit.Soft} {
		if bytes > 0 {
			size = min(size, bytes/4+1)
		}
	}
	return int(size)
}

// awaitClientLocked waits at most d for the client to read. It fails the Queue once the client has timed out.
func (q *Queue) awaitClientLocked(d time.Duration) {
	if q.client != nil && q.client.TimedOut() {
		q.failLocked(os.ErrDeadlineExceeded)
		return
	}
	q.awaitLocked(d)
}

// checkLimitsLocked enforces client-output-buffer-limit, as if a message of the given size had been added.
func (q *Queue) checkLimitsLocked(message int) {
	if q.err != nil {
		return
	}
	limits, replies, messages := q.limits(), q.replies+q.incoming, q.messages+message
	if q.soft == nil && !q.closing && (isAboveSoft(&limits.Normal, replies) || isAboveSoft(&limits.PubSub, messages)) {
		q.soft = new(softLimits)
		// Poll, because a client that neither reads nor gets more output triggers no further check.
		time.AfterFunc(pollInterval, q.recheckLimits)
	}
	if limits.Normal.Reached(replies) || limits.PubSub.Reached(messages) ||
		q.soft != nil && (isOverdue(&limits.Normal, replies, &q.soft.replies) || isOverdue(&limits.PubSub, messages, &q.soft.messages)) {
		q.disconnectLocked(reasonOverLimit)
	}
}

// recheckLimits runs every pollInterval while q.soft is set.
func (q *Queue) recheckLimits() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.checkLimitsLocked(0); q.closing || q.err != nil || *q.soft == (softLimits{}) {
		q.soft = nil
	} else {
		time.AfterFunc(pollInterval, q.recheckLimits)
	}
}

func isAboveSoft(limit *settings.OutputLimit, n int) bool {
	_, above := limit.SoftTimeout(n)
	return above
}

// isOverdue reports whether a queue, now n bytes long, has been above the soft limit for too long. It keeps the time at
// which the queue exceeded the limit in *since.
func isOverdue(limit *settings.OutputLimit, n int, since *time.Time) bool {
	timeout, above := limit.SoftTimeout(n)
	if !above {
		*since = time.Time{}
		return false
	}
	if since.IsZero() {
		*since = time.Now()
		return false
	}
	return time.Since(*since) > timeout
}

// disconnectLocked closes a slow client's connection in the background, because logging may block.
func (q *Queue) disconnectLocked(reason string) {
	if q.closing || q.err != nil {
		return
	}
	q.closing = true
	go func() {
		q.reportSlow(reason) // first, so that the report still shows the size of the Queue
		_ = q.abort(errSlowClient)
	}()
}

func (q *Queue) reportSlow(reason string) {
	if q.OnSlowClient != nil {
		q.OnSlowClient(reason)
	}
	if reason == reasonNoMemory {
		q.stats.EvictedClients.Add(1)
	} else {
		q.stats.OutputDisconnects.Add(1)
	}
}

// abort drops the output and closes the connection.
func (q *Queue) abort(err error) error {
	q.mu.Lock()
	q.failLocked(err)
	q.mu.Unlock()
	return q.nc.Close()
}
