// Package headroom decides whether a large allocation fits into the process's memory. Go's memory
// limit cannot: the runtime allocates first and collects afterwards. The package does not know what
// the memory is for.
package headroom

import (
	"sync"
	"sync/atomic"
)

// The levels that claims may reach, in percent of Process.Usable.
const (
	// usedPercent lies between the levels at which package memory rejects writes and disconnects clients.
	usedPercent = 96
	// residentPercent exceeds the level that the runtime maintains, so that small claims need no Release.
	residentPercent = 103
)

// pacePercent is the share of Process.Usable by which the process may grow before Pace waits.
const pacePercent = 2

// Process connects Claims to the runtime. Sizes are in bytes.
type Process struct {
	Usable   int64        // the part of the memory limit that Go may use
	Used     func() int64 // including garbage
	Resident func() int64 // also including free memory that the OS has not got back
	Collect  func()       // frees the garbage
	Release  func()       // also returns free memory to the OS
}

// Claims grants claims on the free memory, and counts those that are open. It is safe for concurrent use.
type Claims struct {
	p      Process
	usable atomic.Int64 // replaces p.Usable

	claimed     atomic.Int64 // granted, but perhaps not allocated yet
	collecting  sync.Mutex
	collections atomic.Uint64 // started so far
	remaining   atomic.Int64  // resident after the last collection by Pace
}

// New returns Claims of which none is open.
func New(p Process) *Claims {
	h := &Claims{p: p}
	h.SetUsable(p.Usable)
	return h
}

// SetUsable changes Process.Usable. Claims that were granted stay valid.
func (h *Claims) SetUsable(bytes int64) { h.usable.Store(bytes) }

// Claim reports whether n more bytes fit, if necessary after a garbage collection. If so, they count
// as in use until Unclaim.
func (h *Claims) Claim(n int64) bool {
	if n > h.percent(usedPercent) {
		return false
	}
	if h.try(n) {
		return true
	}
	before := h.collections.Load()
	h.collecting.Lock()
	defer h.collecting.Unlock()
	need := h.claimed.Load() + n
	full := h.p.Used()+need > h.percent(usedPercent)
	switch {
	case full && h.collections.Load() != before: // callers that wait together share a collection
	case h.p.Resident()+need > h.percent(residentPercent):
		h.collections.Add(1)
		h.p.Release()
	case full:
		h.collections.Add(1)
		h.p.Collect()
	}
	return h.try(n)
}

// Unclaim ends a claim.
func (h *Claims) Unclaim(n int64) { h.claimed.Add(-n) }

// Pace waits for a collection if the process has grown past its limit. Whoever produces much garbage must call it
// regularly: once the collector takes half of the CPU, as it does on a full node, the runtime no longer slows
// allocations.
func (h *Claims) Pace() {
	if !h.overrun() {
		return
	}
	h.collecting.Lock()
	defer h.collecting.Unlock()
	if h.overrun() {
		h.collections.Add(1)
		h.p.Release()
		h.remaining.Store(h.p.Resident())
	}
}

// Overloaded reports whether the process has grown past its limit, whether or not a collection would help.
func (h *Claims) Overloaded() bool { return h.p.Resident() > h.percent(100+pacePercent) }

// Overdraws reports whether n more bytes would keep the process Overloaded even after a garbage collection.
func (h *Claims) Overdraws(n int64) bool {
	exceeds := func() bool { return h.p.Used()+n > h.percent(100+pacePercent) }
	if !exceeds() {
		return false
	}
	h.collecting.Lock()
	defer h.collecting.Unlock()
	if exceeds() {
		h.collections.Add(1)
		h.p.Release()
	}
	return exceeds()
}

// overrun allows for what the last collection could not free, so that collections do not follow each other.
func (h *Claims) overrun() bool {
	resident := h.p.Resident()
	if resident < h.remaining.Load() {
		h.remaining.Store(resident)
	}
	return resident > max(h.usable.Load(), h.remaining.Load())+h.percent(pacePercent)
}

func (h *Claims) percent(n int64) int64 { return h.usable.Load() / 100 * n }

func (h *Claims) try(n int64) bool {
	for {
		claimed := h.claimed.Load()
		if h.p.Used()+claimed+n > h.percent(usedPercent) || h.p.Resident()+claimed+n > h.percent(residentPercent) {
			return false
		}
		if h.claimed.CompareAndSwap(claimed, claimed+n) {
			return true
		}
	}
}
