// Package shipper copies a node's committed log entries to the point-in-time recovery archive.
//
// Every node runs an Archiver. Nodes coordinate only through the store: the node named in the head
// writes, and the others take over if their entries stay unarchived. The package knows nothing about
// Raft roles. server/backup/archive/DESIGN.md has the protocol and the format.
package shipper

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/server/observe/events"
)

const (
	// interval is the default and the minimum of Config.Interval.
	interval = time.Second
	// maxBackoff caps the delay between attempts after an error.
	maxBackoff = 4 * time.Second
	// stepTimeout limits one round of requests to the store, so that a dead connection is abandoned.
	stepTimeout = time.Minute
	// CloseTimeout limits Close.
	CloseTimeout = 700 * time.Millisecond
	// reminderInterval is how often a lasting error is logged again.
	reminderInterval = time.Minute
)

// Config configures an Archiver.
type Config struct {
	Tail   *Tail
	Source *backup.Source
	Store  store.Store // Start adds encryption with Source.Keys
	NodeID string
	// Group is the name of this node's group, or empty for the home group.
	Group string
	// Replaces lists the IDs that the cluster had before it was promoted or recovered.
	Replaces []string
	// Interval is the time between segments, and between a standby's reads of the head.
	Interval time.Duration
	// HeadSpacing is the minimum time between the end of one write of the head and the start of the next.
	HeadSpacing time.Duration
	// Every is the minimum time between bases, and the time between prunings.
	Every time.Duration
	// KeepFor is how far back the state must be restorable; 0 means forever.
	KeepFor time.Duration
	// Members returns the members and their liveness.
	Members func() []api.MemberStatus
	// RetiredBy, if set, returns the ID of the cluster that has retired this node, or "".
	RetiredBy func() string
	// Wall returns the cluster's wall-clock time.
	Wall   func() time.Time
	Log    *slog.Logger
	Events *events.Timeline // may be nil
}

// Status is the state of the archive as one node sees it.
type Status struct {
	Enabled bool
	// Writer is the node that last wrote to this node's store.
	Writer string
	// Index and Time describe the last archived entry. They are zero if there is none.
	Index uint64
	Time  time.Time
	// HasBase reports that the current chain has a verified base, and no known damage after it. Restorable
	// also requires that no group is absent, and that this node has the head's key.
	HasBase, Restorable bool
	History             archive.History
	// Upkeep is the reason why the Writer cannot verify or prune the archive, or "".
	Upkeep string
	// Lag is the age of the oldest change that is not known to be archived. It is 0 in an idle
	// cluster, and may be a second too high on a node that is not the Writer.
	Lag time.Duration
	// Pending is the size of the unarchived entries, in bytes.
	Pending int64
	// Error is the reason why archiving is failing, or "".
	Error string
	// Failures counts failed attempts, and Gaps the broken chains, since the process started.
	Failures, Gaps int64
}

// Archiver keeps the archive up to date. A nil *Archiver is disabled.
type Archiver struct {
	Config
	cancel  context.CancelFunc
	stopped chan struct{}
	chain   chain      // owned by run
	jobs    background // owned by run
	checker *checker

	mu       sync.Mutex
	status   Status    // guarded by mu
	loggedAt time.Time // when the current error was last logged; owned by run
}

// Start starts an Archiver. The caller must close it.
func Start(c Config) *Archiver {
	ctx, cancel := context.WithCancel(context.Background())
	a := &Archiver{Config: c, cancel: cancel, stopped: make(chan struct{}), status: Status{Enabled: true}}
	a.Store = agefile.NewStore(c.Store, c.Source.Keys)
	a.Interval, a.checker, a.jobs.done = max(c.Interval, interval), newChecker(a.Store), make(chan func(), maxJobs)
	go a.run(ctx)
	return a
}

// Status returns the current state. It never waits for the store.
func (a *Archiver) Status() Status {
	if a == nil {
		return Status{}
	}
	a.mu.Lock()
	st := a.status
	a.mu.Unlock()
	b := a.Tail.summary()
	if st.Pending = int64(b.bytes); !b.since.IsZero() {
		st.Lag = max(time.Since(b.since), time.Millisecond) // INFO must not round it to 0
	}
	return st
}

// AwaitsBase reports whether changes cannot be restored yet, but soon can.
func (a *Archiver) AwaitsBase() bool {
	st := a.Status()
	return st.Enabled && !st.HasBase && st.Error == ""
}

// Close archives the remaining entries, unless another node will, and stops. It gives up after
// CloseTimeout; the entries are still in the Raft log.
func (a *Archiver) Close() {
	if a == nil {
		return
	}
	a.cancel()
	select {
	case <-a.stopped:
	case <-time.After(CloseTimeout):
	}
}

func (a *Archiver) run(ctx context.Context) {
	defer close(a.stopped)
	pruning := time.NewTicker(min(a.Every, maxPruneInterval))
	defer pruning.Stop()
	for backoff := time.Duration(0); ctx.Err() == nil; {
		limited, cancel := context.WithTimeout(ctx, stepTimeout)
		wait, err := a.step(limited, false)
		if err == nil {
			err = errors.Join(a.revokeStop(limited), a.recordRetirement(limited))
		}
		if cancel(); ctx.Err() != nil {
			break
		}
		if err == nil {
			backoff = 0
			a.startBaseIfDue(ctx)
		} else {
			backoff = min(backoff+interval, maxBackoff)
			wait = backoff
		}
		a.startUpkeepIfDue(ctx, err != nil)
		a.report(err)
		if a.sleep(ctx, wait, pruning.C) {
			a.jobs.pruneDue = true
		}
	}
	limited, cancel := context.WithTimeout(context.Background(), CloseTimeout)
	defer cancel()
	if _, err := a.step(limited, true); err != nil {
		a.Log.Warn("cannot archive the last changes before stopping", "error", err)
	} else if err := errors.Join(a.recordStop(limited), a.recordRetirement(limited)); err != nil {
		a.Log.Warn("cannot record the shutdown in the archive", "error", err)
	}
	for a.jobs.writingBase || a.jobs.checking {
		(<-a.jobs.done)()
	}
}

// idle is the wait of an Archiver that has nothing to do until the next change, head or check.
const idle time.Duration = -1

// sleep waits for the given time or until there is work. It reports whether pruning has fallen due.
func (a *Archiver) sleep(ctx context.Context, wait time.Duration, pruning <-chan time.Time) (prune bool) {
	var timeout <-chan time.Time
	var wake <-chan struct{}
	if wait == idle {
		if wake = a.Tail.wake; a.chain.head.Cluster != "" {
			wait = time.Until(a.chain.dueAt)
			if a.chain.writing && !a.jobs.checking {
				wait = min(wait, time.Until(a.jobs.checkAt))
			}
			timeout = time.After(wait)
		}
	} else if timeout = time.After(wait); a.chain.writing {
		wake = a.Tail.full
	}
	select {
	case <-timeout:
	case <-wake:
	case finish := <-a.jobs.done:
		finish()
	case <-pruning:
		return true
	case <-ctx.Done():
	}
	return false
}

// report publishes the outcome of a step, and logs the start and end of a series of failures.
func (a *Archiver) report(stepErr error) {
	h, text := a.chain.head, ""
	if err := cmp.Or(stepErr, a.jobs.err); err != nil {
		text = err.Error()
	}
	locked := agefile.IsMissingKey(stepErr)
	if locked {
		text += "; add that key to this node's --encryption-key-file, or choose another --backup-to"
	}
	a.mu.Lock()
	st := &a.status
	wasFailing := st.Error != ""
	st.Writer, st.Index, st.Time, st.HasBase, st.Error = h.Node, h.Last.Index, time.Time{}, h.Base.Index != 0, text
	st.Restorable, st.History, st.Upkeep = st.HasBase && len(h.Absent) == 0 && !locked, h.History, ""
	if err := cmp.Or(a.jobs.checkErr, a.jobs.pruneErr); err != nil && a.chain.writing {
		st.Upkeep = err.Error()
	}
	if h.Last.Time != 0 {
		st.Time = time.UnixMilli(h.Last.Time).UTC()
	}
	if stepErr != nil {
		st.Failures++
	}
	a.mu.Unlock()
	switch {
	case text != "" && (!wasFailing || time.Since(a.loggedAt) >= reminderInterval):
		a.loggedAt = time.Now()
		a.Log.Error("cannot update the archive; writes are not affected; will retry", "error", text)
		if !wasFailing {
			a.Events.Add(events.Event{Kind: events.Backup, Text: "archiving failed: " + text})
		}
	case text == "" && wasFailing:
		a.Log.Info("archiving has resumed", "index", h.Last.Index)
		a.Events.Add(events.Event{Kind: events.Backup, Text: "archiving has resumed", Index: h.Last.Index})
	}
}

// reportGap announces that the chain is broken after the given point.
func (a *Archiver) reportGap(after archive.Point, reason string) {
	a.mu.Lock()
	a.status.Gaps++
	a.mu.Unlock()
	a.Log.Warn("the archive has a gap; starting a new chain with a fresh base snapshot", "after-index", after.Index, "reason", reason)
	a.Events.Add(events.Event{Kind: events.Backup, Text: "the archive has a gap, so a new chain starts: " + reason, Index: after.Index})
}

var errForked = errors.New("the archive holds a different history of this cluster, as after starting nodes from copies of their data directories; " +
	"move the archive away, or choose another --backup-to")
