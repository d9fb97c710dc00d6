// Package poison detects log entries that stall or crash a node. A Watchdog reports slow entries,
// and a CrashFile records across restarts which entry a process was applying when it died. The
// package does not depend on Raft and removes no entries; cluster/offline does that. See DESIGN.md.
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
	// SlowAfter is how long an entry may run before it is reported as slow.
	SlowAfter = time.Second
	// recordAfter is how long an entry may run before it is recorded in the crash file.
	recordAfter = 20 * time.Millisecond
	// warnInterval is the interval between warnings about the same slow entry.
	warnInterval = time.Minute
)

// Config configures a Watchdog.
type Config struct {
	// Log must not block, because Apply may wait for it.
	Log *slog.Logger
	// Ticker schedules the polls; nil means the process-wide ticker.
	Ticker *ticker.Ticker
	// Client, if set, describes a local client connection. It must not block on the Machine.
	Client func(id int64) string
	// Offline is set for an offline replay, which may edit entries. Crashes are recorded, but
	// successes are not, because they prove nothing about the original log.
	Offline bool
}

// Watchdog monitors the entries applied by a single goroutine.
type Watchdog struct {
	cfg  Config
	wake chan struct{} // wakes Watch

	slow      atomic.Pointer[slowEntry] // nil unless the running entry is slow; set under mu
	slowCount atomic.Int64

	mu         sync.Mutex
	batch      *entry.Batch // the running entry's batch, or nil; guarded by mu
	entry      Entry        // the running or most recent entry; guarded by mu
	start      time.Time    // guarded by mu
	reported   time.Time    // time of the last warning; guarded by mu
	applied    uint64       // last fully applied index; guarded by mu
	polling    bool         // false while Watch sleeps; guarded by mu
	file       *CrashFile   // may be nil; guarded by mu
	traceUntil uint64       // entries up to this index are recorded before they run; guarded by mu
}

type slowEntry struct {
	index uint64
	start time.Time
}

// NewWatchdog returns a Watchdog without a crash file.
func NewWatchdog(cfg Config) *Watchdog { return &Watchdog{cfg: cfg, wake: make(chan struct{}, 1)} }

// RecordTo attaches the crash file f and takes ownership of it. If the previous process crashed,
// every entry up to lastIndex, the end of the log, is recorded before it runs, so that even an
// immediate crash can be traced to its entry.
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
	if file := w.begin(e, b); file != nil {
		file.recorder.flush()
		// Wait until the record shows that the entry has ended. Otherwise a kill right after the entry would count as
		// another crash in it.
		defer file.recorder.flush()
	}
	returned := false
	defer func() {
		if returned {
			w.end()
		} else if file := w.panicked(); file != nil {
			file.recorder.flush()
		}
	}()
	apply()
	returned = true
}

// Slow returns the slow-entry status without blocking.
func (w *Watchdog) Slow() api.SlowEntry {
	status := api.SlowEntry{Total: w.slowCount.Load()}
	if s := w.slow.Load(); s != nil {
		status.Index, status.Running = s.index, time.Since(s.start)
	}
	return status
}

// Watch polls the running entry until ctx is done. It sleeps while no entries are being applied.
func (w *Watchdog) Watch(ctx context.Context) {
	var last Entry
	for ctx.Err() == nil {
		select {
		case <-w.wake:
		case <-ctx.Done():
		}
		for active := true; active && ctx.Err() == nil; {
			w.cfg.Ticker.Await(ctx, ticker.MinPeriod)
			last, active = w.poll(last)
		}
	}
}

// Abandon is like Close, for a process that is about to exit during an entry that is not at fault.
func (w *Watchdog) Abandon() {
	if file := w.detach(); file != nil {
		file.rec.Running = Entry{}
		_ = file.Close() // see recorder.write
	}
}

// Close closes the crash file, if there is one.
func (w *Watchdog) Close() {
	if file := w.detach(); file != nil {
		_ = file.Close() // see recorder.write
	}
}

// detach takes the crash file away from w and returns it, or nil if there is none. The caller must close it.
func (w *Watchdog) detach() (file *CrashFile) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if file, w.file = w.file, nil; file != nil {
		file.rec.Applied = max(file.rec.Applied, w.applied)
	}
	return file
}

// begin returns the crash file if the entry must be recorded before it runs.
func (w *Watchdog) begin(e Entry, b *entry.Batch) *CrashFile {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.entry, w.batch, w.start = e, b, now
	if !w.polling {
		w.polling = true
		w.wake <- struct{}{} // never blocks: only Watch clears polling, after receiving
	}
	if w.file != nil && (e.Index <= w.traceUntil || e == w.file.rec.Suspect.Entry) {
		w.recordLocked(e)
		return w.file
	}
	return nil
}

func (w *Watchdog) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if took := time.Since(w.start); w.slow.Load() != nil {
		w.slow.Store(nil)
		w.cfg.Log.Info("finished applying slow log entry", "index", w.entry.Index, "took", took.Round(time.Millisecond))
	} else if took >= SlowAfter { // finished between two polls
		w.slowCount.Add(1)
		w.warnLocked("slow log entry delayed clients", "took", took)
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
	w.recordLocked(Entry{})
}

// panicked records that the running entry has panicked. It returns the crash file, or nil if there is none.
func (w *Watchdog) panicked() *CrashFile {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.batch = nil
	if w.file != nil {
		w.file.rec.Panicked = true
		w.recordLocked(w.entry)
	}
	return w.file
}

// poll checks on the running entry. last is the entry that the previous poll returned; active
// reports whether any entry has run since then.
func (w *Watchdog) poll(last Entry) (current Entry, active bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.batch == nil {
		w.polling = w.entry != last
		return w.entry, w.polling
	}
	running := time.Since(w.start)
	if running >= SlowAfter && (w.slow.Load() == nil || time.Since(w.reported) >= warnInterval) {
		if w.slow.Swap(&slowEntry{w.entry.Index, w.start}) == nil {
			w.slowCount.Add(1)
		}
		w.reported = time.Now()
		w.warnLocked("slow log entry is blocking clients; if it does not finish, see raftkv help poison", "running", running)
	}
	if running >= recordAfter && w.file != nil && w.file.rec.Running != w.entry {
		w.file.rec.OOMKills = oomKills()
		w.recordLocked(w.entry)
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

// recordLocked records the running entry in the background.
func (w *Watchdog) recordLocked(running Entry) {
	w.file.rec.Running = running
	w.file.recorder.set(w.file.rec)
}
