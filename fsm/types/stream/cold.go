package stream

import (
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/wire"
)

// A run is consecutive nodes that are on disk with their entries, as one partRun. They are in neither table, and each has a
// live entry. The tail is never cold. A change to a run first thaws it: its records go back into the tables.
type run = cold.Run[runSummary]

type runSummary struct {
	first                 ID // of the first node
	firstEntry, lastEntry ID
	maxLast               ID // the highest node.last
	nodes                 int
	hasEdgeItem           bool // see Stream.hasEdgeItem
}

var _ keyspace.Paged = (*Stream)(nil)

// coldPage is the contents of a run. It aliases the stored bytes.
type coldPage struct {
	nodes   []node
	entries []coldEntry
}

type coldEntry struct {
	id   ID
	data []byte
	node int // index in coldPage.nodes
}

// load returns the contents of a run. See cold.Page.Load for keep.
func load(r *run, keep bool) *coldPage { return r.Page.Decode(keep, decoderOf(r)).(*coldPage) }

func decoderOf(r *run) cold.Decoder {
	return func(stored []byte) (any, int) {
		const nodeSize, entrySize = 96, 48
		p := &coldPage{nodes: make([]node, 0, r.Summary.nodes), entries: make([]coldEntry, 0, r.Items)}
		_ = eachInRun(stored, p.add)
		return p, cap(stored) + len(p.nodes)*nodeSize + len(p.entries)*entrySize
	}
}

// eachInRun calls fn with the parts in a valid partRun, and stops at the first error.
func eachInRun(stored []byte, fn func(part []byte) error) (err error) {
	for parts, at := pack.Seq(stored[1:]), 0; at < len(parts) && err == nil; {
		var part []byte
		part, at = parts.Next(at)
		err = fn(part)
	}
	return err
}

func (p *coldPage) add(part []byte) error {
	r := reader{wire.NewCursor(part[1:])}
	if part[0] == partNode {
		n := r.node()
		n.names = slices.Clip(r.Rest())
		p.nodes = append(p.nodes, n)
		return nil
	}
	var buf [maxKeyLen]byte
	id, n := r.id(), &p.nodes[len(p.nodes)-1]
	n.live, n.cost = n.live+1, n.cost+entryCost(len(id.key(&buf)), r.Len())
	p.entries = append(p.entries, coldEntry{id, slices.Clip(r.Rest()), len(p.nodes) - 1})
	return nil
}

// search returns the number of entries below id, and whether the page has that entry.
func (p *coldPage) search(id ID) (rank int, found bool) {
	return slices.BinarySearchFunc(p.entries, id, func(e coldEntry, id ID) int { return e.id.Compare(id) })
}

func (p *coldPage) entry(i int) Entry {
	e := &p.entries[i]
	return decode(e.id, e.data, p.nodes[e.node].names)
}

// runFrom returns the first run that has an entry at or above id, or nil, and its position.
func (s *Stream) runFrom(id ID) (r *run, start int) {
	_, start = s.cold.Search(func(r *run, _ int) bool { return r.Summary.lastEntry.Less(id) })
	return s.cold.At(start), start
}

// runAround returns the run whose nodes would have an entry or a node with the given ID, or nil.
func (s *Stream) runAround(id ID) *run {
	if r, _ := s.runFrom(id); r != nil && !id.Less(r.Summary.first) {
		return r
	}
	return nil
}

// lastRun returns the last run, or nil.
func (s *Stream) lastRun() *run { return s.cold.At(s.cold.Items() - 1) }

// coldEntry returns the entry with the given ID, if that is cold.
func (s *Stream) coldEntry(id ID) (e Entry, ok bool) {
	r := s.runAround(id)
	if r == nil {
		return e, false
	}
	p := load(r, true)
	i, ok := p.search(id)
	if ok {
		e = p.entry(i)
	}
	return e, ok
}

// coldRank returns the number of cold entries below id.
func (s *Stream) coldRank(id ID) int {
	r, start := s.runFrom(id)
	if r == nil || !r.Summary.firstEntry.Less(id) {
		return start
	}
	within, _ := load(r, true).search(id)
	return start + within
}

// ascendMixed is Ascend for a stream with runs.
func (s *Stream) ascendMixed(from ID, fn func(Entry) bool) {
	r, start := s.runFrom(from)
	for keep, more := true, true; r != nil; keep = false {
		s.ascendHot(from, func(e Entry) bool {
			if r.Summary.lastEntry.Less(e.ID) {
				return false
			}
			more = fn(e)
			return more
		})
		if !more {
			return
		}
		p := load(r, keep)
		for i, _ := p.search(from); i < len(p.entries); i++ {
			if !fn(p.entry(i)) {
				return
			}
		}
		from, start = r.Summary.lastEntry, start+r.Items
		r = s.cold.At(start)
	}
	s.ascendHot(from, fn)
}

// descendMixed is Descend for a stream with runs.
func (s *Stream) descendMixed(from ID, fn func(Entry) bool) {
	r, end := s.cold.Search(func(r *run, _ int) bool { return !from.Less(r.Summary.firstEntry) })
	for keep, more := true, true; r != nil; keep = false {
		s.descendHot(from, func(e Entry) bool {
			if e.ID.Less(r.Summary.firstEntry) {
				return false
			}
			more = fn(e)
			return more
		})
		if !more {
			return
		}
		p := load(r, keep)
		i, found := p.search(from)
		if !found {
			i--
		}
		for ; i >= 0; i-- {
			if !fn(p.entry(i)) {
				return
			}
		}
		from, end = r.Summary.firstEntry, end-r.Items
		r = s.cold.At(end - 1)
	}
	s.descendHot(from, fn)
}

// readAhead prefetches the runs that a consumer will need after the given ID.
func (s *Stream) readAhead(from ID) {
	if !s.cold.Empty() {
		_, start := s.runFrom(from)
		s.cold.ReadAhead(start)
	}
}

// thawAround thaws the run around id, if there is one. If the log entry has thawed too much, it first spills the rest.
func (s *Stream) thawAround(id ID) {
	r := s.runAround(id)
	if r == nil {
		return
	}
	if p := r.Page.BeforeThaw(); p != nil {
		s.Spill(p)
	}
	s.thaw(r)
}

func (s *Stream) thaw(r *run) {
	p := load(r, false)
	_, start := s.runFrom(r.Summary.first)
	s.cold.Remove(start, start+r.Items)
	s.coldNodes -= int32(len(p.nodes))
	for _, n := range p.nodes {
		s.storeNode(n)
	}
	var buf [maxKeyLen]byte
	for _, e := range p.entries {
		s.ws.PutAt(s.entries, e.id.MS, e.id.key(&buf), e.data)
	}
	if start == 0 { // the stream is probably being trimmed
		s.cold.ReadAhead(0)
	}
}

// ColdSize implements keyspace.Paged.
func (s *Stream) ColdSize() int { return s.cold.Saved() }

// MaySpill implements keyspace.Paged.
func (s *Stream) MaySpill(p *cold.Pager) bool {
	return s.nodes.Len() > 0 && p.Wants(s.bytes-s.cold.Size()-s.tail.cost, true)
}

// Spill implements keyspace.Paged.
func (s *Stream) Spill(p *cold.Pager) {
	for at := 0; at < s.nodes.Len() && !p.Done(); {
		nodes, size, atEnd := s.nextRun(at, p)
		if len(nodes) > 0 && p.Wants(size, atEnd) {
			s.freeze(nodes, size, p)
		} else {
			at += max(len(nodes), 1)
		}
	}
}

// nextRun returns the nodes from a rank in the table that could share a page, and their size.
func (s *Stream) nextRun(at int, p *cold.Pager) (nodes []node, size int, atEnd bool) {
	const maxPartOverhead = 3*binary.MaxVarintLen64 - 18 // of an entry, beyond its cost
	pos, first, _ := s.nodes.At(at)
	next, start := s.runFrom(idAt(pos, first.Key))
	s.nodes.AscendAt(at, func(pos uint64, r dict.Record) bool {
		n := readNode(pos, r)
		cost := n.cost + n.recordCost()
		if n.live == 0 || cost+n.live*maxPartOverhead > cold.MaxItem || next != nil && next.Summary.first.Less(n.first) {
			return false
		}
		nodes, size = append(nodes, n), size+cost
		return !p.Full(size)
	})
	return nodes, size, at == 0 && start == 0 || next == nil && at+len(nodes) == s.nodes.Len()
}

// freeze moves consecutive nodes and their entries from the tables to a new run.
func (s *Stream) freeze(nodes []node, size int, p *cold.Pager) {
	r := &run{Summary: runSummary{first: nodes[0].first, nodes: len(nodes)}}
	part, at := append(make(pack.Seq, 0, size), partRun), rank(s.entries, nodes[0].first)
	var b []byte
	for i := range nodes {
		n := &nodes[i]
		b = n.part(b[:0])
		part = part.Append(b)
		_ = s.entryParts(at+r.Items, n.live, func(entry []byte) error {
			part = part.Append(entry)
			return nil
		})
		r.Summary.hasEdgeItem = r.Summary.hasEdgeItem || s.nodeHasEdgeItem(n, at+r.Items)
		if r.Items += n.live; r.Summary.maxLast.Less(n.last) {
			r.Summary.maxLast = n.last
		}
	}
	r.Summary.firstEntry, r.Summary.lastEntry, r.Page = idOf(s.entries, at), idOf(s.entries, at+r.Items-1), p.New(part, size)
	s.removeRecords(s.entries, at, r.Items)
	s.removeRecords(s.nodes, rank(s.nodes, r.Summary.first), len(nodes))
	s.addRun(r)
}

func (s *Stream) addRun(r *run) {
	_, start := s.runFrom(r.Summary.first)
	s.cold.Insert(start, r)
	s.coldNodes += int32(r.Summary.nodes)
}

// removeRecords removes n records of a table from a rank on.
func (s *Stream) removeRecords(t *dict.Table, rank, n int) {
	if rank == 0 {
		s.ws.Cursor.DropFirst(t, n)
		return
	}
	var buf [maxKeyLen]byte
	for range n {
		id := idOf(t, rank)
		s.ws.DeleteAt(t, id.MS, id.key(&buf))
	}
}

// idOf returns the ID of the record with the given rank, or the zero ID.
func idOf(t *dict.Table, rank int) ID {
	pos, r, _ := t.At(rank)
	return idAt(pos, r.Key)
}

// entryDifferences is dict.Diff for the entries of two streams, wherever they are.
func entryDifferences(old, next *Stream) func(yield func(dict.Difference) bool) {
	return cold.Diff(old.withRuns(old.entries), next.withRuns(next.entries), func(r *run) (records []cold.Record) {
		for _, e := range load(r, false).entries {
			records = append(records, cold.Record{Pos: e.id.MS, Key: e.id.key(new([maxKeyLen]byte)), Data: e.data})
		}
		return records
	})
}

// nodeDifferences is the same for the nodes other than the tails.
func nodeDifferences(old, next *Stream) func(yield func(dict.Difference) bool) {
	return cold.Diff(old.withRuns(old.nodes), next.withRuns(next.nodes), func(r *run) (records []cold.Record) {
		for _, n := range load(r, false).nodes {
			records = append(records, cold.Record{Pos: n.first.MS, Key: n.first.key(new([maxKeyLen]byte)), Data: append(n.appendHeader(nil), n.names...)})
		}
		return records
	})
}

func (s *Stream) withRuns(hot *dict.Table) cold.Table[runSummary] {
	return cold.Table[runSummary]{Hot: hot, Cold: s.cold}
}
