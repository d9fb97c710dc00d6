// Package auditlog writes a node's audit log: logins, denials and administrative changes, as one JSON object per line.
// It does not know where the lines go. DESIGN.md explains what survives which failure.
package auditlog

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// An Output stores lines. One goroutine at a time calls it.
type Output interface {
	// Append stores complete lines durably. After an error, it is called again with the same lines.
	Append(lines []byte) error
	// Tail returns up to n of the last bytes stored, or nil if they cannot be read.
	Tail(n int64) []byte
}

// Options configures a Log. All fields are required.
type Options struct {
	Node   string
	Output Output
	// PositionFile holds the position of the last replicated record. It is first written after Begin.
	PositionFile string
	// Applied returns the node's applied log index. It must not wait for the state machine.
	Applied func() uint64
	Logger  *slog.Logger
}

// A class is a set of records with its own limits, so that a flood in one cannot displace another.
type class int

const (
	changes class = iota
	logins
	failedLogins
	denials
	requests
	classCount
)

// limits holds each class's name, its records per second and in a burst, and the bytes that may wait for the Output.
var limits = [classCount]struct {
	name   string
	rate   rate.Limit
	burst  int
	queued int
}{
	changes:      {"changes", rate.Inf, 0, 32 << 20},
	logins:       {"logins", 1000, 10_000, 4 << 20},
	failedLogins: {"failed_logins", 100, 1000, 4 << 20},
	denials:      {"denials", 100, 1000, 4 << 20},
	requests:     {"requests", 100, 1000, 4 << 20},
}

// Log is a node's audit log. It is safe for concurrent use, and only Sync and Close wait. The methods in access.go
// accept a nil *Log, which records nothing.
type Log struct {
	o        Options
	limiters [classCount]*rate.Limiter
	wake     chan struct{} // capacity 1
	stop     context.CancelFunc
	written  map[string]position // by cluster; what earlier processes wrote

	// configured holds the stored rules of the users that the node's configuration defines, by name. It does not change
	// once entries are applied.
	configured map[string]string

	warnUnsaved rate.Sometimes

	mu       sync.Mutex
	queue    []*item           // guarded by mu
	queued   [classCount]int   // guarded by mu; bytes in queue and in the batch being written
	accepted position          // guarded by mu; no replicated record up to it needs to be queued
	overflow *item             // guarded by mu; the last replicated item in queue, if it is a gap
	dropped  [classCount]int64 // guarded by mu
	reported [classCount]int64 // guarded by mu; the part of dropped that the log mentions
	lastDrop time.Time         // guarded by mu
	records  int64             // guarded by mu; lines written
	busy     time.Time         // guarded by mu; when the current batch began, or zero
	failure  error             // guarded by mu; of the last Append
}

// An item is a queued record, or a marker if Event is empty.
type item struct {
	Record
	at    position
	class class
	size  int
	done  chan struct{} // if set, closed once the item is written
}

// Open reads where earlier processes stopped, and starts writing. The caller must Close the result.
func Open(o Options) *Log {
	l := &Log{o: o, wake: make(chan struct{}, 1), written: readPositions(o), warnUnsaved: rate.Sometimes{Interval: time.Minute}}
	for c, limit := range limits {
		l.limiters[c] = rate.NewLimiter(limit.rate, limit.burst)
	}
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	go l.run(ctx)
	return l
}

// Close writes the remaining records, unless the Output fails or ctx is done first.
func (l *Log) Close(ctx context.Context) {
	applied := l.o.Applied()
	l.mu.Lock()
	l.reportDropsLocked(applied)
	l.mu.Unlock()
	if !l.flush(ctx, 0) {
		l.o.Logger.Warn("exiting before the audit log was written completely")
	}
	l.stop()
}

// Status describes the health of a Log.
type Status struct {
	Records int64            // lines written
	Dropped map[string]int64 // by class
	// LastDrop is when a record was last dropped, and Problem is why nothing is being written. Both may be zero.
	LastDrop time.Time
	Problem  string
}

// Status returns the counts since Open, and the current problem.
func (l *Log) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := Status{Records: l.records, Dropped: make(map[string]int64), LastDrop: l.lastDrop, Problem: l.problemLocked()}
	for c, n := range l.dropped {
		s.Dropped[limits[c].name] = n
	}
	return s
}

func (l *Log) problemLocked() string {
	switch {
	case l.failure != nil:
		return l.failure.Error()
	case !l.busy.IsZero() && time.Since(l.busy) >= stallTime:
		return "a write has been blocked for " + time.Since(l.busy).Truncate(time.Second).String()
	}
	return ""
}

// add queues a record that only this node knows about, or counts it as dropped.
func (l *Log) add(c class, r Record) {
	if l == nil {
		return
	}
	it := newItem(c, r, position{Index: l.o.Applied()})
	allowed := l.limiters[c].Allow()
	l.mu.Lock()
	defer l.mu.Unlock()
	if allowed && l.fitsLocked(it) {
		l.pushLocked(it)
	} else {
		l.dropLocked(c, 1)
	}
}

func newItem(c class, r Record, at position) *item {
	if r.Outcome = cmp.Or(r.Outcome, OK); r.Time.IsZero() {
		r.Time = time.Now()
	}
	size := r.clip()
	return &item{Record: r, at: at, class: c, size: size}
}

func (l *Log) fitsLocked(it *item) bool { return l.queued[it.class]+it.size <= limits[it.class].queued }

func (l *Log) pushLocked(it *item) {
	if it.at.Cluster != "" {
		l.accepted, l.overflow = it.at, nil
	}
	l.queue = append(l.queue, it)
	l.queued[it.class] += it.size
	l.notify()
}

func (l *Log) dropLocked(c class, n int64) {
	if l.dropped == l.reported {
		l.notify()
	}
	l.dropped[c] += n
	l.lastDrop = time.Now()
}

// reportDropsLocked queues a record with the drops since the last such record, if there are any.
func (l *Log) reportDropsLocked(applied uint64) {
	r := Record{Event: "dropped"}
	for c, n := range l.dropped {
		if n > l.reported[c] {
			r.Fields = append(r.Fields, Field{limits[c].name, n - l.reported[c]})
		}
	}
	if l.reported = l.dropped; r.Fields != nil {
		l.pushLocked(newItem(changes, r, position{Index: applied}))
	}
}

func (l *Log) notify() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}
