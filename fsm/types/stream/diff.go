package stream

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/wire"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// The first byte of an edit is its kind. Each edit leaves a stream that a snapshot can hold.
const (
	// These edits equal the snapshot parts. A node is updated or appended, and an entry is appended.
	editStream      = partStream
	editNode        = partNode
	editEntry       = partEntry
	editIdempotency = partIdempotency

	editDropEntry = 16 // ID
	editDropNode  = 17 // first ID of an empty node

	// These edits begin with the name of a group.
	editGroup        = 18 // last ID, entries read, last ticket if it has a queue
	editDropGroup    = 19
	editConsumer     = 20 // seen, active, name
	editDropConsumer = 21 // name
	editPending      = 22 // ID, count, ticket; unless it is released, also time and consumer
	editDropPending  = 23 // ID
	editIndexGroup   = 28 // since feature.HolderIndex

	// These edits begin with the name of a producer.
	editProducer     = 24 // newest time
	editDropProducer = 25
	editIID          = 26 // ID, IID
	editDropIID      = 27 // IID
)

// Patchable reports whether s can take part in Diff and Patch, which identify a node by its first ID. See
// DropSuperseded for the exception.
func (s *Stream) Patchable() bool {
	pos, r, ok := s.nodes.At(s.nodes.Len() - 1)
	return !ok || idAt(pos, r.Key) != s.tail.first
}

// Diff emits the edits that turn base into s, which must descend from a clone of base.
func (s *Stream) Diff(base keyspace.Value, emit func(edit []byte)) {
	old := base.(*Stream)
	d := differ{old: old, next: s, out: emit}
	d.entries()
	for g := range dict.Diff(old.groups, s.groups) {
		d.group(g.Key, groupOf(g.Old), groupOf(g.New))
	}
	if s.idempotency != old.idempotency {
		d.idempotency(old.idempotency, s.idempotency)
	}
}

type differ struct {
	old, next *Stream
	out       func([]byte)
	buf       []byte
}

func (d *differ) begin(kind byte) []byte { return append(d.buf[:0], kind) }

func (d *differ) named(kind byte, name []byte) []byte { return pack.Seq(d.begin(kind)).Append(name) }

func (d *differ) emit(edit []byte) {
	d.buf = edit
	d.out(edit)
}

// entries emits the edits of the entries and nodes. Below some ID, the cut, they can only have been removed.
// From there on, the old ones are dropped and the new ones appended. Old ones exist there only after XSETID.
func (d *differ) entries() {
	cut := d.firstAdded()
	changed := d.changedNodes(cut)
	cut = d.lowerCut(cut, changed)
	for e := range entryDifferences(d.old, d.next) {
		id := idAt(e.Pos, e.Key)
		if !id.Less(cut) {
			break
		}
		d.emit(appendID(d.begin(editDropEntry), id))
	}
	d.old.Ascend(cut, func(e Entry) bool {
		d.emit(appendID(d.begin(editDropEntry), e.ID))
		return true
	})
	drop := func(n node) bool {
		d.emit(appendID(d.begin(editDropNode), n.first))
		return true
	}
	if d.old.nodesFrom(cut, drop); d.old.tail.n > 0 && !d.old.tail.first.Less(cut) {
		drop(d.old.tail)
	}
	for _, first := range changed {
		switch n, exists := d.next.findNode(first); {
		case !first.Less(cut):
		case exists:
			d.emit(n.part(d.buf[:0]))
		default:
			d.emit(appendID(d.begin(editDropNode), first))
		}
	}
	d.emit(d.next.headerPart(d.buf[:0]))
	d.appendFrom(cut)
}

// appendFrom emits the new nodes and entries from the cut on.
func (d *differ) appendFrom(cut ID) {
	s := d.next
	at := rank(s.entries, cut)
	appendUpTo := func(end int) {
		_ = s.entryParts(at, end-at, func(part []byte) error { d.out(part); return nil })
		at = end
	}
	hot := func(n node) bool {
		appendUpTo(rank(s.entries, n.first))
		d.emit(n.part(d.buf[:0]))
		return true
	}
	s.walkNodes(cut, hot, func(r *run) bool {
		appendUpTo(rank(s.entries, r.Summary.first))
		_ = eachInRun(r.Page.Load(false), func(part []byte) error {
			if fields := (reader{wire.NewCursor(part[1:])}); !fields.id().Less(cut) { // both kinds begin with their ID
				d.out(part)
			}
			return nil
		})
		return true
	})
	if s.tail.n > 0 && !s.tail.first.Less(cut) {
		hot(s.tail)
	}
	appendUpTo(s.entries.Len())
}

// firstAdded returns the lowest ID at which an entry was added, or MaxID.
func (d *differ) firstAdded() ID {
	for e := range entryDifferences(d.old, d.next) {
		if e.Is {
			return idAt(e.Pos, e.Key)
		}
	}
	return MaxID
}

// changedNodes returns the first IDs of the nodes that may differ, but may omit those from the cut on. An ID may repeat.
func (d *differ) changedNodes(cut ID) (firsts []ID) {
	for n := range nodeDifferences(d.old, d.next) {
		first := idAt(n.Pos, n.Key)
		if !first.Less(cut) {
			break
		}
		firsts = append(firsts, first)
	}
	for _, s := range [...]*Stream{d.old, d.next} {
		if s.tail.n > 0 {
			firsts = append(firsts, s.tail.first)
		}
	}
	return firsts
}

// lowerCut returns the lowest ID at which a node was added, or cut if that is lower.
func (d *differ) lowerCut(cut ID, changed []ID) ID {
	for _, first := range changed {
		before, existed := d.old.findNode(first)
		after, exists := d.next.findNode(first)
		added := !existed || !bytes.Equal(before.names, after.names)
		if !exists { // its IDs may have been added to its predecessor
			added = d.next.rank(first) < d.next.rank(d.old.firstAfter(first))
		}
		if added && first.Less(cut) {
			cut = first
		}
	}
	return cut
}

// firstAfter returns the first ID of the node after the given one, or MaxID.
func (s *Stream) firstAfter(first ID) ID {
	if !first.Less(s.tail.first) {
		return MaxID
	}
	from, _ := first.Next()
	n, _ := s.nodeFrom(from)
	return n.first
}

// findNode returns the node with the given first ID.
func (s *Stream) findNode(first ID) (node, bool) {
	if s.tail.n > 0 && s.tail.first == first {
		return s.tail, true
	}
	var buf [maxKeyLen]byte
	if r, ok := s.nodes.Get(first.MS, first.key(&buf)); ok {
		return readNode(first.MS, r), true
	}
	if r := s.runAround(first); r != nil {
		nodes := load(r, true).nodes
		if i := slices.IndexFunc(nodes, func(n node) bool { return n.first == first }); i >= 0 {
			return nodes[i], true
		}
	}
	return node{}, false
}

// group emits the edits of a group. Either version may be nil.
func (d *differ) group(name []byte, old, g *Group) {
	if old == nil || g == nil || !g.continues(old) {
		d.emit(d.named(editDropGroup, name))
		old = new(Group)
	}
	if g == nil {
		return
	}
	b := binary.AppendVarint(appendID(d.named(editGroup, name), g.last), g.read)
	if g.queue != nil {
		b = binary.AppendUvarint(b, g.queue.lastTicket)
	}
	if d.emit(b); g.Indexed() && !old.Indexed() {
		d.emit(d.named(editIndexGroup, name))
	}
	for c := range dict.Diff(old.consumers, g.consumers) { // first, because a name may have a new number
		if !c.Is {
			d.emit(bigcopy.Append(d.named(editDropConsumer, name), consumerOf(c.Old).name))
		}
	}
	for changed := range dict.Diff(old.consumers, g.consumers) {
		if c := consumerOf(changed.New); c != nil {
			d.emit(bigcopy.Append(binary.AppendVarint(binary.AppendVarint(d.named(editConsumer, name), c.Seen), c.Active), c.name))
		}
	}
	for changed := range dict.Diff(old.pending, g.pending) {
		id := idAt(changed.Pos, changed.Key)
		if !changed.Is {
			d.emit(appendID(d.named(editDropPending, name), id))
			continue
		}
		p := readPending(id, changed.New.Data)
		b := binary.AppendUvarint(binary.AppendVarint(appendID(d.named(editPending, name), id), p.Count), p.ticket)
		if !p.Released() {
			b = bigcopy.Append(binary.AppendVarint(b, p.Time), g.Owner(p))
		}
		d.emit(b)
	}
}

// continues reports whether edits can turn old into g. They may not if the group was created again, or has
// left the holder index.
func (g *Group) continues(old *Group) bool {
	for c := range dict.Diff(old.consumers, g.consumers) {
		if c.Was && c.Is && !bytes.Equal(consumerOf(c.Old).name, consumerOf(c.New).name) {
			return false
		}
	}
	return (old.queue == nil || g.queue != nil) && (!old.Indexed() || g.Indexed())
}

// idempotency emits the edits of the producers. old may be nil. Tickets only rise, so a new IID is always the
// youngest of its producer.
func (d *differ) idempotency(old, m *Idempotency) {
	if d.emit(m.headerPart(d.buf[:0])); old == nil || old.Retention != m.Retention {
		old = new(Idempotency)
	}
	for p := range dict.Diff(old.producers, m.producers) {
		if p.Was && (!p.Is || readProducer(p.Old.Data).number != readProducer(p.New.Data).number) {
			d.emit(d.named(editDropProducer, p.Key))
		}
		if p.Is {
			d.emit(binary.AppendUvarint(d.named(editProducer, p.Key), readProducer(p.New.Data).newest))
		}
	}
	var ws dict.Workspace // the stream's belongs to the writer
	names := dict.New()
	m.producers.Ascend(0, func(_ uint64, r dict.Record) bool {
		ws.PutAt(names, readProducer(r.Data).number, nil, r.Key)
		return true
	})
	for iid := range dict.Diff(old.byAge, m.byAge) {
		switch name, exists := names.Get(iid.Pos, nil); {
		case iid.Is:
			d.emit(bigcopy.Append(appendID(d.named(editIID, name.Data), readRawID(iid.New.Data)), iid.New.Data[rawIDSize:]))
		case exists:
			d.emit(bigcopy.Append(d.named(editDropIID, name.Data), iid.Old.Data[rawIDSize:]))
		}
	}
}
