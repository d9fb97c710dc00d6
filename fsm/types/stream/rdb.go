package stream

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// Dump implements datatype.Value.
func (s *Stream) Dump(v *keyspace.View) []byte {
	clock := streamClock{offset: v.Wall() - v.Now(), now: v.Wall()}
	if hasRefs(s) {
		v.Spend(s.Size() / 32) // IIDs and pending entries can far outnumber the entries
		write := func(w *rdb.StreamWriter) { writeStream(w, s, clock) }
		return rdb.Oldest.WithStreamRefs().StreamPayload(v.Memory, s.FilledNodes(), write)
	}
	w := rdb.NewStreamWriter(v.Memory, s.Nodes())
	writeStream(w, s, clock)
	return w.End()
}

// Save implements datatype.Value.
func (s *Stream) Save(f *rdb.File, key rdb.Key, at datatype.Saving) {
	writeStream(f.Stream(key, s.FilledNodes()), s, clockOf(at))
}

// Payload implements datatype.Replayer.
func (s *Stream) Payload(t rdb.Target, at datatype.Saving) []byte {
	return t.StreamPayload(nil, s.FilledNodes(), func(w *rdb.StreamWriter) { writeStream(w, s, clockOf(at)) })
}

// Needs implements datatype.Demanding.
func (s *Stream) Needs(int64) (needs datatype.Needs) {
	if hasRefs(s) {
		needs |= datatype.StreamRefs
	}
	if s.hasEdgeItem() {
		needs |= datatype.EdgeItems
	}
	return needs
}

// hasEdgeItem reports whether Redis encodes a field or value of s in two incompatible ways, depending on its version.
// It reads no cold page, because the first byte of an RDB file waits for it.
func (s *Stream) hasEdgeItem() (found bool) {
	at := 0
	s.walkNodes(ID{}, func(n node) bool {
		found, at = found || s.nodeHasEdgeItem(&n, at), at+n.live
		return !found
	}, func(r *run) bool {
		found = found || r.Summary.hasEdgeItem
		return !found
	})
	return found || s.tail.n > 0 && s.nodeHasEdgeItem(&s.tail, at)
}

// nodeHasEdgeItem is hasEdgeItem for a node in memory, whose first entry has the given rank in the table.
func (s *Stream) nodeHasEdgeItem(n *node, at int) (found bool) {
	left := n.live
	if left == 0 {
		return false
	}
	for i := 0; i < len(n.names) && !found; {
		var name []byte
		name, i = n.names.Next(i)
		found = rdb.IsEdgeItem(len(name))
	}
	s.entries.AscendAt(at, func(pos uint64, r dict.Record) bool {
		e := decode(idAt(pos, r.Key), r.Data, n.names)
		e.Each(func(field, value []byte) {
			found = found || rdb.IsEdgeItem(len(field)) || rdb.IsEdgeItem(len(value))
		})
		left--
		return left > 0 && !found
	})
	return found
}

// streamClock converts the times in a stream to wall time.
type streamClock struct {
	offset int64 // wall time minus log time
	now    int64 // wall time
}

func clockOf(s datatype.Saving) streamClock {
	return streamClock{offset: s.Keys.WallOffset(), now: s.Now + s.Keys.WallOffset()}
}

func (c streamClock) wall(ms int64) int64 {
	if ms == Never {
		return ms
	}
	return ms + c.offset
}

// writeStream writes the whole stream.
func writeStream(w *rdb.StreamWriter, s *Stream, clock streamClock) {
	var node rdb.StreamNode
	s.EachNode(func(n Node) {
		node.First, node.Last, node.Total, node.Size = rdb.ID(n.First), rdb.ID(n.Last), n.Total, n.Size
		node.Fields, node.Entries = n.Names, node.Entries[:0]
		for i := range n.Entries {
			node.Entries = append(node.Entries, dumpEntry(&n.Entries[i]))
		}
		w.Node(&node)
	})
	w.Head(&rdb.StreamHead{
		Length: s.Len(), Last: rdb.ID(s.Last()), First: rdb.ID(s.First()), MaxDeleted: rdb.ID(s.MaxDeleted()), EntriesAdded: s.Added(),
	}, s.Groups())
	s.EachGroup(func(name []byte, g *Group) { dumpGroup(w, name, g, clock) })
	if w.HoldsRefs() {
		dumpIdempotency(w, s.Idempotency(), clock.now)
	}
}

func dumpEntry(e *Entry) rdb.StreamEntry {
	d := rdb.StreamEntry{ID: rdb.ID(e.ID), Same: e.Same(), Items: make([][]byte, 0, 2*e.Len())}
	e.Each(func(field, value []byte) {
		if !d.Same {
			d.Items = append(d.Items, field)
		}
		d.Items = append(d.Items, value)
	})
	return d
}

// dumpGroup writes a group. If the form cannot hold released entries, it gives them to the consumer
// with the empty name.
func dumpGroup(w *rdb.StreamWriter, name []byte, g *Group, clock streamClock) {
	w.Group(&rdb.StreamGroup{Name: name, Last: rdb.ID(g.Last()), Read: g.Read()}, g.Pending())
	g.Ascend(ID{}, func(p Pending) bool {
		if !p.Released() {
			p.Time = clock.wall(p.Time)
		}
		w.Pending(rdb.StreamPending{ID: rdb.ID(p.ID), Time: p.Time, Count: p.Count})
		return true
	})
	writeReleased := func() { g.EachReleased(func(p Pending) { w.Owned(rdb.ID(p.ID)) }) }
	adopts := g.Released() > 0 && !w.HoldsRefs()
	if _, exists := g.Consumer(nil); adopts && !exists {
		w.Consumers(g.Consumers() + 1)
		w.Consumer(rdb.StreamConsumer{}, g.Released())
		writeReleased()
	} else {
		w.Consumers(g.Consumers())
	}
	g.EachConsumer(func(c *Consumer) bool {
		head := rdb.StreamConsumer{Name: c.Name(), Seen: clock.wall(c.Seen), Active: clock.wall(c.Active)}
		if adopts && len(c.Name()) == 0 {
			w.Consumer(head, c.Pending()+g.Released())
			writeReleased()
		} else {
			w.Consumer(head, c.Pending())
		}
		g.AscendOf(c, ID{}, func(p Pending) bool {
			w.Owned(rdb.ID(p.ID))
			return true
		})
		return true
	})
	if w.HoldsRefs() {
		w.Released(g.Released())
		writeReleased()
	}
}

func restore(t *keyspace.Txn, o *rdb.Object) datatype.Restorer {
	b := NewBuilder(t.Workspace())
	add := func() bool {
		for i := range o.Stream.Nodes {
			if restoreNode(b, &o.Stream.Nodes[i]) != nil {
				return false
			}
		}
		return true
	}
	return datatype.Restorer{Add: add, Done: func() datatype.Value { return finishStream(t, b, o) }}
}

// finishStream restores the metadata and groups that follow the nodes.
func finishStream(t *keyspace.Txn, b *Builder, o *rdb.Object) datatype.Value {
	h := &o.Stream.StreamHead
	s, err := b.Done(ID(h.Last), ID(h.MaxDeleted), h.EntriesAdded)
	if err != nil {
		return nil
	}
	for i := range o.Stream.Groups {
		g := &o.Stream.Groups[i]
		if o.Stream.Uncounted {
			g.Read = s.ReadUpTo(ID(g.Last), counting(&t.View))
		}
		if !restoreGroup(&t.View, s, g) {
			return nil
		}
	}
	if t.ClusterVersion >= feature.StreamRefs && !restoreIdempotency(t, s, o.Stream.Idempotency) {
		return nil
	}
	return s
}

func restoreNode(b *Builder, n *rdb.StreamNode) error {
	err := b.Node(Node{First: ID(n.First), Last: ID(n.Last), Total: n.Total, Size: n.Size, Names: n.Fields})
	var pairs [][]byte
	for i := 0; i < len(n.Entries) && err == nil; i++ {
		e := &n.Entries[i]
		pairs = pairs[:0]
		if e.Same {
			for i, value := range e.Items {
				pairs = append(pairs, n.Fields[i], value)
			}
		} else {
			pairs = append(pairs, e.Items...)
		}
		err = b.Entry(ID(e.ID), pairs)
	}
	return err
}

// restoreGroup creates a consumer group. It returns false on a duplicate group or consumer name.
func restoreGroup(v *keyspace.View, s *Stream, g *rdb.StreamGroup) bool {
	if !s.Create(g.Name, ID(g.Last), g.Read) {
		return false
	}
	e, _ := s.Edit(g.Name)
	consumers := make([]*Consumer, len(g.Consumers))
	n := len(consumers)
	if v.ClusterVersion >= feature.StreamRefs {
		n = len(g.RealConsumers())
	}
	for i := range n {
		c := &g.Consumers[i]
		if _, exists := e.Consumer(c.Name); exists {
			return false
		}
		consumers[i] = e.Create(c.Name, fromWall(v, c.Seen))
		consumers[i].Active = fromWall(v, c.Active)
	}
	for i := range g.Pending {
		if p := &g.Pending[i]; p.Owner < n {
			e.Assign(Pending{ID: ID(p.ID), Time: fromWall(v, p.Time), Count: p.Count}, consumers[p.Owner])
		}
	}
	if v.ClusterVersion >= feature.StreamRefs && len(g.Released) > 0 {
		v.Spend(len(g.Pending) * command.ChangeSteps)
		e.CreateQueue()
		for _, i := range g.Released {
			e.Release(ID(g.Pending[i].ID), g.Pending[i].Count)
		}
	}
	return true
}

func estimateRestore(v *keyspace.View, o *rdb.Object) datatype.Estimate {
	entries := streamGrowth(o.Stream)
	all := entries + streamRefsGrowth(v, o.Stream)
	return datatype.Estimate{Steps: int(entries) / 8, Min: all / 2, Max: all, Typical: int(entries / 2)}
}

// streamGrowth bounds the memory of a restored stream.
func streamGrowth(s *rdb.StreamObject) int64 {
	n := int64(EmptySize)
	texts := func(list [][]byte) {
		const length = 5 // length prefix
		for _, b := range list {
			n += int64(len(b)+length) + int64(len(b)+length)/8
		}
	}
	for i := range s.Nodes {
		node := &s.Nodes[i]
		n += datatype.MaxRecordOverhead
		texts(node.Fields)
		for j := range node.Entries {
			n += datatype.MaxRecordOverhead
			texts(node.Entries[j].Items)
		}
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		n += GroupSize + datatype.MaxRecordOverhead + 2*int64(len(g.Name)) + PendingSize*int64(len(g.Pending))
		for j := range g.Consumers {
			n += ConsumerSize + datatype.MaxRecordOverhead + 3*int64(len(g.Consumers[j].Name))
		}
	}
	return n
}
