package write

import (
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/feature"
)

const (
	// maxOverlapping caps the entries in flight. They are evenly spaced, so a write waits for at most
	// this fraction of a commit before it is proposed.
	maxOverlapping = 16
	// minOverlapping is how many entries must fit into one commit for overlapping to be worth the
	// smaller batches.
	minOverlapping = 3
	// minSpacing keeps an entry's fixed CPU cost a small part of the time between two entries.
	minSpacing = time.Millisecond

	// The commit time is the minimum of a period with at least this length and this many entries, so
	// that a busy CPU is not mistaken for distance.
	periodLength, periodEntries = time.Second, 8
)

// window decides whether an entry may be proposed while others are in flight.
type window struct {
	open      int       // overlapping entries that have not been retired
	exclusive bool      // the next entry must be the only one in flight
	next      time.Time // when the next overlapping entry may be proposed
	logTime   int64     // of the newest overlapping entry

	// The estimates from the last period.
	commitTime time.Duration
	spacing    time.Duration // between overlapping entries; 0 if they must not overlap

	// The current period.
	periodEnd time.Time
	entries   int
	fastest   time.Duration
}

// observe updates the estimates with an entry that was applied.
func (w *window) observe(f *Inflight, fsync func(now time.Time) api.Recent) {
	if f.cut || f.applied.Sub(f.committed) > w.commitTime {
		w.exclusive = true // more entries would only queue up for the applier
	}
	if took := f.committed.Sub(f.proposed); w.entries == 0 || took < w.fastest {
		w.fastest = took
	}
	if w.entries++; w.entries < periodEntries || f.committed.Before(w.periodEnd) {
		return
	}
	// A log syncs one append at a time, so entries that follow each other more closely gain nothing.
	w.commitTime, w.spacing = w.fastest, max(w.fastest/maxOverlapping, fsync(f.committed).Median, minSpacing)
	if w.commitTime < minOverlapping*w.spacing {
		w.spacing = 0
	}
	w.entries, w.periodEnd = 0, f.committed.Add(periodLength)
}

// mayOverlap reports whether the next entry may be proposed without waiting for earlier outcomes.
func (p *Proposer) mayOverlap() bool {
	if p.window.spacing == 0 || p.window.exclusive {
		return false
	}
	_, serving := p.Leadership.Serving()
	return serving && !p.Outbox.paused.Load() && !p.Outbox.sealed.Load() && !p.Disk.RejectsWrites() &&
		!p.Outbox.Queue.HasChunked() && p.Machine.Version() >= feature.Overlap
}

// proposeOverlapping is step for an entry that overlaps others.
func (p *Proposer) proposeOverlapping() bool {
	w, queue := &p.window, p.Outbox.Queue
	for len(p.finished) > 0 {
		p.retire(<-p.finished)
	}
	if w.exclusive {
		return true
	}
	tick := p.logClockBehind() && (w.open == 0 || p.wantedLogClock.Load() > w.logTime)
	if w.open == maxOverlapping || queue.Len() == 0 && !tick && !p.Outbox.Waiters.Due() {
		return false
	}
	if early := time.Until(w.next); early > 0 {
		sleep.For(p.Tasks.Ctx, early)
		return true
	}
	items := queue.Take(p.EntrySize())
	if p.dependsOnState(items) {
		queue.PutBack(items)
		w.exclusive = true
		return true
	}
	if len(items) == 0 && !tick {
		return false
	}
	p.launch(p.newEntry(nil, items))
	return true
}

// dependsOnState reports whether an entry with these items can be built only from the outcomes of all
// earlier entries, or later entries only from its outcome.
func (p *Proposer) dependsOnState(items []*batch.Item) bool {
	if slices.ContainsFunc(items, func(it *batch.Item) bool { return it.System || p.needsChunking(it) }) {
		return true
	}
	waiters := p.pickWaiters(items)
	p.Outbox.Waiters.PutBack(waiters)
	return len(waiters) > 0
}

// launch submits an entry to Raft without waiting for its outcome. The entry may be cut short or lost,
// so the later proposals of its connections stay queued until it is retired.
func (p *Proposer) launch(f *Inflight) {
	w := &p.window
	w.open, w.next, w.logTime = w.open+1, time.Now().Add(w.spacing), f.batch.Now
	p.Outbox.Queue.SetLocked(f.items, true)
	submitted := make(chan struct{})
	go func() {
		p.commit(f, func() { close(submitted) })
		p.finished <- f
	}()
	<-submitted // wait even if f has been abandoned, because later writes must not overtake it
}

// retire frees the slot of an overlapping entry that has an outcome.
func (p *Proposer) retire(f *Inflight) {
	p.window.open--
	p.Outbox.Queue.SetLocked(f.items, false)
	p.learn(f)
}

// awaitOverlapping waits until no overlapping entry is in flight.
func (p *Proposer) awaitOverlapping() {
	for p.window.open > 0 {
		p.retire(<-p.finished)
	}
}
