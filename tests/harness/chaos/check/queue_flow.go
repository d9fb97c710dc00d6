package check

import (
	"fmt"
	"slices"
)

// missing checks that pops and moves with unknown outcomes account for all missing elements. Each
// such call may have taken one element, and a move passes it to another list, where another call
// may have taken it. This is a flow problem from the missing elements through the calls to a sink.
// It returns the number of missing elements and of such calls.
func (q *queues) missing() (gone, hands int) {
	f := &flow{node: map[string]int{}}
	var takers []*Op
	for i := range q.ops {
		op := &q.ops[i]
		if (op.Kind != Pop && op.Kind != Move) || op.Outcome != Unknown || q.nothingTaken(op) {
			continue
		}
		takers = append(takers, op)
		f.join(taker(op), "has "+taker(op), 1)
		if op.Kind == Pop {
			f.join("has "+taker(op), sink, 1)
			f.joinLists(op, op.Keys)
		} else {
			f.join("has "+taker(op), "list "+op.Keys[1], 1)
			f.joinLists(op, op.Keys[:1])
		}
	}
	var lost []*residency
	for _, list := range sortedKeys(q.residencies) {
		for _, element := range sortedKeys(q.residencies[list]) {
			s := q.residencies[list][element]
			if s.in == nil {
				q.appeared(s, f)
			}
			if s.in != nil && s.out == nil && !s.held && (s.in.Outcome == OK || q.elsewhere(s) != nil) {
				lost = append(lost, s)
			}
		}
	}
	for _, s := range lost {
		start := "element " + s.list + " " + s.element
		for _, op := range takers {
			if q.mayHave(op, s) {
				f.join(start, taker(op), 1)
			}
		}
		if !f.push(f.id(start), map[int]bool{}) {
			q.addAnomaly("lost", s.list, s.element+" is missing, and no client can have taken it", s.in)
		}
	}
	return len(lost), len(takers)
}

func taker(op *Op) string { return fmt.Sprintf("taker %d", op.ID) }

// mayHave reports whether a call with an unknown outcome may have taken an element.
func (q *queues) mayHave(op *Op, s *residency) bool {
	if op.Kind == Move {
		if op.Keys[0] != s.list {
			return false
		}
		if now := q.elsewhere(s); now != nil && now.list != op.Keys[1] {
			return false
		}
	} else if q.elsewhere(s) != nil || !slices.Contains(op.Keys, s.list) {
		return false
	}
	left := op.Return + maxDisconnectLag
	return op.Broken != Left || s.in.Call < left || !q.faultFree(op.Call, left)
}

// elsewhere returns the element's residency in another list that no acknowledged move explains.
func (q *queues) elsewhere(s *residency) *residency {
	for list, residencies := range q.residencies {
		if other := residencies[s.element]; list != s.list && other != nil && other.in == nil {
			return other
		}
	}
	return nil
}

// appeared handles an element that reached a list without a known cause. If it is missing from its
// previous list, a call with an unknown outcome may have moved it.
func (q *queues) appeared(s *residency, f *flow) {
	push := q.pushed[s.element]
	switch {
	case push == nil:
		q.addAnomaly("phantom", s.list, "nobody pushed "+s.element, s.out)
		return
	case push.Outcome == Failed:
		q.addAnomaly("phantom", s.list, s.element+" was pushed by a call that failed", push, s.out)
		return
	}
	if from := q.residency(push.Key, s.element); from == s || from.out != nil || from.held {
		q.addAnomaly("doubled", s.list, s.element+" is in two places", push, from.out, s.out)
		return
	}
	f.join("list "+s.list, sink, 1)
}

// sink is the sink node of the flow network.
const sink = "sink"

// flow is a flow network whose capacities count elements.
type flow struct {
	node  map[string]int
	edges [][]*pipe // by source node
}

type pipe struct {
	to, capacity int
	back         *pipe
}

func (f *flow) id(name string) int {
	if _, known := f.node[name]; !known {
		f.node[name] = len(f.edges)
		f.edges = append(f.edges, nil)
	}
	return f.node[name]
}

func (f *flow) join(from, to string, capacity int) {
	a, b := f.id(from), f.id(to)
	forward, back := &pipe{to: b, capacity: capacity}, &pipe{to: a}
	forward.back, back.back = back, forward
	f.edges[a], f.edges[b] = append(f.edges[a], forward), append(f.edges[b], back)
}

// joinLists lets a client take what another client may have moved to one of the lists.
func (f *flow) joinLists(op *Op, lists []string) {
	for _, list := range lists {
		f.join("list "+list, taker(op), 1)
	}
}

// push searches for an augmenting path from a node to the sink, sends one element along it, and
// reports whether it found a path.
func (f *flow) push(at int, seen map[int]bool) bool {
	if at == f.id(sink) {
		return true
	}
	seen[at] = true
	for _, p := range f.edges[at] {
		if p.capacity > 0 && !seen[p.to] && f.push(p.to, seen) {
			p.capacity--
			p.back.capacity++
			return true
		}
	}
	return false
}
