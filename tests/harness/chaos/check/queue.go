package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// farewell is how soon a node without any fault knows that a client has left.
const farewell = int64(500 * time.Millisecond)

// stay is an element's time in one list.
type stay struct {
	list, element string
	in, out       *Op  // who put it there and who took it, as far as known
	held          bool // it was still there at the end
}

// queues are all lists of a history.
type queues struct {
	*scene
	stays  map[string]map[string]*stay // by list and element
	pushed map[string]*Op              // by element
}

// checkQueues checks that each element that was pushed was taken once, or is still there, or is
// in the hands of a client whose outcome is unknown:
//
//   - None is taken twice, or taken and still there; and none that nobody pushed.
//   - Those that are gone need a client each that may have taken them. A client whose
//     connection a living node closed without a word has taken nothing. A client that left takes
//     nothing of what was pushed later.
//   - If one was pushed before another, in time, it is not taken after it.
//   - Nobody is told that there is nothing while something is there, and nobody goes on
//     waiting then.
func checkQueues(s *scene) DeliveryReport {
	q := &queues{scene: s, stays: map[string]map[string]*stay{}, pushed: map[string]*Op{}}
	q.follow()
	q.end()
	gone, hands := q.missing()
	for _, list := range sortedKeys(q.stays) {
		q.order(list)
	}
	empty := q.empty()
	return s.report("%d elements, %d taken by clients with an unknown outcome (%d such clients), %d waits in vain", len(q.pushed), gone, hands, empty)
}

// name makes a list known.
func (q *queues) name(list string) {
	if q.stays[list] == nil {
		q.stays[list] = map[string]*stay{}
	}
}

func (q *queues) stay(list, element string) *stay {
	q.name(list)
	if q.stays[list][element] == nil {
		q.stays[list][element] = &stay{list: list, element: element}
	}
	return q.stays[list][element]
}

// follow notes where each element went.
func (q *queues) follow() {
	for i := range q.ops {
		op := &q.ops[i]
		for _, list := range op.Stored() {
			q.name(list)
		}
		if op.Kind == Push {
			q.pushed[op.Arg] = op
			if op.Outcome != Failed {
				q.stay(op.Key, op.Arg).in = op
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
			q.stay(op.Keys[1], op.Result.Text).in = op
		}
	}
}

// take notes that a client got an element.
func (q *queues) take(op *Op, list, element string) {
	s := q.stay(list, element)
	if s.out != nil {
		q.find("taken twice", list, element, s.in, s.out, op)
	}
	if !slices.Contains(op.Keys, list) {
		q.find("wrong list", list, "nobody asked for it", op)
	}
	s.out = op
}

// end compares what happened with what is still there.
func (q *queues) end() {
	for _, list := range sortedKeys(q.stays) {
		for _, element := range q.final[list].List {
			s := q.stay(list, element)
			switch {
			case s.held:
				q.find("there twice", list, element, s.in)
			case s.out != nil:
				q.find("taken and still there", list, element, s.in, s.out)
			}
			s.held = true
		}
	}
}

// order looks for elements that overtook others, as seen from outside: pushed after the other
// push had returned, and taken before the other was asked for.
func (q *queues) order(list string) {
	var stays []*stay
	for _, element := range sortedKeys(q.stays[list]) {
		if s := q.stays[list][element]; s.in != nil && s.in.Outcome == OK && (s.out != nil || s.held) {
			stays = append(stays, s)
		}
	}
	byReturn := slices.Clone(stays)
	slices.SortStableFunc(byReturn, func(a, b *stay) int { return cmp.Compare(a.in.Return, b.in.Return) })
	slices.SortStableFunc(stays, func(a, b *stay) int { return cmp.Compare(a.in.Call, b.in.Call) })
	var last *stay // of those that were there before, the one that was taken last
	for _, s := range stays {
		for ; len(byReturn) > 0 && byReturn[0].in.Return < s.in.Call; byReturn = byReturn[1:] {
			if last == nil || byReturn[0].asked() > last.asked() {
				last = byReturn[0]
			}
		}
		if last != nil && s.out != nil && s.out.Return < last.asked() {
			q.find("overtaken", list, fmt.Sprintf("%s was taken before %s", s.element, last.element), last.in, s.in, s.out, last.out)
		}
	}
}

// asked is when somebody asked for the element who then got it.
func (s *stay) asked() int64 {
	if s.out == nil {
		return forever
	}
	return s.out.Call
}

// there is the time during which the element was certainly in the list.
func (s *stay) there() (from, to int64, ok bool) {
	if s.in == nil || s.in.Outcome != OK || s.out == nil && !s.held {
		return 0, 0, false
	}
	return s.in.Return, s.asked(), s.in.Return < s.asked()
}

// empty checks those who were told that there is nothing, and returns how many they are.
func (q *queues) empty() (count int) {
	spans := map[string][]span{}
	for list, stays := range q.stays {
		for _, s := range stays {
			if from, to, ok := s.there(); ok {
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
			q.inVain(op, list, spans[list])
		}
	}
	return count
}
