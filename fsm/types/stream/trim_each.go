package stream

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// Verdict is a Judge's decision about an entry.
type Verdict uint8

// The verdicts.
const (
	Remove   Verdict = iota
	Keep             // keep the entry and try the next
	KeepRest         // keep the entry and all later ones
)

// A Judge decides which entries TrimEach removes. It may modify only the stream's groups.
type Judge struct {
	Entry func(ID) Verdict
	// RemovesAll, if set, decides on the next entries at once, so that they need not be read from disk. It gets the
	// last ID and the number of those entries. If it reports true, they are all removed without calls of Entry, so
	// RemovesAll must have had the side effects of those calls.
	RemovesAll func(last ID, entries int) bool
}

// TrimEach is like Trim, but passes each candidate to judge. Kept entries still count towards MaxLen, so newer ones are
// removed in their place. t.Whole is ignored. It also returns the number of nodes visited. Source:
// redis/src/t_stream.c:streamTrim (8.8).
func (s *Stream) TrimEach(t Trim, judge Judge) (removed, visited int) {
	w := trimmer{Trim: t, s: s, judge: judge}
	w.run()
	return w.removed, w.visited
}

// trimmer is the state of TrimEach.
type trimmer struct {
	Trim
	s                *Stream
	judge            Judge
	decided          []Verdict // verdicts that the judge has already given for the next entries
	removed, visited int
}

func (w *trimmer) run() {
	var ids []ID
	s := w.s
	n, isTail := w.nodeFrom(ID{}, true)
	for ; n.n > 0 && (w.ByID || uint64(s.Len()) > w.MaxLen); w.visited++ {
		if w.Limit > 0 && w.removed+n.live > w.Limit {
			break
		}
		whole := w.covers(n.last, n.live)
		ids = s.appendIDs(ids[:0], n)
		stopped := w.trimEntries(&n, ids)
		w.removed += len(ids) - n.live
		gone := whole && n.live == 0
		switch {
		case gone && isTail:
			s.dropTail()
		case gone:
			s.dropNode(n)
		case isTail:
			s.tail.live, s.tail.cost = n.live, n.cost
		case n.live != len(ids):
			s.storeNode(n)
		}
		switch {
		case !gone && (stopped || !whole):
			return
		case isTail:
			n = node{}
		default:
			n, isTail = w.nodeFrom(n.first.Next())
		}
	}
}

// covers reports whether the threshold allows removing all of the next entries, whose nodes end at last.
func (w *trimmer) covers(last ID, entries int) bool {
	return w.ByID && last.Less(w.MinID) || !w.ByID && uint64(w.s.Len()-entries) >= w.MaxLen
}

// nodeFrom is like Stream.nodeFrom, but first trims the cold runs that can be trimmed without thawing them. If ok is
// false, there is no next ID, and nodeFrom returns the tail.
func (w *trimmer) nodeFrom(from ID, ok bool) (n node, isTail bool) {
	for ok {
		r := w.s.runAt(from)
		if r == nil || !w.trimRun(r) {
			return w.s.nodeFrom(from)
		}
		w.visited += r.Summary.nodes
		from, ok = r.Summary.lastEntry.Next()
	}
	return w.s.tail, true
}

// runAt returns the run that begins with the first node at or after an ID, or nil.
func (s *Stream) runAt(from ID) (first *run) {
	if s.cold.Empty() {
		return nil
	}
	s.walkNodes(from, func(node) bool { return false }, func(r *run) bool {
		if !r.Summary.first.Less(from) {
			first = r
		}
		return false
	})
	return first
}

// trimRun trims all entries of a run without thawing it, and reports whether it did. After a false result, w.decided
// holds any verdicts that the judge has given, so that it is not asked about an entry twice.
func (w *trimmer) trimRun(r *run) bool {
	if len(w.decided) > 0 || !w.covers(r.Summary.maxLast, r.Items) || w.Limit > 0 && w.removed+r.Items > w.Limit {
		return false
	}
	if w.judge.RemovesAll == nil || !w.judge.RemovesAll(r.Summary.lastEntry, r.Items) {
		for e := range outlineOf(r).entries {
			verdict := w.judge.Entry(e.id)
			if w.decided = append(w.decided, verdict); verdict == KeepRest {
				return false
			}
		}
	}
	switch {
	case !slices.Contains(w.decided, Keep):
		w.replaceRun(r, nil)
	case slices.Contains(w.decided, Remove):
		kept := filtered(r, w.decided)
		if kept == nil {
			return false
		}
		w.replaceRun(r, kept)
	}
	w.decided = w.decided[:0]
	return true
}

// replaceRun removes r, and adds the run of its kept entries, which may be nil.
func (w *trimmer) replaceRun(r, kept *run) {
	s := w.s
	if s.unpaid > 0 && s.log.Active() {
		i := 0
		for e := range outlineOf(r).entries {
			if i++; kept == nil || w.decided[i-1] == Remove {
				s.retain(e.cost + copiedPages) // as removeEntry does
			}
		}
	}
	_, start := s.runFrom(r.Summary.first)
	s.cold.Remove(start, start+r.Items)
	s.coldNodes, s.bytes, w.removed = s.coldNodes-int32(r.Summary.nodes), s.bytes-r.Page.Size(), w.removed+r.Items
	if kept != nil {
		s.addRun(kept)
		s.bytes, w.removed = s.bytes+kept.Page.Size(), w.removed-kept.Items
	}
}

// appendIDs appends the IDs of the live entries of n.
func (s *Stream) appendIDs(ids []ID, n node) []ID {
	if left := n.live; left > 0 {
		s.Ascend(n.first, func(e Entry) bool {
			ids, left = append(ids, e.ID), left-1
			return left > 0
		})
	}
	return ids
}

// trimEntries removes entries of n and updates its counts. It reports whether trimming is over.
func (w *trimmer) trimEntries(n *node, ids []ID) (stopped bool) {
	for _, id := range ids {
		if w.ByID && !id.Less(w.MinID) || !w.ByID && uint64(w.s.Len()) <= w.MaxLen {
			return true
		}
		switch w.decide(id) {
		case KeepRest:
			return true
		case Remove:
			cost, _ := w.s.removeEntry(id)
			n.live--
			n.cost -= cost
		}
	}
	return false
}

func (w *trimmer) decide(id ID) Verdict {
	if len(w.decided) == 0 {
		return w.judge.Entry(id)
	}
	verdict := w.decided[0]
	w.decided = w.decided[1:]
	return verdict
}

// groupBounds summarizes all consumer groups of a stream: their lowest pending ID, their lowest last-delivered ID, and
// their total number of pending entries.
type groupBounds struct {
	firstPending, minDelivered ID // MaxID if there is none
	pending                    int
}

func (s *Stream) groupBounds() groupBounds {
	b := groupBounds{firstPending: MaxID, minDelivered: MaxID}
	s.EachGroup(func(_ []byte, g *Group) {
		if b.pending += g.Pending(); g.Pending() > 0 && g.Edge(false).Less(b.firstPending) {
			b.firstPending = g.Edge(false)
		}
		if g.last.Less(b.minDelivered) {
			b.minDelivered = g.last
		}
	})
	return b
}

// preloadsToTrim returns Command.Preloads for XADD or XTRIM. With DELREF or ACKED, trimming checks each ID against the
// groups, so it needs the outlines of the runs from the first pending entry on.
func preloadsToTrim(xadd bool) func(*keyspace.View, command.Args, bool) func(*cold.Hold) {
	return func(v *keyspace.View, args command.Args, inTransaction bool) func(*cold.Hold) {
		s, ok := keyspace.FindPaged[*Stream](v, args[1])
		if !ok {
			return nil
		}
		o, _, err := parseAddOptions(v, args[2:], xadd)
		if err != nil || !o.trims || !o.refs.checksGroups() {
			return nil
		}
		if w, r := (trimmer{Trim: o.trim, s: s}), s.cold.At(0); !w.covers(r.Summary.maxLast, r.Items) {
			return nil
		}
		pages, runs := s.pagesToList(o.trim, o.refs == acked, inTransaction)
		v.Steps += s.Groups() + runs
		for _, page := range pages {
			v.Cold.ExpectAnswer(page)
		}
		return func(h *cold.Hold) {
			for ok := true; ok && len(pages) > 0; pages = pages[1:] {
				_, ok = h.Answer(pages[0], outlineQuestion, makeOutline)
			}
		}
	}
}

// pagesToList returns the pages of the runs whose IDs TrimEach may need, and the number of runs visited. keeps is set if
// pending and unread entries stay.
func (s *Stream) pagesToList(t Trim, keeps, inTransaction bool) (pages []*cold.Page, runs int) {
	groups, left := s.groupBounds(), s.Len()
	if !t.ByID {
		left -= int(t.MaxLen)
	}
	if t.Limit > 0 {
		left = min(left, t.Limit)
	}
	for at := 0; left > 0; runs++ {
		r := s.cold.At(at)
		if r == nil || t.ByID && !r.Summary.maxLast.Less(t.MinID) || keeps && groups.minDelivered.Less(r.Summary.firstEntry) {
			break
		}
		referenced := !r.Summary.lastEntry.Less(groups.firstPending)
		if referenced && keeps { // kept entries do not count, so as many later entries may be removed instead
			left, groups.pending = left+groups.pending, 0
		}
		if referenced || inTransaction {
			pages = append(pages, r.Page)
		}
		at, left = at+r.Items, left-r.Items
	}
	return pages, runs
}
