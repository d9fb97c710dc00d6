package check

import (
	"fmt"
	"slices"
	"strings"
)

// Forwarding counts the operations of clients that stayed at one node. The checkers of their
// workloads judge them like all others.
type Forwarding struct {
	Asked int // at any node
	// Outcome counts those that were really forwarded: their node did not lead when they began.
	// The run looks who leads only a few times a second, so some may be counted wrongly.
	Outcome map[Outcome]int
	Writes  int // of the acknowledged ones
	Told    int // of the unknown ones, those that the node answered with UNKNOWN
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

// String is the counts in one line.
func (f Forwarding) String() string {
	o := f.Outcome
	return fmt.Sprintf("%d operations at followers, %d more at leaders: %d ok (%d writes), %d failed, %d unknown (%d answered UNKNOWN, the others had no reply)",
		o[OK]+o[Failed]+o[Unknown], f.Asked-o[OK]-o[Failed]-o[Unknown], o[OK], f.Writes, o[Failed], o[Unknown], f.Told)
}
