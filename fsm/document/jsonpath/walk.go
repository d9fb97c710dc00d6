package jsonpath

import "github.com/raftkv/raftkv/fsm/document"

const visitSteps = 2

// walker evaluates a path. Its methods return false once yield has, or once the meter has run out.
type walker struct {
	root  document.Value
	meter *document.WorkMeter

	extended bool
	reserved int // bytes of the intermediate results of expressions

	tracking bool
	at       []document.PathElement // the current location, if tracking

	patterns []*pattern // recently compiled
}

type yieldFunc = func(document.Value) bool

// walk yields the matches of path in v.
func (w *walker) walk(path []segment, v document.Value, yield yieldFunc) bool {
	switch {
	case !w.meter.Spend(visitSteps):
		return false
	case len(path) == 0:
		return yield(v)
	case !v.IsContainer():
		return true
	}
	switch s, rest := &path[0], path[1:]; s.kind {
	case oneName, oneIndex:
		return w.lookUp(s, rest, v, yield)
	case union:
		for i := range s.union {
			if !w.lookUp(&s.union[i], rest, v, yield) {
				return false
			}
		}
		return true
	case sliced:
		return w.slice(s.slice, rest, v, yield)
	case descendants:
		return w.walk(rest, v, yield) && w.children(nil, path, v, yield)
	default:
		return w.children(s.filter, rest, v, yield)
	}
}

// descend is walk for the child that step leads to.
func (w *walker) descend(step document.PathElement, rest []segment, child document.Value, yield yieldFunc) bool {
	if !w.tracking {
		return w.walk(rest, child, yield)
	}
	w.at = append(w.at, step)
	more := w.walk(rest, child, yield)
	w.at = w.at[:len(w.at)-1]
	return more
}

func (w *walker) lookUp(s *segment, rest []segment, v document.Value, yield yieldFunc) bool {
	if !w.meter.Spend(v.LookupSteps() + len(s.name)/32) {
		return false
	}
	step := document.PathToMember(s.name)
	if s.kind == oneIndex {
		step = document.PathElement{Index: clamp(s.index, v.Len())}
	}
	child, ok := v.Child(step)
	return !ok || w.descend(step, rest, child, yield)
}

// clamp resolves an index to [0, n]. As in Redis, an index before the first element selects that element.
func clamp(index, n int) int {
	if index < 0 {
		return max(index+n, 0)
	}
	return min(index, n)
}

func (w *walker) slice(s *slice, rest []segment, v document.Value, yield yieldFunc) bool {
	start, end := clamp(s.start, v.Len()), clamp(s.end, v.Len())
	if !w.meter.Spend(v.LookupSteps()) {
		return false
	}
	i := start
	for e := range v.ElementsFrom(start) {
		if i >= end {
			break
		}
		if !w.meter.Spend(1) || (i-start)%s.step == 0 && !w.descend(document.PathElement{Index: i}, rest, e, yield) {
			return false
		}
		i++
	}
	return true
}

// children walks the children of v that pass f, which may be nil.
func (w *walker) children(f filter, rest []segment, v document.Value, yield yieldFunc) bool {
	if !w.meter.Spend(v.ScanSteps()) {
		return false
	}
	visit := func(step document.PathElement, child document.Value) bool {
		if f != nil && !w.passes(f, child) {
			return !w.meter.Exhausted()
		}
		return w.descend(step, rest, child, yield)
	}
	i := 0
	for e := range v.Elements() {
		if !visit(document.PathElement{Index: i}, e) {
			return false
		}
		i++
	}
	for name, m := range v.Members() {
		if !visit(document.PathToMember(name), m) {
			return false
		}
	}
	return true
}
