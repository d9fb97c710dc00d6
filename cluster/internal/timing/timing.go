// Package timing aggregates the latencies of a node's disk, state machine and peers. Callers
// measure them, once per log entry or RPC. Recording takes a mutex and does not allocate, and the
// package has no goroutines or timers.
package timing

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// maxPeers limits the tracked peers. Beyond it, the peer that has been silent longest is dropped.
const maxPeers = 64

// Recorder holds a node's timings. The zero value is ready to use, and it is safe for concurrent
// use.
type Recorder struct {
	mu           sync.Mutex // guards the fields below
	fsync, apply series
	peers        []*peer // sorted by ID
}

type peer struct {
	id             string
	roundTrip, ack series
	acked          uint64    // last index of the latest acknowledged append
	seen           time.Time // time of the latest sample of either series
}

// Fsync records a durable write that started and ended at the given times.
func (r *Recorder) Fsync(start, end time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fsync.add(end, end.Sub(start))
}

// Apply records the execution of a log entry.
func (r *Recorder) Apply(start, end time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.apply.add(end, end.Sub(start))
}

// RoundTrip records an RPC to member id that did not wait for a disk.
func (r *Recorder) RoundTrip(id string, start, end time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.peerLocked(id, end).roundTrip.add(end, end.Sub(start))
}

// Ack records that follower id has stored the entries up to index, which were sent at start.
func (r *Recorder) Ack(id string, index uint64, start, end time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.peerLocked(id, end)
	p.acked = index
	p.ack.add(end, end.Sub(start))
}

// Fill sets t.Disk and, if this node proposed the entry, appends to t.Followers. It uses the latest
// samples, so it must be called when the entry is applied. Followers may include former members.
func (r *Recorder) Fill(t *api.Trace) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t.Disk = r.fsync.last
	if t.Proposed.IsZero() {
		return
	}
	for _, p := range r.peers {
		f := api.FollowerAck{ID: p.id, Took: -1, RoundTrip: p.roundTrip.last}
		if at := p.ack.lastAt; p.acked >= t.Index && !at.Before(t.Proposed) && !at.After(t.Committed) {
			f.Took = at.Sub(t.Proposed)
		}
		t.Followers = append(t.Followers, f)
	}
}

// Retain drops the peers for which isMember returns false. isMember must not call the Recorder.
func (r *Recorder) Retain(isMember func(id string) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.peers = slices.DeleteFunc(r.peers, func(p *peer) bool { return !isMember(p.id) })
}

// RecentFsync summarizes the latest durable writes.
func (r *Recorder) RecentFsync(now time.Time) api.Recent {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fsync.summary(now).Recent
}

// Timings returns a copy of the timings.
func (r *Recorder) Timings(now time.Time) api.Timings {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := api.Timings{Fsync: r.fsync.summary(now), Apply: r.apply.summary(now)}
	for _, p := range r.peers {
		t.Peers = append(t.Peers, api.PeerTimings{ID: p.id, RoundTrip: p.roundTrip.summary(now), Ack: p.ack.summary(now)})
	}
	return t
}

// peerLocked returns the record of member id, creating it if needed.
func (r *Recorder) peerLocked(id string, now time.Time) *peer {
	for _, p := range r.peers {
		if p.id == id {
			p.seen = now
			return p
		}
	}
	if len(r.peers) == maxPeers {
		oldest := slices.MinFunc(r.peers, func(a, b *peer) int { return a.seen.Compare(b.seen) })
		r.peers = slices.DeleteFunc(r.peers, func(p *peer) bool { return p == oldest })
	}
	p := &peer{id: id, seen: now}
	r.peers = append(r.peers, p)
	slices.SortFunc(r.peers, func(a, b *peer) int { return cmp.Compare(a.id, b.id) })
	return p
}
