package check

import (
	"slices"
	"strings"
)

// masks lists the sets of edge kinds to search for cycles, starting with those that violate the
// weakest isolation level.
var masks = []Edge{WW, WW | WR, WW | WR | RW, WW | RT, WW | WR | RT, WW | WR | RW | RT}

// maxStarts caps the transactions per component that are tried as the start of its shortest cycle.
const maxStarts = 500

// cycles reports the shortest cycle of each component, once, for the first mask that shows it.
func (s *txnSet) cycles(g *graph) []Anomaly {
	if len(g.components(masks[len(masks)-1])) == 0 {
		return nil
	}
	var found []Anomaly
	reported := make(map[int]bool) // nodes of components already reported
	for _, mask := range masks {
		for _, component := range g.components(mask) {
			if slices.ContainsFunc(component, func(n int) bool { return reported[n] }) {
				continue
			}
			for _, n := range component {
				reported[n] = true
			}
			found = append(found, s.describe(g.shortest(component, mask)))
		}
	}
	return found
}

// link is a step of a cycle: a transaction and the edge to the next.
type link struct {
	from int
	edge edge
}

// shortest finds the shortest cycle through the component's transactions. Return nodes do not count
// toward the length.
func (g *graph) shortest(component []int, mask Edge) []link {
	inside := make(map[int]bool, len(component))
	for _, n := range component {
		inside[n] = true
	}
	var best []link
	tried := 0
	for _, n := range component {
		if n >= g.txns || tried == maxStarts || len(best) == 2 {
			break // transaction nodes precede return nodes
		}
		tried++
		if c := g.cycleFrom(n, mask, inside, len(best)); c != nil {
			best = c
		}
	}
	return best
}

// cycleFrom searches breadth-first for a cycle through start. If bound is positive, it looks only
// for shorter cycles.
func (g *graph) cycleFrom(start int, mask Edge, inside map[int]bool, bound int) []link {
	came := make(map[int]link) // how each node was reached first
	level := []int{start}
	for steps := 1; len(level) > 0 && (bound == 0 || steps < bound); steps++ {
		var next []int
		for i := 0; i < len(level); i++ {
			node := level[i]
			for _, e := range g.edges[node] {
				if e.kind&mask == 0 || !inside[e.to] {
					continue
				}
				if e.to == start {
					return g.trace(start, link{node, e}, came)
				}
				if _, seen := came[e.to]; seen {
					continue
				}
				came[e.to] = link{node, e}
				// Edges to return nodes cost nothing.
				if e.to >= g.txns {
					level = append(level, e.to)
				} else {
					next = append(next, e.to)
				}
			}
		}
		level = next
	}
	return nil
}

// trace follows the predecessors of last and returns the cycle of transactions.
func (g *graph) trace(start int, last link, came map[int]link) []link {
	var cycle []link
	to := start
	for l := last; ; l = came[l.from] {
		if l.from < g.txns {
			l.edge.to = to
			cycle = append(cycle, l)
			to = l.from
		}
		if l.from == start {
			break
		}
	}
	slices.Reverse(cycle)
	return cycle
}

// describe names a cycle and explains it.
func (s *txnSet) describe(cycle []link) Anomaly {
	var a Anomaly
	var why []string
	count := make(map[Edge]int)
	for _, l := range cycle {
		count[l.edge.kind]++
		from, to := s.txns[l.from].op, s.txns[l.edge.to].op
		why = append(why, l.edge.explain(from, to))
		a.Ops = append(a.Ops, *from)
	}
	switch {
	case count[RW] > 1:
		a.Name = "G2"
	case count[RW] == 1:
		a.Name = "G-single"
	case count[WR] > 0:
		a.Name = "G1c"
	default:
		a.Name = "G0"
	}
	if count[RT] > 0 {
		a.Name += "-realtime"
	}
	a.Why = "cycle of " + strings.Join(why, ", ")
	return a
}
