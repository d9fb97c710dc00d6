package check

import (
	"fmt"
	"slices"
)

// missing finds out whether clients with an unknown outcome explain all elements that are gone.
// Each may have taken one; one that moves elements puts it into another list, where the next
// may have taken it. So this is a flow from the elements that are gone, through the clients,
// to where elements may end. It returns how many are gone, and how many such clients there are.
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
	var lost []*stay
	for _, list := range sortedKeys(q.stays) {
		for _, element := range sortedKeys(q.stays[list]) {
			s := q.stays[list][element]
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
			q.find("lost", s.list, s.element+" is gone, and nobody can have taken it", s.in)
		}
	}
	return len(lost), len(takers)
}

func taker(op *Op) string { return fmt.Sprintf("taker %d", op.ID) }

// mayHave says whether a client with an unknown outcome may have taken an element.
func (q *queues) mayHave(op *Op, s *stay) bool {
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
	left := op.Return + farewell
	return op.Broken != Left || s.in.Call < left || !q.quiet(op.Call, left)
}

// elsewhere is the stay to which an element came without anybody who says that he moved it.
func (q *queues) elsewhere(s *stay) *stay {
	for list, stays := range q.stays {
		if other := stays[s.element]; list != s.list && other != nil && other.in == nil {
			return other
		}
	}
	return nil
}

// appeared deals with an element that came to a list without a known reason. A client with an
// unknown outcome may have moved it there, if it is gone from where it was.
func (q *queues) appeared(s *stay, f *flow) {
	push := q.pushed[s.element]
	switch {
	case push == nil:
		q.find("phantom", s.list, "nobody pushed "+s.element, s.out)
		return
	case push.Outcome == Failed:
		q.find("phantom", s.list, s.element+" was refused when it was pushed", push, s.out)
		return
	}
	if from := q.stay(push.Key, s.element); from == s || from.out != nil || from.held {
		q.find("doubled", s.list, s.element+" is in two places", push, from.out, s.out)
		return
	}
	f.join("list "+s.list, sink, 1)
}

// sink is where elements end.
const sink = "sink"

// flow is a network in which each edge carries so many elements.
type flow struct {
	node  map[string]int
	edges [][]*pipe // by the node where they begin
}

type pipe struct {
	to, room int
	back     *pipe
}

func (f *flow) id(name string) int {
	if _, known := f.node[name]; !known {
		f.node[name] = len(f.edges)
		f.edges = append(f.edges, nil)
	}
	return f.node[name]
}

func (f *flow) join(from, to string, room int) {
	a, b := f.id(from), f.id(to)
	there, back := &pipe{to: b, room: room}, &pipe{to: a}
	there.back, back.back = back, there
	f.edges[a], f.edges[b] = append(f.edges[a], there), append(f.edges[b], back)
}

// joinLists lets a client take what another client may have moved to one of the lists.
func (f *flow) joinLists(op *Op, lists []string) {
	for _, list := range lists {
		f.join("list "+list, taker(op), 1)
	}
}

// push sends one more element from a node to the sink, where need be by sending others another
// way. It says whether that was possible.
func (f *flow) push(at int, seen map[int]bool) bool {
	if at == f.id(sink) {
		return true
	}
	seen[at] = true
	for _, p := range f.edges[at] {
		if p.room > 0 && !seen[p.to] && f.push(p.to, seen) {
			p.room--
			p.back.room++
			return true
		}
	}
	return false
}
