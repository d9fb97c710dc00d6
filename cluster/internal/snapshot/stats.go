package snapshot

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
)

// Stats describes the newest snapshot, local or installed, and the entries applied since.
type Stats struct {
	Applied counters   // total applied by this process
	mu      sync.Mutex // serializes updates of covered and size
	covered counters   // the part of applied that the snapshot covers
	Size    atomic.Int64
	at      atomic.Int64 // when the last local snapshot finished, in Unix seconds
	Wants   atomic.Bool
	Writing atomic.Int32 // snapshots in progress
	written atomic.Int64 // snapshots completed by this process
	began   atomic.Int64 // start of the snapshot in progress in Unix milliseconds, or 0
	took    atomic.Int64 // duration of the last snapshot in nanoseconds, or 0

	unloadable validationBackoff
}

// counters accumulates applied log volume.
type counters struct{ Bytes, writes atomic.Int64 }

// totals is a reading of counters.
type totals struct{ bytes, writes int64 }

func (w *counters) load() totals { return totals{w.Bytes.Load(), w.writes.Load()} }

// countWrites counts the client writes in an entry. A chunked write counts at its last chunk.
func countWrites(b *entry.Batch) (n int64) {
	for i := range b.Proposals {
		p := &b.Proposals[i]
		if p.System {
			if part, is := chunk.Of(p); is && part.Last() {
				n++
			}
			continue
		}
		for j := range p.Commands {
			if !p.Commands[j].Read {
				n++
			}
		}
	}
	return n
}

// Since returns the weighted bytes applied since the snapshot.
func (r *Stats) Since() int64 { return r.Applied.Bytes.Load() - r.covered.Bytes.Load() }

// begin records the start of a snapshot and returns a function that records its end.
func (r *Stats) begin() (end func()) {
	start := time.Now()
	r.began.Store(start.UnixMilli())
	return func() {
		r.took.Store(int64(time.Since(start)) | 1) // never 0
		r.began.Store(0)
	}
}

// Info returns the snapshot statistics for INFO.
func (r *Stats) Info(now time.Time) api.Snapshots {
	f := api.Snapshots{Written: r.written.Load(), Writing: -1, Last: -1, Changes: r.Applied.writes.Load() - r.covered.writes.Load()}
	f.Unloadable = r.unloadable.failed()
	if at := r.began.Load(); at != 0 {
		f.Writing = max(0, now.Sub(time.UnixMilli(at)))
	}
	if took := r.took.Load(); took != 0 {
		f.Last = time.Duration(took)
	}
	return f
}

// record records a finished snapshot. It is a no-op if a newer snapshot has been installed in the
// meantime.
func (r *Stats) record(covered totals, size int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if covered.bytes >= r.covered.Bytes.Load() {
		r.unloadable.clear()
		r.Size.Store(size)
		r.covered.Bytes.Store(covered.bytes)
		r.covered.writes.Store(covered.writes)
	}
}

// State returns the state advertised to peers.
func (r *Stats) State() peer.SnapshotState {
	switch {
	case r.Writing.Load() > 0:
		return peer.WritesSnapshot
	case r.Wants.Load():
		return peer.WantsSnapshot
	}
	return peer.NoSnapshot
}

// LastAt returns when the last local snapshot finished, in Unix seconds.
func (r *Stats) LastAt() int64 { return r.at.Load() }
