package list

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/wire"
)

// A cold leaf stands for several leaves whose elements are on disk, as one kindPacked part. It is immutable like the
// page of a long element, so a change inside it first thaws it: the ordinary leaves take its place again.

var (
	_ keyspace.Paged          = (*List)(nil)
	_ keyspace.PagedLoader    = pagedLoader{}
	_ keyspace.ColdPartLoader = (*Validator)(nil)
)

// coldSize returns what the elements of a leaf add to Size.
func (p *page) coldSize() int { return p.used() + p.used()/8 + p.longElements()*perLargeElement }

// longElements returns the number of elements that have a dedicated page while they are in memory.
func (p *page) longElements() int {
	if p.large && p.cold == nil {
		return 1
	}
	return int(p.coldLarge)
}

// view returns the elements of a leaf for reading. See cold.Page.Load for keep.
func (p *page) view(keep bool) *page {
	if p.cold == nil {
		return p
	}
	return p.cold.Decode(keep, decodePage).(*page)
}

// decodePage returns a stored part as one packed page, which may exceed maxPage.
func decodePage(part []byte) (any, int) {
	items, p := pack.Seq(part[1:]), new(page)
	for at := 0; at < len(items); p.n++ {
		var v []byte
		v, at = items.Next(at)
		p.hi += int32(itemSize(len(v)))
	}
	p.buf = make([]byte, p.hi)
	for at, to := 0, 0; at < len(items); {
		var v []byte
		v, at = items.Next(at)
		putItem(p.buf[to:], v)
		to += itemSize(len(v))
	}
	return p, len(p.buf)
}

// ColdSize implements keyspace.Paged.
func (l *List) ColdSize() int { return l.saved }

// MaySpill implements keyspace.Paged.
func (l *List) MaySpill(p *cold.Pager) bool {
	return !l.root.settled() && p.Wants(l.Size()-l.saved, true)
}

// settled reports whether nothing in the subtree is left to spill.
func (n *node) settled() bool {
	if n.in != nil {
		return n.in.settled
	}
	return n.cold != nil || n.used() > cold.MaxItem
}

// Spill implements keyspace.Paged.
func (l *List) Spill(p *cold.Pager) {
	switch root := &l.root; {
	case root.settled() || p.Done():
	case root.in != nil:
		l.spillSubtree(root, p, ends{true, true})
		l.collapseRoot()
	case p.Short && wants(p, root.coldSize(), true):
		*root = l.freeze([]node{*root}, p)
	}
}

// wants is Pager.Wants, except that a list with a cold leaf must never be short enough to be inline.
func wants(p *cold.Pager, size int, atEnd bool) bool {
	return size > keyspace.MaxInlineSize && p.Wants(size, atEnd)
}

// ends tells which ends of the list a subtree has.
type ends struct{ first, last bool }

func (l *List) spillSubtree(n *node, p *cold.Pager, e ends) {
	l.own(n)
	in := n.in
	if in.children[0].in == nil {
		l.spillLeaves(in, p, e)
	} else {
		for k := 0; k < len(in.children) && !p.Done(); k++ {
			if kid := &in.children[k]; !kid.settled() {
				l.spillSubtree(kid, p, ends{e.first && k == 0, e.last && k == len(in.children)-1})
			}
		}
	}
	in.settled = !slices.ContainsFunc(in.children, func(kid node) bool { return !kid.settled() })
}

// spillLeaves replaces runs of an owned node's leaves by cold ones.
func (l *List) spillLeaves(in *inner, p *cold.Pager, e ends) {
	kept := func(end bool) int { // the leaf at an end of the list
		if end && !p.Short {
			return 1
		}
		return 0
	}
	first, before := kept(e.first), len(in.children)
	for from := first; from < len(in.children)-kept(e.last) && !p.Done(); from++ {
		to, size, end := from, 0, len(in.children)-kept(e.last)
		for ; to < end && !in.children[to].settled() && (size <= keyspace.MaxInlineSize || !p.Full(size)); to++ {
			size += in.children[to].coldSize()
		}
		if wants(p, size, e.first && from == first || e.last && to == end) {
			leaf := l.freeze(in.children[from:to], p)
			in.children, in.counts = slices.Replace(in.children, from, to, leaf), slices.Replace(in.counts, from, to, int(leaf.n))
		} else {
			from = max(from, to-1)
		}
	}
	if len(in.children) < before {
		in.children, in.counts = slices.Clone(in.children), slices.Clone(in.counts)
	}
}

// freeze returns a cold leaf with the elements of some leaves.
func (l *List) freeze(leaves []node, p *cold.Pager) node {
	leaf := node{epoch: l.epoch, page: page{large: true}}
	for i := range leaves {
		n := &leaves[i]
		leaf.n, leaf.hi, leaf.coldLarge = leaf.n+n.n, leaf.hi+int32(n.used()), leaf.coldLarge+uint16(n.longElements())
	}
	part := append(make(pack.Seq, 0, 1+leaf.used()+int(leaf.coldLarge)*binary.MaxVarintLen32), kindPacked)
	for i := range leaves {
		leaves[i].ascend(0, 0, false, func(v []byte) bool {
			part = part.Append(v)
			return true
		})
	}
	leaf.cold = p.New(part, leaf.coldSize())
	l.saved += leaf.cold.Saved()
	return leaf
}

// coldAround returns the page of the cold leaf that has elements on both sides of index i, or nil.
func (l *List) coldAround(i int) *cold.Page {
	if n, at := l.leaf(i, false); at > 0 && at < int(n.n) {
		return n.cold
	}
	return nil
}

// prepare thaws the leaves that an insertion at from, or a deletion of [from, to), would cut.
func (l *List) prepare(from, to int) {
	if from > 0 && to < l.n { // what is thawed at an end is about to be consumed
		l.beforeThaw(l.coldAround(from))
		if to > from {
			l.beforeThaw(l.coldAround(to))
		}
	}
	for _, i := range [...]int{from, to} {
		if l.coldAround(i) != nil {
			l.thaw(i)
		}
	}
}

// beforeThaw spills the list if the log entry has thawed too much. page may be nil.
func (l *List) beforeThaw(page *cold.Page) {
	if page == nil {
		return
	}
	if p := page.BeforeThaw(); p != nil {
		l.Spill(p)
	}
}

// cutPage returns one of the pages that prepare would thaw, or nil.
func (l *List) cutPage(from, to int) *cold.Page {
	if l.saved == 0 {
		return nil
	}
	return cmp.Or(l.coldAround(from), l.coldAround(to))
}

// afterUndo spills the list again if rollbacks have brought too much back into memory. thawed is a page that this
// rollback has loaded, or nil. saved is the list's ColdSize before the rollback.
func (l *List) afterUndo(thawed *cold.Page, saved int) {
	if thawed == nil {
		return
	}
	if p := thawed.AfterUndo(saved - l.saved); p != nil {
		l.Spill(p)
	}
}

// removeCold removes up to limit matches from n, the cold leaf that begins at index i, and returns their number. If it cannot
// do so without reading the leaf, it thaws the leaf instead and returns false.
func (l *List) removeCold(n *node, i int, s *search, limit int) (removed int, ok bool) {
	removed = int(s.summary(n.cold).matches)
	switch {
	case removed == 0:
		return 0, true
	case removed > limit || l.logging():
	case removed == int(n.n):
		l.deleteRange(i, i+removed)
		return removed, true
	case l.filter(n, i, s, removed):
		return removed, true
	}
	l.beforeThaw(n.cold)
	l.thaw(i)
	return 0, false
}

// filter replaces n, the cold leaf that holds element i, with a cold leaf that lacks the matches of s. It reads nothing
// from disk, and reports whether it replaced the leaf.
func (l *List) filter(n *node, i int, s *search, matches int) bool {
	kept, v := n.page, s.element
	if kept.n -= int32(matches); len(v) > maxPacked {
		kept.hi, kept.coldLarge = kept.hi-int32(matches*len(v)), kept.coldLarge-uint16(matches)
	} else {
		kept.hi -= int32(matches * itemSize(len(v)))
	}
	if kept.coldSize() <= keyspace.MaxInlineSize { // see wants
		return false
	}
	element := s.ownElement()
	kept.cold = n.cold.Derive(kept.coldSize(), func(part []byte) []byte { return without(part, element) })
	if kept.cold == nil {
		return false
	}
	n, _ = l.edit(i, false, -matches)
	l.unaccount(n)
	n.page = kept
	l.bytes, l.large, l.saved = l.bytes+kept.used(), l.large+int32(kept.coldLarge), l.saved+kept.cold.Saved()
	return true
}

// without returns a stored part without the elements that equal v.
func without(part []byte, v string) []byte {
	kept := append(make(pack.Seq, 0, len(part)), kindPacked)
	for items, at := pack.Seq(part[1:]), 0; at < len(items); {
		var have []byte
		if have, at = items.Next(at); string(have) != v {
			kept = kept.Append(have)
		}
	}
	return kept
}

// thaw replaces the cold leaf of element i.
func (l *List) thaw(i int) {
	l.own(&l.root)
	l.growRoot(l.thawInSubtree(&l.root, i, l.n))
}

// thawInSubtree is thaw for an owned subtree of the given size, and returns any new right siblings.
func (l *List) thawInSubtree(n *node, i, size int) (more []node) {
	if n.in == nil {
		hot := List{epoch: l.epoch, root: node{epoch: l.epoch}}
		for items := pack.Seq(n.cold.Load(false)[1:]); len(items) > 0; {
			items = hot.appendPage(items)
		}
		hot.root.eachLeaf(func(leaf *node) { more = append(more, *leaf) })
		l.saved -= n.cold.Saved()
		*n = more[0]
		return more[1:]
	}
	k, at := n.in.child(i, size, false)
	kid := &n.in.children[k]
	l.own(kid)
	more = l.thawInSubtree(kid, at, n.in.counts[k])
	n.in.counts[k], n.in.settled = kid.size(), false
	return l.insertChildren(n, k, more)
}

// readAhead prefetches the cold leaves that the next pops at one end will need.
func (l *List) readAhead(last bool) {
	const maxHotLeaves = 2 * cold.PageSize / maxPage
	for passed, hot, fetched := 0, 0, 0; passed < l.n && hot < maxHotLeaves && fetched < cold.ReadAhead; {
		i := passed
		if last {
			i = l.n - 1 - passed
		}
		n, _ := l.leaf(i, false)
		if passed += int(n.n); n.cold == nil {
			hot++
		} else {
			n.cold.Prefetch()
			fetched++
		}
	}
}

// LocalParts implements keyspace.ColdParts. A summary is the number of elements, their encoded size, and the number
// of long ones.
func (l *List) LocalParts(fn func(part []byte, ref cold.Ref) error) error {
	w := newPartWriter(func(part []byte) error { return fn(part, cold.Ref{}) })
	var summary []byte
	l.root.eachLeaf(func(n *node) {
		switch {
		case w.err != nil:
		case n.cold == nil:
			n.ascend(0, 0, false, w.add)
		case w.flush() == nil:
			summary = binary.AppendUvarint(binary.AppendUvarint(summary[:0], uint64(n.n)), uint64(n.used()))
			summary = binary.AppendUvarint(summary, uint64(n.coldLarge))
			w.err = keyspace.LocalPart(n.cold, summary, fn)
		}
	})
	return w.flush()
}

// parseSummary validates the summary of the next page, and returns a cold leaf without its cold.Page.
func (p *parser) parseSummary(summary []byte) (page, error) {
	r := wire.NewCursor(summary)
	n, used, large := r.Uvarint(), r.Uvarint(), r.Uvarint()
	if r.End() != nil || p.left > 0 || n == 0 || n > used || used > cold.MaxSize || large > min(n, used/maxPacked) {
		return page{}, errors.New("invalid summary of a list's cold page")
	}
	p.started = true
	return page{n: int32(n), hi: int32(used), large: true, coldLarge: uint16(large)}, nil
}

// AddCold implements keyspace.ColdPartLoader.
func (v *Validator) AddCold(summary []byte, _ cold.Ref) error {
	_, err := v.parseSummary(summary)
	return err
}

// pagedLoader adapts a Loader to keyspace.PagedLoader.
type pagedLoader struct{ *Loader }

// Done implements keyspace.Loader.
func (l pagedLoader) Done() (keyspace.Collection, error) { return keyspace.AsLoader(l.Loader).Done() }

// Sizes implements keyspace.PagedLoader.
func (l pagedLoader) Sizes() (size, coldSize int) { return l.l.Size(), l.l.saved }

// Spill implements keyspace.PagedLoader.
func (l pagedLoader) Spill(p *cold.Pager) { l.l.Spill(p) }

// AddPage implements keyspace.PagedLoader.
func (l pagedLoader) AddPage(summary []byte, ref cold.Ref, store *cold.Store) error {
	leaf, err := l.parseSummary(summary)
	if err != nil {
		return err
	}
	leaf.cold = store.RestorePage(ref, leaf.coldSize())
	l.l.appendImmutable(leaf)
	l.l.saved += leaf.cold.Saved()
	return nil
}
