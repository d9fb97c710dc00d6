package move

import (
	"fmt"

	"github.com/raftkv/raftkv/tests/model/search"
)

// The rules by which a recovered group takes a kept copy, in addition to ExpectNeedsPurge.
const (
	SenderChecksCopy   Rule = "the source checks after each read that it keeps the copy"
	MissingIsNotServed Rule = "a group with missing slots stays recovered"
	AbandonNeedsPurge  Rule = "REINSTATE waits until an abandoned copy is purged"
)

// TornSlot is the violation of a slot whose keys are from different moments.
const TornSlot = "a recovered group serves a part of a copy"

// slotKeys holds the values of the keys of one slot.
type slotKeys [3]uint8

var (
	keptKeys     = slotKeys{2, 2, absent}
	outdatedKeys = slotKeys{1, absent, 1} // from when the recovered group last had the slot
)

// transfer is a source with a kept copy, and a recovered group that has marked the slot as missing.
type transfer struct {
	source, target           slotKeys
	released                 bool
	receiving, taken, gaveUp bool
	copied                   int
}

// ExploreRecovery is like Explore, for the transfer of a kept copy. The source may release it at any step.
func (m Model) ExploreRecovery() search.Result {
	return search.Space[transfer, string]{
		First: transfer{source: keptKeys, target: outdatedKeys},
		Next:  m.nextTransfer,
		Check: func(t *transfer) string {
			serves := t.taken || !m.has(MissingIsNotServed)
			if serves && t.target != keptKeys || t.gaveUp && t.target != (slotKeys{}) {
				return TornSlot
			}
			return ""
		},
		Format: func(name string, t *transfer) string { return fmt.Sprintf("%-20s %+v", name, *t) },
	}.Explore()
}

func (m *Model) nextTransfer(t *transfer, visit func(string, transfer, string)) {
	next := *t
	try := func(name string, enabled bool, change func()) {
		if next = *t; enabled {
			change()
			visit(name, next, "")
		}
	}
	waiting, purged := !t.receiving && !t.taken && !t.gaveUp, t.target == slotKeys{}
	for key := range t.source {
		try("the source purges", t.released, func() { next.source[key] = absent })
		try("the target purges", waiting, func() { next.target[key] = absent })
		try("COPY", t.receiving && key == t.copied && (!t.released || !m.has(SenderChecksCopy)), func() {
			if next.copied++; t.source[key] != absent {
				next.target[key] = t.source[key]
			}
		})
	}
	try("RELEASE", true, func() { next.released = true })
	try("EXPECT", waiting && (purged || !m.has(ExpectNeedsPurge)), func() { next.receiving, next.copied = true, 0 })
	try("DROP", t.receiving, func() { next.receiving = false })
	try("TAKE", t.receiving && t.copied == len(t.source), func() { next.receiving, next.taken = false, true })
	try("REINSTATE", waiting && t.released && (purged || !m.has(AbandonNeedsPurge)), func() { next.gaveUp = true })
}
