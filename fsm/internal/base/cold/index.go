package cold

import "math/rand/v2"

// A Run is consecutive items of a value that are in one page. Summary is what the value must know of them without
// reading the page. A Run is immutable.
type Run[S any] struct {
	Page    *Page
	Items   int // at least 1
	Summary S
}

// An Index is the sequence of a value's runs. A position in it is a number of cold items. It is a persistent treap, so
// a copy of an Index is a clone. The zero value is empty.
type Index[S any] struct{ root *indexNode[S] }

type indexNode[S any] struct {
	run         *Run[S]
	left, right *indexNode[S]
	priority    uint32
	sums
}

type sums struct{ items, size, saved int }

func (n *indexNode[S]) total() sums {
	if n == nil {
		return sums{}
	}
	return n.sums
}

// with returns a copy of n that has other children.
func (n *indexNode[S]) with(left, right *indexNode[S]) *indexNode[S] {
	a, b, r := left.total(), right.total(), n.run
	return &indexNode[S]{r, left, right, n.priority, sums{a.items + b.items + r.Items, a.size + b.size + r.Page.Size(), a.saved + b.saved + r.Page.Saved()}}
}

// split returns the runs before a position, which must be between two runs, and the others.
func (n *indexNode[S]) split(at int) (before, after *indexNode[S]) {
	switch {
	case at == 0:
		return nil, n
	case at == n.items:
		return n, nil
	case at <= n.left.total().items:
		before, after = n.left.split(at)
		return before, n.with(after, n.right)
	}
	before, after = n.right.split(at - n.left.total().items - n.run.Items)
	return n.with(n.left, before), after
}

func (n *indexNode[S]) join(after *indexNode[S]) *indexNode[S] {
	switch {
	case n == nil:
		return after
	case after == nil:
		return n
	case n.priority > after.priority:
		return n.with(n.left, n.right.join(after))
	}
	return after.with(n.join(after.left), after.right)
}

// Empty reports whether there are no runs.
func (x Index[S]) Empty() bool { return x.root == nil }

// Items returns the number of items in all runs.
func (x Index[S]) Items() int { return x.root.total().items }

// Size returns the total Page.Size.
func (x Index[S]) Size() int { return x.root.total().size }

// Saved returns the total Page.Saved.
func (x Index[S]) Saved() int { return x.root.total().saved }

// Insert adds a run at a position between two runs.
func (x *Index[S]) Insert(at int, r *Run[S]) {
	before, after := x.root.split(at)
	x.root = before.join((&indexNode[S]{run: r, priority: rand.Uint32()}).with(nil, nil)).join(after)
}

// Remove removes the runs between two such positions.
func (x *Index[S]) Remove(from, to int) {
	rest, after := x.root.split(to)
	before, _ := rest.split(from)
	x.root = before.join(after)
}

// Search returns the last run for which before is true, or nil, and the position after it. before receives a run with
// its position, and must be true for some first runs and false for the others.
func (x Index[S]) Search(before func(r *Run[S], start int) bool) (last *Run[S], end int) {
	for n := x.root; n != nil; {
		if start := end + n.left.total().items; before(n.run, start) {
			last, end, n = n.run, start+n.run.Items, n.right
		} else {
			n = n.left
		}
	}
	return last, end
}

// At returns the run that has an item, or nil if the position is out of range.
func (x Index[S]) At(item int) *Run[S] {
	for n := x.root; n != nil; {
		switch left := n.left.total().items; {
		case item < left:
			n = n.left
		case item < left+n.run.Items:
			return n.run
		default:
			item, n = item-left-n.run.Items, n.right
		}
	}
	return nil
}

// ReadAhead prefetches the first runs from a position between two runs.
func (x Index[S]) ReadAhead(at int) {
	for range ReadAhead {
		r := x.At(at)
		if r == nil {
			return
		}
		r.Page.Prefetch()
		at += r.Items
	}
}

func (n *indexNode[S]) each(fn func(*Run[S])) {
	if n != nil {
		n.left.each(fn)
		fn(n.run)
		n.right.each(fn)
	}
}
