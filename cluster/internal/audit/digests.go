// Package audit detects diverged replicas. It computes digests of a node's state at given log
// indexes and compares the digests of all members. Collecting the digests and acting on a mismatch
// is up to the caller.
package audit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/throttle"
	"github.com/raftkv/raftkv/fsm"
)

// maxDigests is how many recent digests are kept.
const maxDigests = 8

// ErrNoDigest means that no digest exists, or ever will, for the requested log index.
var ErrNoDigest = errors.New("this node has no digest of that place in the log")

// Digests computes digests of one node's state, one at a time.
type Digests struct {
	ctx     context.Context // canceled when the node stops
	spawn   func(func())    // starts a goroutine that the node waits for on shutdown
	applied func() uint64   // see NewDigests

	mu      sync.Mutex // guards the fields below
	latest  []*Digest  // oldest first
	waiting *Digest    // next to be computed
	busy    bool       // the worker is running
}

// NewDigests returns an empty Digests. It computes on a goroutine started by spawn, until ctx is
// done. applied returns a count of the node's applied entries and its clients' reads from disk. A digest is throttled
// while it changes.
func NewDigests(ctx context.Context, spawn func(func()), applied func() uint64) *Digests {
	return &Digests{ctx: ctx, spawn: spawn, applied: applied}
}

// Digest is a hash of the state at one log index.
type Digest struct {
	Nonce string // identifies the log entry that requested the digest
	Index uint64

	// state is held until the digest is computed. At most two are held at a time, because each pins
	// data that the state machine has since replaced.
	state *fsm.Snapshot
	done  chan struct{} // closed once sum is final
	sum   string        // hex; empty on failure
}

// Take starts computing the digest of state. It supersedes any digest that is still queued.
func (ds *Digests) Take(nonce string, state *fsm.Snapshot) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	d := &Digest{Nonce: nonce, Index: state.Position().Index, state: state, done: make(chan struct{})}
	ds.latest = append(ds.latest[max(0, len(ds.latest)-maxDigests+1):], d)
	if ds.waiting != nil {
		ds.waiting.finish("")
	}
	ds.waiting = d
	if !ds.busy {
		ds.busy = true
		ds.spawn(ds.work)
	}
}

// work computes queued digests until none is left.
func (ds *Digests) work() {
	for {
		ds.mu.Lock()
		d := ds.waiting
		ds.waiting, ds.busy = nil, d != nil
		ds.mu.Unlock()
		if d == nil {
			return
		}
		h, sum := sha256.New(), ""
		d.state.SinglePass()
		load := writeLoad{applied: ds.applied, now: time.Now}
		if _, err := d.state.WriteTo(throttle.NewWriter(ds.ctx, h, load.urgency)); err == nil {
			sum = hex.EncodeToString(h.Sum(nil))
		}
		d.finish(sum)
	}
}

// finish releases the state and wakes the digest's waiters.
func (d *Digest) finish(sum string) {
	d.state.Release()
	d.state, d.sum = nil, sum
	close(d.done)
}

// Find returns the digest requested by the log entry with the given nonce, or nil.
func (ds *Digests) Find(nonce string) *Digest {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, d := range ds.latest {
		if d.Nonce == nonce {
			return d
		}
	}
	return nil
}

// Await blocks until the digest is computed and returns it in hex.
func (d *Digest) Await(ctx context.Context) (sum string, err error) {
	select {
	case <-d.done:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	if d.sum == "" {
		return "", ErrNoDigest
	}
	return d.sum, nil
}

// quietAfter is how long no entry must have been applied before a digest runs at full speed.
const quietAfter = 500 * time.Millisecond

// writeLoad throttles a digest while entries are being applied. All members compute it at once, so
// at full speed it would delay every step of a write by a scheduler's time slice.
type writeLoad struct {
	applied func() uint64
	now     func() time.Time

	index   uint64    // the last result of applied
	changed time.Time // when index was first seen
}

// urgency returns the fraction of the throttle's sleeps to skip.
func (l *writeLoad) urgency() float64 {
	index, now := l.applied(), l.now()
	if index != l.index || l.changed.IsZero() {
		l.index, l.changed = index, now
	}
	if now.Sub(l.changed) >= quietAfter {
		return 1
	}
	return 0
}
