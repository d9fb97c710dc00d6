// Package audit finds out whose state is wrong. It makes digests of a node's state at
// certain places in the log, and compares the digests of all members. It does not call
// other nodes, and does not decide what happens to one that differs: package cluster does
// both.
package audit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"sync"

	"github.com/raftkv/raftkv/fsm"
)

// digestsKept is how many places are remembered.
const digestsKept = 8

// ErrNoDigest says that there is no digest for a place in the log, and that there will be
// none.
var ErrNoDigest = errors.New("this node has no digest of that place in the log")

// Digests makes the digests of one node's state, one at a time.
type Digests struct {
	ctx   context.Context // ends with the node
	spawn func(func())    // runs a function that the node waits for when it stops

	mu      sync.Mutex
	latest  []*Digest // guarded by mu; the newest last
	waiting *Digest   // guarded by mu; the next to be made
	busy    bool      // guarded by mu; one is being made
}

// NewDigests returns a Digests without any. Its work runs by spawn and is given up when ctx ends.
func NewDigests(ctx context.Context, spawn func(func())) *Digests {
	return &Digests{ctx: ctx, spawn: spawn}
}

// Digest is the digest of the state at one place in the log.
type Digest struct {
	Nonce string // of the entry that marks the place
	Index uint64

	// state is kept until the digest is made. At most two states are kept, because data
	// that is replaced in the Machine meanwhile cannot be freed.
	state *fsm.Snapshot
	done  chan struct{} // closed once sum is set, or will never be
	sum   string        // in hexadecimal; empty if it could not be made
}

// Take starts a digest of a state. If an older one still waits, it is dropped: only the
// newest is useful.
func (ds *Digests) Take(nonce string, state *fsm.Snapshot) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	d := &Digest{Nonce: nonce, Index: state.Position().Index, state: state, done: make(chan struct{})}
	ds.latest = append(ds.latest[max(0, len(ds.latest)-digestsKept+1):], d)
	if ds.waiting != nil {
		ds.waiting.finish("")
	}
	ds.waiting = d
	if !ds.busy {
		ds.busy = true
		ds.spawn(ds.work)
	}
}

// work makes the digests that wait.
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
		d.state.Once()
		if _, err := d.state.WriteTo(until{ds.ctx, h}); err == nil {
			sum = hex.EncodeToString(h.Sum(nil))
		}
		d.finish(sum)
	}
}

// finish releases the state and wakes those who wait for the digest.
func (d *Digest) finish(sum string) {
	d.state.Release()
	d.state, d.sum = nil, sum
	close(d.done)
}

// Find returns the digest of the place that an entry with this nonce marks, or nil if there is
// none.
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

// Await waits until the digest is made, and returns it in hexadecimal.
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

// until is a writer that fails once ctx has ended.
type until struct {
	ctx context.Context
	w   io.Writer
}

func (u until) Write(b []byte) (int, error) {
	if err := u.ctx.Err(); err != nil {
		return 0, err
	}
	return u.w.Write(b)
}
