package auditlog

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

const (
	// maxBatch is the size at which a batch takes no further record, and tailSize exceeds any batch.
	maxBatch = 1 << 20
	tailSize = 4 << 20
	// batchInterval limits the rate of disk syncs, which may compete with those of the Raft log.
	batchInterval = 20 * time.Millisecond
	retryInterval = time.Second
	// dropInterval is the minimum time between two "dropped" records.
	dropInterval = time.Second
	// stallTime is how long a write may take before it counts as a problem, and the longest wait of Sync.
	stallTime = 5 * time.Second
)

// run writes the queue until ctx is done.
func (l *Log) run(ctx context.Context) {
	var reportAt time.Time
	for ctx.Err() == nil {
		applied := l.o.Applied()
		l.mu.Lock()
		if l.dropped != l.reported && !time.Now().Before(reportAt) {
			l.reportDropsLocked(applied)
			reportAt = time.Now().Add(dropInterval)
		}
		items, unreported := l.queue, l.dropped != l.reported
		l.queue, l.overflow = nil, nil
		l.mu.Unlock()
		for len(items) > 0 && ctx.Err() == nil {
			items = items[l.writeBatch(ctx, items):]
		}
		var report <-chan time.Time
		if unreported {
			report = time.After(time.Until(reportAt))
		}
		sleep.For(ctx, batchInterval)
		select {
		case <-l.wake:
		case <-report:
		case <-ctx.Done():
		}
	}
}

// writeBatch writes the first items, and returns their number. It retries until it succeeds or ctx is done.
func (l *Log) writeBatch(ctx context.Context, items []*item) (n int) {
	var lines []byte
	var last position
	for ; n < len(items) && len(lines) < maxBatch; n++ {
		it := items[n]
		if it.Event != "" {
			lines = it.appendLine(lines, l.o.Node, it.at)
		}
		if it.at.Cluster != "" {
			last = it.at
		}
	}
	for len(lines) > 0 && !l.append(lines) {
		if !sleep.For(ctx, retryInterval) {
			return n
		}
	}
	if last.Cluster != "" {
		l.savePosition(last)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, it := range items[:n] {
		if l.queued[it.class] -= it.size; it.Event != "" {
			l.records++
		}
		if items[i] = nil; it.done != nil {
			close(it.done)
		}
	}
	return n
}

// append makes one attempt to store lines, and reports whether it succeeded.
func (l *Log) append(lines []byte) bool {
	l.mu.Lock()
	l.busy = time.Now()
	l.mu.Unlock()
	err := l.o.Output.Append(lines)
	l.mu.Lock()
	previous := l.failure
	l.busy, l.failure = time.Time{}, err
	l.mu.Unlock()
	if err != nil && previous == nil {
		l.o.Logger.Error("cannot write the audit log; retrying", "error", err)
	} else if err == nil && previous != nil {
		l.o.Logger.Info("writing the audit log again")
	}
	return err == nil
}

// flush waits until the records so far are written, and reports whether they are. If index is not 0, it also records that
// the log is complete up to that entry.
func (l *Log) flush(ctx context.Context, index uint64) bool {
	marker := &item{done: make(chan struct{})}
	l.mu.Lock()
	healthy := l.problemLocked() == ""
	if at := (position{Cluster: l.accepted.Cluster, Index: index}); index != 0 && at.after(l.accepted) {
		marker.at = at
	}
	l.pushLocked(marker)
	l.mu.Unlock()
	if !healthy {
		return false
	}
	select {
	case <-marker.done:
		return true
	case <-ctx.Done():
		return false
	}
}

// savePosition only logs a failure, because the next start also finds the position in the Output, or else repeats records.
func (l *Log) savePosition(p position) {
	text, _ := json.Marshal(p) // cannot fail for this type
	if err := atomicfile.Write(l.o.PositionFile, text); err != nil {
		l.warnUnsaved.Do(func() { l.o.Logger.Warn("cannot save the position of the audit log", "error", err) })
	}
}

// readPositions returns the last position written for each cluster. The Output is ahead of the position file after a
// crash between the two writes, and the file is ahead after a rotation.
func readPositions(o Options) map[string]position {
	last := make(map[string]position)
	note := func(p position) {
		if p.Cluster != "" && p.after(last[p.Cluster]) {
			last[p.Cluster] = p
		}
	}
	var saved position
	if text, err := os.ReadFile(o.PositionFile); err == nil && json.Unmarshal(text, &saved) == nil {
		note(saved)
	}
	for line := range bytes.Lines(o.Output.Tail(tailSize)) {
		var r struct {
			position
			Log, Node string
		}
		if bytes.Contains(line, []byte(`"cluster":`)) && json.Unmarshal(line, &r) == nil && r.Log == "audit" && r.Node == o.Node {
			note(r.position)
		}
	}
	return last
}
