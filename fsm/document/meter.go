package document

import (
	"math/bits"

	"github.com/raftkv/raftkv/fsm/workmem"
)

// WorkMeter bounds the work and the temporary memory of operations on documents. An operation stops early once its
// WorkMeter is Exhausted, so the caller must check that before it uses a result. A nil WorkMeter has no limits.
//
// It counts only the work on documents, which has its own limit. A command adds the total to the steps of its
// keyspace.View, which also include the work of the keyspace.
//
// A step is about 10 ns. Prices are replicated behavior, so changing one requires a new cluster version.
type WorkMeter struct {
	Steps    int // spent so far
	MaxSteps int
	Memory   *workmem.Meter // may be nil
}

// Spend charges for work, and reports whether it may be done.
func (b *WorkMeter) Spend(steps int) bool {
	if b == nil {
		return true
	}
	b.Steps += steps
	return !b.Exhausted()
}

// Reserve accounts for temporary memory, and reports whether it may be allocated.
func (b *WorkMeter) Reserve(bytes int) bool { return b == nil || b.Memory.Reserve(bytes) }

// ReserveParsing is like Reserve, for the memory of a parser; see workmem.Meter.Parsing. The caller calls release when
// the parser is done.
func (b *WorkMeter) ReserveParsing(bytes int) (release func(), ok bool) {
	var m *workmem.Meter
	if b != nil {
		m = b.Memory.Parsing()
	}
	return func() { m.Release(bytes) }, m.Reserve(bytes)
}

// Release returns memory that Reserve has granted.
func (b *WorkMeter) Release(bytes int) {
	if b != nil {
		b.Memory.Release(bytes)
	}
}

// Exhausted reports whether steps or memory have been refused.
func (b *WorkMeter) Exhausted() bool {
	return b != nil && (b.Steps > b.MaxSteps || b.Memory.Exceeded())
}

// LookupSteps returns the price of Index or Member.
func (v Value) LookupSteps() int {
	if v.tree != nil {
		return 4 + min(v.Len()/4, 40)
	}
	return 2 + v.Len()/4
}

// EditSteps returns the price of replacing, adding or removing one child.
func (v Value) EditSteps() int {
	if v.tree != nil {
		return 30 + min(v.Len()/2, 90)
	}
	return 8 + v.Len()/4 + len(v.data)/64
}

// ScanSteps returns the price of starting an iteration over the children.
func (v Value) ScanSteps() int {
	if v.tree != nil && v.tree.layout == indexedMembers {
		return 8 + 4*v.Len()
	}
	return 1
}

// PrintSteps returns the price of converting v to text.
func (v Value) PrintSteps() int { return 2 + v.Size()*2/5 }

func sortSteps(n int) int { return n * bits.Len(uint(n)) / 2 }
