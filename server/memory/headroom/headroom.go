// Package headroom decides whether a large allocation fits into the process's memory. Go's memory
// limit cannot: the runtime allocates first and collects afterwards. The package does not know what
// the memory is for.
package headroom

import (
	"sync"
	"sync/atomic"
)

// maxPercent is the share of the usable memory that claims may fill. It lies between the levels at
// which package memory rejects writes and disconnects clients.
const maxPercent = 96

// A Heap grants claims on the free memory. It is safe for concurrent use.
type Heap struct {
	limit   int64
	size    func() int64
	collect func()

	claimed    atomic.Int64 // granted, but perhaps not allocated yet
	collecting sync.Mutex
}

// New returns a Heap for a process that may use the given bytes. size returns the memory in use,
// including garbage. collect runs a garbage collection and waits for it.
func New(usable int64, size func() int64, collect func()) *Heap {
	return &Heap{limit: usable / 100 * maxPercent, size: size, collect: collect}
}

// Claim reports whether n more bytes fit, if necessary after a garbage collection. If so, they count
// as in use until Unclaim.
func (h *Heap) Claim(n int64) bool {
	if n > h.limit {
		return false
	}
	if h.try(n) {
		return true
	}
	h.collecting.Lock()
	defer h.collecting.Unlock()
	if h.try(n) { // another caller has collected
		return true
	}
	h.collect()
	return h.try(n)
}

// Unclaim ends a claim.
func (h *Heap) Unclaim(n int64) { h.claimed.Add(-n) }

func (h *Heap) try(n int64) bool {
	for {
		claimed := h.claimed.Load()
		if h.size()+claimed+n > h.limit {
			return false
		}
		if h.claimed.CompareAndSwap(claimed, claimed+n) {
			return true
		}
	}
}
