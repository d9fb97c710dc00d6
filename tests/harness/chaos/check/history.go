package check

import (
	"slices"
	"sync"
	"time"
)

// TTLBounds is how much the clock that expires keys may differ from that of the clients. While
// the clients' clock advances by d, the server's clock advances by at least d*(1-Slack) - Lag
// and at most d*(1+Slack) + Lead.
type TTLBounds struct {
	Slack float64       `json:"slack"` // maximum rate error of a monotonic clock
	Lag   time.Duration `json:"lag"`   // time lost in failovers, plus the delay in removing an expired key
	Lead  time.Duration `json:"lead"`  // time gained from a new leader's clock estimate and from rounding; a cold start adds any wall clock jump
}

// DefaultTTLBounds holds for runs whose wall clocks do not jump before a cold start.
var DefaultTTLBounds = TTLBounds{Slack: 0.01, Lag: 5 * time.Second, Lead: 100 * time.Millisecond}

// Meta describes the run that produced a history.
type Meta struct {
	Seed    uint64            `json:"seed"`
	Started time.Time         `json:"started"`
	Nodes   []string          `json:"nodes,omitempty"` // in display order
	TTL     TTLBounds         `json:"ttl"`             // zero: DefaultTTLBounds
	Busy    bool              `json:"busy,omitempty"`  // the machine may delay a blocked client for any time
	Notes   map[string]string `json:"notes,omitempty"` // anything worth keeping: flags, build, commit
}

// These Fault kinds are not faults, but events that checkers and timelines need.
const (
	// Leading marks an interval in which the node was the leader.
	Leading = "leader"
	// Quiet marks an interval in which all nodes were healthy and service was available.
	Quiet = "quiet"
	// Ended marks the exit of a node's process, for any reason.
	Ended = "ended"
)

// Fault is a fault injected on a node during an interval.
type Fault struct {
	Node string `json:"node"`           // "" is every node
	Kind string `json:"kind"`           // "kill", "pause", "isolate", "clock", …, or Leading; one colour each
	Note string `json:"note,omitempty"` // shown as a tooltip
	From int64  `json:"from"`           // ns since the history began
	To   int64  `json:"to"`             // 0 if never healed; equal to From for an instant
}

// Final is a node's final state, by key. Missing keys may be absent or Nil.
type Final map[string]Value

// History records a run's operations, faults and final node states. It is safe for concurrent use.
type History struct {
	began time.Time

	mu     sync.Mutex
	meta   Meta             // guarded by mu
	ops    []Op             // guarded by mu
	faults []Fault          // guarded by mu
	finals map[string]Final // guarded by mu; by node
}

// NewHistory begins a history now. Meta.Started is set if it is zero.
func NewHistory(meta Meta) *History {
	began := time.Now()
	if meta.Started.IsZero() {
		meta.Started = began
	}
	return &History{began: began, meta: meta, finals: make(map[string]Final)}
}

// Now returns the monotonic nanoseconds since NewHistory, the time base of Op and Fault.
func (h *History) Now() int64 { return int64(time.Since(h.began)) }

// At converts t to the time base of Now. It counts back from the present, so a time from another process, which has no
// monotonic reading, is not shifted by earlier corrections of the system clock.
func (h *History) At(t time.Time) int64 {
	now := time.Now()
	return int64(now.Sub(h.began) - now.Sub(t))
}

// Record adds a finished operation and assigns its ID. The caller must not modify op's slices
// afterwards.
func (h *History) Record(op Op) {
	h.mu.Lock()
	defer h.mu.Unlock()
	op.ID = len(h.ops)
	h.ops = append(h.ops, op)
}

// AddFault records a healed fault.
func (h *History) AddFault(f Fault) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.faults = append(h.faults, f)
}

// SetFinal records a node's final state.
func (h *History) SetFinal(node string, state Final) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.finals[node] = state
}

// Meta returns the run's metadata.
func (h *History) Meta() Meta {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.meta
}

// Len returns the number of operations so far.
func (h *History) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.ops)
}

// Ops returns the operations so far, in the order in which they were recorded.
func (h *History) Ops() []Op {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.ops)
}

// Faults returns the faults so far.
func (h *History) Faults() []Fault {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.faults)
}

// Finals returns the final states noted so far, by node.
func (h *History) Finals() map[string]Final {
	h.mu.Lock()
	defer h.mu.Unlock()
	finals := make(map[string]Final, len(h.finals))
	for node, state := range h.finals {
		finals[node] = state
	}
	return finals
}

// ttlBounds returns the bounds of the run.
func (h *History) ttlBounds() TTLBounds {
	if b := h.Meta().TTL; b != (TTLBounds{}) {
		return b
	}
	return DefaultTTLBounds
}
