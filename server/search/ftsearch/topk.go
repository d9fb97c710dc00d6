package ftsearch

import (
	"container/heap"
	"slices"
)

// A topK keeps the first limit of the candidates offered to it. It is a heap with the last of them at
// the root, so most candidates cost one comparison.
type topK struct {
	limit        int
	compare      func(a, b *Row) int
	kept         []*candidate
	sortKeyBytes int
}

// offer keeps a copy of c if it is among the first limit.
func (t *topK) offer(c *candidate) {
	switch {
	case len(t.kept) < t.limit:
		t.sortKeyBytes += len(c.SortKey.Text)
		kept := *c
		heap.Push(t, &kept)
	case len(t.kept) > 0 && t.compare(&c.Row, &t.kept[0].Row) < 0:
		t.sortKeyBytes += len(c.SortKey.Text) - len(t.kept[0].SortKey.Text)
		*t.kept[0] = *c
		heap.Fix(t, 0)
	}
}

// sorted returns the candidates in order. t must not be used afterward.
func (t *topK) sorted() []*candidate {
	slices.SortFunc(t.kept, func(a, b *candidate) int { return t.compare(&a.Row, &b.Row) })
	return t.kept
}

func (t *topK) Len() int           { return len(t.kept) }
func (t *topK) Less(i, j int) bool { return t.compare(&t.kept[i].Row, &t.kept[j].Row) > 0 }
func (t *topK) Swap(i, j int)      { t.kept[i], t.kept[j] = t.kept[j], t.kept[i] }
func (t *topK) Push(c any)         { t.kept = append(t.kept, c.(*candidate)) }

func (t *topK) Pop() any {
	last := t.kept[len(t.kept)-1]
	t.kept = t.kept[:len(t.kept)-1]
	return last
}
