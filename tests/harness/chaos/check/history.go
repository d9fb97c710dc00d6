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
	Slack float64       `json:"slack"` // how wrong a machine's monotonic clock may run
	Lag   time.Duration `json:"lag"`   // what failovers may take from it, and how late an expired key may go
	Lead  time.Duration `json:"lead"`  // what another leader, whose guess at the clock is late or early, may add to it, and rounding; a cold start adds what wall clocks jumped
}

// DefaultTTLBounds holds for runs whose wall clocks do not jump before a cold start.
var DefaultTTLBounds = TTLBounds{Slack: 0.01, Lag: 5 * time.Second, Lead: 100 * time.Millisecond}

// Meta says what run a history is of.
type Meta struct {
	Seed    uint64            `json:"seed"`
	Started time.Time         `json:"started"`
	Nodes   []string          `json:"nodes,omitempty"` // in the order in which the pictures show them
	TTL     TTLBounds         `json:"ttl"`             // zero: DefaultTTLBounds
	Notes   map[string]string `json:"notes,omitempty"` // anything worth keeping: flags, build, commit
}

// These Kinds of a Fault are no faults, but what checkers and pictures have to know.
const (
	// Leading says that the node led during that time.
	Leading = "leader"
	// Quiet says that nothing was wrong with any node, and that the service was back.
	Quiet = "quiet"
	// Ended is the moment in which a node's process ended, for any reason.
	Ended = "ended"
)

// Fault is something that was done to a node during an interval.
type Fault struct {
	Node string `json:"node"`           // "" is every node
	Kind string `json:"kind"`           // "kill", "pause", "isolate", "clock", …, or Leading; one colour each
	Note string `json:"note,omitempty"` // shown when the mouse rests on it
	From int64  `json:"from"`           // ns since the history began
	To   int64  `json:"to"`             // 0: it never ended. Equal to From: a moment
}

// Final is the data of a node at the end, by key. Keys that it does not have may be absent or Nil.
type Final map[string]Value

// History is a run: its operations, its faults, and the data of the nodes at the end.
// All methods may be called by several goroutines.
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

// Now is the time that Op.Call, Op.Return and Fault count in: monotonic ns since
// NewHistory.
func (h *History) Now() int64 { return int64(time.Since(h.began)) }

// At is what Now was, or will be, at another time.
func (h *History) At(t time.Time) int64 { return int64(t.Sub(h.began)) }

// Record adds an operation that has ended, and numbers it. The slices of op must not be changed
// afterwards.
func (h *History) Record(op Op) {
	h.mu.Lock()
	defer h.mu.Unlock()
	op.ID = len(h.ops)
	h.ops = append(h.ops, op)
}

// AddFault adds a fault that is over.
func (h *History) AddFault(f Fault) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.faults = append(h.faults, f)
}

// SetFinal notes the data of a node at the end.
func (h *History) SetFinal(node string, state Final) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.finals[node] = state
}

// Meta says what run this is.
func (h *History) Meta() Meta {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.meta
}

// Len is the number of operations so far.
func (h *History) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.ops)
}

// Ops are the operations so far, in the order in which they were recorded.
func (h *History) Ops() []Op {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.ops)
}

// Faults are the faults so far.
func (h *History) Faults() []Fault {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.faults)
}

// Finals are the final states noted so far, by node.
func (h *History) Finals() map[string]Final {
	h.mu.Lock()
	defer h.mu.Unlock()
	finals := make(map[string]Final, len(h.finals))
	for node, state := range h.finals {
		finals[node] = state
	}
	return finals
}

// ttlBounds are the bounds of the run.
func (h *History) ttlBounds() TTLBounds {
	if b := h.Meta().TTL; b != (TTLBounds{}) {
		return b
	}
	return DefaultTTLBounds
}
