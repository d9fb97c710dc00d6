package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// maxDisconnectLag is how long a healthy node may take to notice a client's disconnect.
const maxDisconnectLag = int64(500 * time.Millisecond)

// residency is an element's time in one list.
type residency struct {
	list, element string
	in, out       *Op  // the operations that added and removed it, if known
	held          bool // it was still there at the end
}

// queues are all lists of a history.
type queues struct {
	*subhistory
	residencies map[string]map[string]*residency // by list and element
	pushed      map[string]*Op                   // by element
}

// checkQueues checks that every pushed element was popped once, is still queued, or may have gone
// to a call with an unknown outcome:
//
//   - No element is popped twice, popped but still queued, or popped without being pushed.
//   - Each missing element needs its own call that may have taken it. A call took nothing if a
//     running node closed its connection without replying. A client that disconnected takes nothing
//     pushed later.
//   - Elements are popped in the real-time order of their pushes.
//   - No client gets an empty reply, or stays blocked, while an element is available.
func checkQueues(s *subhistory) DeliveryReport {
	q := &queues{subhistory: s, residencies: map[string]map[string]*residency{}, pushed: map[string]*Op{}}
	q.follow()
	q.end()
	gone, hands := q.missing()
	for _, list := range sortedKeys(q.residencies) {
		q.order(list)
	}
	empty := q.checkEmptyReplies()
	return s.report("%d elements, %d taken by clients with an unknown outcome (%d such clients), %d empty replies", len(q.pushed), gone, hands, empty)
}

// addList registers a list.
func (q *queues) addList(list string) {
	if q.residencies[list] == nil {
		q.residencies[list] = map[string]*residency{}
	}
}

func (q *queues) residency(list, element string) *residency {
	q.addList(list)
	if q.residencies[list][element] == nil {
		q.residencies[list][element] = &residency{list: list, element: element}
	}
	return q.residencies[list][element]
}

// follow records where each element went.
func (q *queues) follow() {
	for i := range q.ops {
		op := &q.ops[i]
		for _, list := range op.Stored() {
			q.addList(list)
		}
		if op.Kind == Push {
			q.pushed[op.Arg] = op
			if op.Outcome != Failed {
				q.residency(op.Key, op.Arg).in = op
			}
		}
	}
	for i := range q.ops {
		op := &q.ops[i]
		if op.Outcome != OK || op.Result.Nil {
			continue
		}
		switch op.Kind {
		case Pop:
			q.take(op, op.Result.List[0], op.Result.List[1])
		case Move:
			q.take(op, op.Keys[0], op.Result.Text)
			q.residency(op.Keys[1], op.Result.Text).in = op
		}
	}
}

// take records that a client got an element.
func (q *queues) take(op *Op, list, element string) {
	s := q.residency(list, element)
	if s.out != nil {
		q.addAnomaly("taken twice", list, element, s.in, s.out, op)
	}
	if !slices.Contains(op.Keys, list) {
		q.addAnomaly("wrong list", list, "nobody asked for it", op)
	}
	s.out = op
}

// end compares the operations with the final state.
func (q *queues) end() {
	for _, list := range sortedKeys(q.residencies) {
		for _, element := range q.final[list].List {
			s := q.residency(list, element)
			switch {
			case s.held:
				q.addAnomaly("there twice", list, element, s.in)
			case s.out != nil:
				q.addAnomaly("taken and still there", list, element, s.in, s.out)
			}
			s.held = true
		}
	}
}

// order looks for FIFO violations: an element pushed after another's push returned, but popped
// before the other's pop was called.
func (q *queues) order(list string) {
	var residencies []*residency
	for _, element := range sortedKeys(q.residencies[list]) {
		if s := q.residencies[list][element]; s.in != nil && s.in.Outcome == OK && (s.out != nil || s.held) {
			residencies = append(residencies, s)
		}
	}
	byReturn := slices.Clone(residencies)
	slices.SortStableFunc(byReturn, func(a, b *residency) int { return cmp.Compare(a.in.Return, b.in.Return) })
	slices.SortStableFunc(residencies, func(a, b *residency) int { return cmp.Compare(a.in.Call, b.in.Call) })
	var last *residency // among earlier elements, the one popped last
	for _, s := range residencies {
		for ; len(byReturn) > 0 && byReturn[0].in.Return < s.in.Call; byReturn = byReturn[1:] {
			if last == nil || byReturn[0].popCall() > last.popCall() {
				last = byReturn[0]
			}
		}
		if last != nil && s.out != nil && s.out.Return < last.popCall() {
			q.addAnomaly("overtaken", list, fmt.Sprintf("%s was taken before %s", s.element, last.element), last.in, s.in, s.out, last.out)
		}
	}
}

// popCall returns the call time of the operation that took the element.
func (s *residency) popCall() int64 {
	if s.out == nil {
		return forever
	}
	return s.out.Call
}

// interval returns the time during which the element was definitely in the list.
func (s *residency) interval() (from, to int64, ok bool) {
	if s.in == nil || s.in.Outcome != OK || s.out == nil && !s.held {
		return 0, 0, false
	}
	return s.in.Return, s.popCall(), s.in.Return < s.popCall()
}

// checkEmptyReplies checks the calls that returned nothing, and returns their number.
func (q *queues) checkEmptyReplies() (count int) {
	spans := map[string][]span{}
	for list, residencies := range q.residencies {
		for _, s := range residencies {
			if from, to, ok := s.interval(); ok {
				spans[list] = append(spans[list], span{from, to})
			}
		}
	}
	for i := range q.ops {
		op := &q.ops[i]
		if op.Outcome != OK || !op.Result.Nil {
			continue
		}
		count++
		lists := op.Keys
		if op.Kind == Move {
			lists = lists[:1]
		}
		for _, list := range lists {
			q.checkEmptyReply(op, list, spans[list])
		}
	}
	return count
}
