package keyspace

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/hash"
)

// Spend charges the running command for work by adding steps to v.Steps. The amount must depend
// only on replicated state and the command's arguments. At cluster versions below feature.FullStepCosts,
// Spend does nothing.
func (v *View) Spend(steps int) {
	if v.ClusterVersion >= feature.FullStepCosts {
		v.Steps += steps
	}
}

// Exhausted reports whether the running command has spent more steps than its script has left, or
// has been refused memory. It will fail, so it may stop with any result.
func (v *View) Exhausted() bool {
	return v.Scripted && v.Steps > v.StepsLeft && v.ClusterVersion >= feature.FullStepCosts || v.Memory.Exceeded()
}

const (
	keySteps   = 4   // visiting one key in an iteration
	flushSteps = 100 // replacing a database
)

// cloneSteps returns the cost of Clone, plus the pages that the next write copies.
func cloneSteps(value Value) int {
	const tree = 60
	switch c := value.(type) {
	case *rope:
		return 20 + len(c.chunks)
	case HashValue, SetValue, ZSetValue:
		if c.(interface{ Small() bool }).Small() {
			return c.Size() / 64
		}
	}
	return tree
}

// Costs of accessing a field in a large hash.
const (
	fieldLookupSteps = 5
	fieldChangeSteps = 20
)

// spendOnLookup charges for finding a field. A small hash is searched linearly.
func (h HashView) spendOnLookup() {
	if h.m.Small() {
		h.v.Spend(h.m.Len() / 3)
	} else {
		h.v.Spend(fieldLookupSteps)
	}
}

// spendOnChange charges for finding and changing a field.
func (h HashView) spendOnChange(name []byte) {
	switch {
	case h.m.Small():
		h.v.Spend(h.m.Len()/3 + h.m.Size()/1024 + deadlineScanSteps(h.m))
	case h.m.Expiring() > 0: // an expiring field is stored in two additional tables
		h.v.Spend(3 * (fieldChangeSteps + len(name)/16))
	default:
		h.v.Spend(fieldChangeSteps + len(name)/16)
	}
}

// deadlineScanSteps returns the cost of scanning the field deadlines of a small hash, which has no
// index.
func deadlineScanSteps(m *hash.Map) int {
	if m.Small() && m.Timed() {
		return m.Len()
	}
	return 0
}

// spendOnIndex charges for updating the deadline index when o is stored. o may be nil.
func (v *View) spendOnIndex(o *object) {
	if o == nil {
		return
	}
	if h, is := o.value.(HashValue); is {
		v.Spend(deadlineScanSteps(h.Map))
	}
}
