// Package poison detects log entries that stall or crash a node. A Watchdog reports an entry that
// runs for too long, and a CrashFile remembers across restarts in which entry a process died. The
// package does not know Raft, and removes no entry: cluster/offline does. DESIGN.md has the reasons.
package poison

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/describe"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/fsm/entry"
)

const (
	// SlowAfter is the running time from which an entry is reported as slow.
	SlowAfter = time.Second
	// recordAfter is the running time from which an entry is written to the crash file.
	recordAfter = 20 * time.Millisecond
	// repeatEvery is the interval between log lines about the same slow entry.
	repeatEvery = time.Minute
)

// Config is what a Watchdog needs.
type Config struct {
	Log *slog.Logger
	// Ticker schedules the polls; nil means the process-wide ticker.
	Ticker *ticker.Ticker
	// Client, if set, describes a connection of this node. It must not wait for the Machine.
	Client func(id int64) string
	// Offline marks a replay that may alter entries. Its crashes are recorded, but its successes prove
	// nothing about the node's log, and are not.
	Offline bool
}

// Watchdog observes the entries that one goroutine applies.
type Watchdog struct {
	cfg  Config
	wake chan struct{} // unparks Watch

	slow      atomic.Pointer[slowEntry] // nil unless the running entry is slow; set under mu
	slowCount atomic.Int64

	mu         sync.Mutex
	batch      *entry.Batch // guarded by mu; of the running entry, nil between entries
	entry      Entry        // guarded by mu; the running entry, or the last one
	began      time.Time    // guarded by mu
	reported   time.Time    // guarded by mu; when the running entry was last logged
	applied    uint64       // guarded by mu; the last index that was applied to its end
	polling    bool         // guarded by mu; false while Watch is parked
	file       *CrashFile   // guarded by mu; nil if there is none
	traceUntil uint64       // guarded by mu; entries up to this index are recorded before they run
}

type slowEntry struct {
	index uint64
	began time.Time
}

// NewWatchdog returns a Watchdog without a crash file.
func NewWatchdog(cfg Config) *Watchdog { return &Watchdog{cfg: cfg, wake: make(chan struct{}, 1)} }

// RecordTo makes f the crash file, which the Watchdog owns from now on. lastIndex is the end of the
// log. If the previous process crashed, each entry up to there is recorded before it runs, so that
// the next crash is attributed however soon it comes.
func (w *Watchdog) RecordTo(f *CrashFile, lastIndex uint64) {
	w.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.file, w.traceUntil = f, 0
	if f.crashed {
		w.traceUntil = lastIndex
	}
}

// Run calls apply, which applies the batch of entry e. It does not recover from a panic.
func (w *Watchdog) Run(e Entry, b *entry.Batch, apply func()) {
	w.begin(e, b)
	returned := false
	defer func() {
		if returned {
			w.end()
		} else {
			w.panicked()
		}
	}()
	apply()
	returned = true
}

// Slow returns the state of slow entries. It never waits.
func (w *Watchdog) Slow() api.SlowEntry {
	status := api.SlowEntry{Total: w.slowCount.Load()}
	if s := w.slow.Load(); s != nil {
		status.Index, status.Running = s.index, time.Since(s.began)
	}
	return status
}

// Watch polls the running entry until ctx ends. It is parked while no entries are applied.
func (w *Watchdog) Watch(ctx context.Context) {
	var last Entry
	for ctx.Err() == nil {
		select {
		case <-w.wake:
		case <-ctx.Done():
		}
		for active := true; active && ctx.Err() == nil; {
			w.cfg.Ticker.Await(ctx, ticker.Shortest)
			last, active = w.poll(last)
		}
	}
}

// Close closes the crash file, if there is one.
func (w *Watchdog) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file != nil {
		w.file.rec.Applied = max(w.file.rec.Applied, w.applied)
		_ = w.file.Close() // see writeLocked
		w.file = nil
	}
}

func (w *Watchdog) begin(e Entry, b *entry.Batch) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.entry, w.batch, w.began = e, b, now
	if !w.polling {
		w.polling = true
		w.wake <- struct{}{} // has room: only Watch clears polling, after it has received
	}
	if w.file != nil && (e.Index <= w.traceUntil || e == w.file.rec.Suspect.Entry) {
		w.writeLocked(e)
	}
}

func (w *Watchdog) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if took := time.Since(w.began); w.slow.Load() != nil {
		w.slow.Store(nil)
		w.cfg.Log.Info("the slow log entry has been applied", "index", w.entry.Index, "took", took.Round(time.Millisecond))
	} else if took >= SlowAfter { // it ended between two polls
		w.slowCount.Add(1)
		w.warnLocked("a log entry was slow to apply, and clients had to wait", "took", took)
	}
	w.batch = nil
	if !w.cfg.Offline {
		w.applied = w.entry.Index
	}
	if w.file == nil || w.file.rec.Running.Index == 0 {
		return
	}
	if w.file.rec.Suspect.Index <= w.applied {
		w.file.rec.Suspect = Suspect{}
	}
	w.writeLocked(Entry{})
}

func (w *Watchdog) panicked() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.batch = nil
	if w.file != nil {
		w.file.rec.Panicked = true
		w.writeLocked(w.entry)
	}
}

// poll checks the running entry. last is the entry of the previous poll; active reports whether any
// entry has run since then.
func (w *Watchdog) poll(last Entry) (current Entry, active bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.batch == nil {
		w.polling = w.entry != last
		return w.entry, w.polling
	}
	running := time.Since(w.began)
	if running >= SlowAfter && (w.slow.Load() == nil || time.Since(w.reported) >= repeatEvery) {
		if w.slow.Swap(&slowEntry{w.entry.Index, w.began}) == nil {
			w.slowCount.Add(1)
		}
		w.reported = time.Now()
		w.warnLocked("a log entry is slow to apply, and clients must wait; if it does not end, see raftkv help poison", "running", running)
	}
	if running >= recordAfter && w.file != nil && w.file.rec.Running != w.entry {
		w.file.rec.OOMKills = oomKills()
		w.writeLocked(w.entry)
	}
	return w.entry, true
}

func (w *Watchdog) warnLocked(message, durationKey string, d time.Duration) {
	commands, ids := describe.Summary(w.batch)
	attrs := []any{"index", w.entry.Index, durationKey, d.Round(time.Millisecond), "commands", commands}
	if len(ids) > 0 && w.cfg.Client != nil {
		clients := make([]string, len(ids))
		for i, id := range ids {
			clients[i] = w.cfg.Client(id)
		}
		attrs = append(attrs, "client", strings.Join(clients, ", "))
	}
	w.cfg.Log.Warn(message, attrs...)
}

// writeLocked records what is running. A failed write costs only the diagnosis of a later crash, and
// the log store reports a failing disk, so errors are ignored.
func (w *Watchdog) writeLocked(running Entry) {
	w.file.rec.Running = running
	_ = w.file.write()
}
