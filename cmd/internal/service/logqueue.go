package service

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// maxQueuedBytes is how much may wait for the output of a LogQueue.
	maxQueuedBytes = 4 << 20
	// stallTime is how long one write may take before the output counts as stalled.
	stallTime = time.Second
	// flushTimeout is the longest wait of Flush.
	flushTimeout = 2 * time.Second
)

// A LogQueue writes lines to Output in the background, so a caller may log while it holds any lock. If Output fails or
// falls behind, the queue drops whole lines and counts them. It is safe for concurrent use. The exported fields must not
// change after the first Write.
type LogQueue struct {
	Output io.Writer
	// OnDropped, if set, receives the number of lines dropped since its last call, once Output works again. It may Write.
	OnDropped func(lines int64)
	// OnStall, if set, is called when a write has blocked for a second. The function that it returns is called when
	// that write returns.
	OnStall func() (resumed func())

	mu         sync.Mutex
	lines      [][]byte      // guarded by mu; the first line is being written
	size       int           // guarded by mu; bytes in lines
	writeStart time.Time     // guarded by mu; when the first line's write began
	drained    chan struct{} // guarded by mu; nil unless drain runs, which closes it
	dropped    int64         // guarded by mu
	reported   int64         // guarded by mu; the part of dropped that OnDropped has received
}

// Write queues one line, or drops it. It never blocks or fails.
func (q *LogQueue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.size >= maxQueuedBytes {
		q.dropped++
		return len(line), nil
	}
	q.lines, q.size = append(q.lines, bytes.Clone(line)), q.size+len(line)
	if q.drained == nil {
		q.drained, q.writeStart = make(chan struct{}), time.Now()
		go q.drain()
	}
	return len(line), nil
}

// Dropped returns the number of lines that were dropped or could not be written.
func (q *LogQueue) Dropped() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// Flush waits until the queue is empty, for up to two seconds. The time for which Output has been blocked already counts
// against that limit. A process must call Flush before it exits.
func (q *LogQueue) Flush() {
	q.mu.Lock()
	drained, deadline := q.drained, q.writeStart.Add(flushTimeout)
	q.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(time.Until(deadline)):
	}
}

// drain writes lines until the queue is empty.
func (q *LogQueue) drain() {
	for line, ok := q.next(); ok; line, ok = q.next() {
		if dropped := q.finish(q.write(line)); dropped > 0 && q.OnDropped != nil {
			q.OnDropped(dropped)
		}
	}
}

// next returns the first line. If there is none, drain must return.
func (q *LogQueue) next() (line []byte, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 {
		close(q.drained)
		q.lines, q.drained = nil, nil
		return nil, false
	}
	q.writeStart = time.Now()
	return q.lines[0], true
}

// write writes a single line, so that it does not mix with the lines of other processes on the same pipe.
func (q *LogQueue) write(line []byte) error {
	if q.OnStall != nil {
		returned, resumed := make(chan struct{}), make(chan struct{})
		timer := time.AfterFunc(stallTime, func() {
			defer close(resumed)
			defer q.OnStall()()
			<-returned
		})
		defer func() {
			if close(returned); !timer.Stop() {
				<-resumed
			}
		}()
	}
	_, err := q.Output.Write(line)
	return err
}

// finish removes the first line, whose write returned err. It returns the number of dropped lines to report now. A report
// waits until the queue is half empty, so that it is not dropped itself.
func (q *LogQueue) finish(err error) (dropped int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.size -= len(q.lines[0])
	q.lines[0] = nil
	q.lines = q.lines[1:]
	if err != nil {
		q.dropped++
	} else if q.size <= maxQueuedBytes/2 {
		dropped, q.reported = q.dropped-q.reported, q.dropped
	}
	return dropped
}
