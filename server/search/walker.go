package search

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

const (
	// A scan that has maxFound keys waiting gets no more, and no scan does once all have maxFoundBytes.
	maxFound, maxFoundBytes = 2 * strideKeys, 4 << 20
	// Every seniorTurn-th stride serves the oldest scan, so that new scans cannot starve it.
	seniorTurn = 4
)

// A walk is a range of positions [from, to) whose keys have yet to be visited.
type walk struct{ from, to uint64 }

func walkOf(r shard.Range) walk {
	return walk{uint64(r.First) * keyspace.PositionsPerSlot, uint64(r.Last+1) * keyspace.PositionsPerSlot}
}

// A walker finds the existing keys of indexes. The keyspace is not ordered by name, so that takes a pass over all keys,
// which the scans at the same position share. The lowest position goes first, so later scans catch up and join. A scan
// whose index cannot keep up falls behind, and then costs a pass of its own. It is safe for concurrent use.
type walker struct {
	e      *Engine
	hungry chan struct{} // signaled when a scan can take keys again
	bytes  atomic.Int64  // of the found keys

	mu       sync.Mutex // its holder must not open a view
	scans    []*scan    // those with walks, oldest first
	byPrefix prefixMap[[]*scan]
	requests uint64
	strides  int
	running  bool
}

// A scan is the walks of one index.
type scan struct {
	prefixes []string
	wake     chan<- struct{} // signaled when there are enough keys, or all
	progress atomic.Uint64   // the bits of a float64: the fraction of the keyspace that needs no walk

	// The walker's lock guards the remaining fields.
	walks     []walk
	request   uint64 // the number of the latest; only a view that was opened afterwards may serve it
	found     []string
	bytes     int64 // the share of found in the walker's bytes
	receiving bool  // it takes part in the current stride
}

// request adds walks to s.
func (w *walker) request(s *scan, walks ...walk) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(s.walks) == 0 {
		w.scans = append(w.scans, s)
		for _, p := range s.prefixes {
			w.byPrefix.set(p, append(w.byPrefix.values[p], s))
		}
	}
	w.requests++
	s.walks, s.request = append(s.walks, walks...), w.requests
	s.publish()
	if notify(w.hungry); !w.running {
		w.running = w.e.Go(w.run)
	}
}

// cancel forgets the walks and keys of s.
func (w *walker) cancel(s *scan) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(s.walks) > 0 {
		w.retire(s)
	}
	w.bytes.Add(-s.bytes)
	s.found, s.bytes = nil, 0
	notify(w.hungry)
}

// take moves the keys that s has found into a set, and reports whether it will find more.
func (w *walker) take(s *scan, into *keySet) (more bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, key := range s.found {
		into.add(key)
	}
	if s.found != nil {
		w.bytes.Add(-s.bytes)
		s.found, s.bytes = nil, 0
		notify(w.hungry)
	}
	return len(s.walks) > 0
}

func (w *walker) retire(s *scan) {
	is := func(other *scan) bool { return other == s }
	s.walks, w.scans = nil, slices.DeleteFunc(w.scans, is)
	for _, p := range s.prefixes {
		if rest := slices.DeleteFunc(w.byPrefix.values[p], is); len(rest) > 0 {
			w.byPrefix.set(p, rest)
		} else {
			w.byPrefix.remove(p)
		}
	}
}

// run walks until no scan is left.
func (w *walker) run() {
	ctx := w.e.Stopping
	for ctx.Err() == nil {
		w.mu.Lock()
		requests, running := w.requests, len(w.scans) > 0
		w.running = running
		if w.mu.Unlock(); !running {
			return
		}
		advanced := false
		w.e.onWorker(ctx, func() {
			v := w.e.Machine.PinState(nil)
			defer v.Close()
			advanced = w.stride(v, requests)
		})
		if !advanced {
			select {
			case <-w.hungry:
			case <-ctx.Done():
			}
		}
	}
}

// stride advances the scans at one position, and reports whether any could take keys. v follows the given request.
func (w *walker) stride(v *fsm.PinnedState, request uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	at, ok := w.choose(request)
	if !ok {
		return false
	}
	var receivers []*scan
	full, before := false, w.bytes.Load()
	deliver := func(key []byte) {
		receivers = receivers[:0]
		w.byPrefix.each(key, func(list []*scan) {
			for _, s := range list {
				if s.receiving {
					receivers = append(receivers, s)
				}
			}
		})
		if len(receivers) == 0 {
			return
		}
		name, share := string(key), int64(2*stringHeaderBytes+len(key)/len(receivers))
		for _, s := range receivers {
			s.found, s.bytes = append(s.found, name), s.bytes+share
			full = full || len(s.found) >= maxFound
		}
		full = w.bytes.Add(share*int64(len(receivers))) > before+maxFoundBytes/4 || full
	}
	const step = 32
	for visits := 0; at.from < at.to && visits < strideVisits && !full; visits += step {
		at.from = v.Keys.EachCollection(at.from, at.to, step, deliver)
	}
	w.advance(at.from)
	return true
}

// choose marks the scans of the next stride, and returns the positions that it may cover.
func (w *walker) choose(request uint64) (at walk, ok bool) {
	if w.bytes.Load() > maxFoundBytes {
		return at, false
	}
	ready := func(s *scan) bool { return s.request <= request && len(s.found) < maxFound }
	at = walk{math.MaxUint64, math.MaxUint64}
	w.strides++
	for _, s := range w.scans {
		if ready(s) && !(ok && w.strides%seniorTurn == 0) {
			at.from, ok = min(at.from, s.walks[0].from), true
		}
	}
	for _, s := range w.scans {
		switch next := s.walks[0]; {
		case next.from > at.from: // stop there, so that s can join
			at.to = min(at.to, next.from)
		case next.from == at.from && ready(s):
			s.receiving, at.to = true, min(at.to, next.to)
		}
	}
	return at, ok
}

// advance ends a stride that has reached a position.
func (w *walker) advance(to uint64) {
	var finished []*scan
	crowded := w.bytes.Load() > maxFoundBytes/2
	for _, s := range w.scans {
		if s.receiving {
			if s.receiving, s.walks[0].from = false, to; to == s.walks[0].to {
				s.walks = s.walks[1:]
			}
			s.publish()
		}
		if len(s.walks) == 0 {
			finished = append(finished, s)
		}
		if len(s.walks) == 0 || len(s.found) >= strideKeys || crowded && s.found != nil {
			notify(s.wake)
		}
	}
	for _, s := range finished {
		w.retire(s)
	}
}

func (s *scan) publish() {
	left := 0.0
	for _, w := range s.walks {
		left += float64(w.to - w.from)
	}
	s.progress.Store(math.Float64bits(max(1-left/(resp.Slots*keyspace.PositionsPerSlot), 0)))
}
