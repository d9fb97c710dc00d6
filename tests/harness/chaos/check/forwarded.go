package check

import (
	"fmt"
	"slices"
	"strings"
)

// Forwarding counts the operations of clients pinned to one node's forwarding port. They are
// checked like any other operation.
type Forwarding struct {
	Asked int // at any node
	// Outcome counts the operations that were actually forwarded, because their node was not the
	// leader when they started. Leadership is sampled only a few times a second, so the counts are
	// approximate.
	Outcome map[Outcome]int
	Writes  int // acknowledged writes
	Told    int // unknown outcomes for which the node replied UNKNOWN
}

func countForwarded(h *History) Forwarding {
	f := Forwarding{Outcome: map[Outcome]int{}}
	reigns := slices.DeleteFunc(h.Faults(), func(f Fault) bool { return f.Kind != Leading })
	for _, op := range h.Ops() {
		if !op.Forwarded {
			continue
		}
		f.Asked++
		if slices.ContainsFunc(reigns, func(r Fault) bool { return r.Node == op.Node && r.From <= op.Call && op.Call <= r.To }) {
			continue
		}
		f.Outcome[op.Outcome]++
		switch {
		case op.Outcome == OK && !op.reads():
			f.Writes++
		case op.Outcome == Unknown && strings.HasPrefix(op.Error, "UNKNOWN "):
			f.Told++
		}
	}
	return f
}

// String returns the counts in one line.
func (f Forwarding) String() string {
	o := f.Outcome
	return fmt.Sprintf("%d operations at followers, %d more at leaders: %d ok (%d writes), %d failed, %d unknown (%d answered UNKNOWN, the others had no reply)",
		o[OK]+o[Failed]+o[Unknown], f.Asked-o[OK]-o[Failed]-o[Unknown], o[OK], f.Writes, o[Failed], o[Unknown], f.Told)
}
