package dict

import (
	"cmp"
	"iter"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// A Difference is a record that two tables do not share. Old is valid if Was is set, and New if Is is set.
type Difference struct {
	Pos      uint64
	Key      []byte
	Old, New Record
	Was, Is  bool
}

// Diff yields the differences between two tables in order. A nil table is empty. Diff skips shared nodes, so
// comparing a table with its fork takes time in proportion to the pages that were written.
func Diff(old, next *Table) iter.Seq[Difference] {
	return func(yield func(Difference) bool) {
		a, b := newFrontier(old), newFrontier(next)
		for {
			skipShared(&a, &b)
			x, y := a.leaf(), b.leaf()
			var order int
			switch {
			case x == nil && y == nil:
				return
			case x == nil:
				order = 1
			case y == nil:
				order = -1
			default:
				order = cmp.Or(cmp.Compare(x.pos(a.at), y.pos(b.at)), bigcopy.Compare(x.key(a.at), y.key(b.at)))
			}
			d := Difference{Was: order <= 0, Is: order >= 0}
			if d.Was {
				d.Pos, d.Old = a.take()
				d.Key = d.Old.Key
			}
			if d.Is {
				d.Pos, d.New = b.take()
				d.Key = d.New.Key
			}
			if same := order == 0 && d.Old.Ref == d.New.Ref && bigcopy.Equal(d.Old.Data, d.New.Data); !same && !yield(d) {
				return
			}
		}
	}
}

// frontier is the unvisited part of a table.
type frontier struct {
	stack []*node // subtrees that are not empty; the last comes first
	at    int     // the records visited in the top node, if it is a leaf
}

func newFrontier(t *Table) (f frontier) {
	if t != nil {
		f.push(&t.root)
	}
	return f
}

func (f *frontier) push(n *node) {
	if n.in != nil || n.n > 0 {
		f.stack = append(f.stack, n)
	}
}

func (f *frontier) top() *node { return f.stack[len(f.stack)-1] }

func (f *frontier) pop() { f.stack, f.at = f.stack[:len(f.stack)-1], 0 }

// expand replaces the top node by its children, unless it is a leaf.
func (f *frontier) expand() {
	if in := f.top().in; in != nil {
		f.pop()
		for i := len(in.children) - 1; i >= 0; i-- {
			f.push(&in.children[i])
		}
	}
}

// leaf returns the leaf of the next record, or nil at the end.
func (f *frontier) leaf() *node {
	for ; len(f.stack) > 0; f.expand() {
		if n := f.top(); n.in == nil {
			return n
		}
	}
	return nil
}

// take consumes the next record. It must follow leaf.
func (f *frontier) take() (uint64, Record) {
	n, i := f.top(), f.at
	if f.at++; f.at == int(n.n) {
		f.pop()
	}
	return n.pos(i), n.record(i)
}

// skipShared drops the subtrees with which both frontiers begin.
func skipShared(a, b *frontier) {
	for len(a.stack) > 0 && len(b.stack) > 0 && a.at == b.at {
		switch x, y := a.top(), b.top(); {
		case x.in != y.in:
			a.expand()
			b.expand()
		case x.in != nil || &x.page[0] == &y.page[0]:
			a.pop()
			b.pop()
		default:
			return
		}
	}
}
