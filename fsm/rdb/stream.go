package rdb

import (
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/workmem"
)

// ID is a stream entry ID.
type ID struct{ MS, Seq uint64 }

func (a ID) less(b ID) bool { return a.MS < b.MS || a.MS == b.MS && a.Seq < b.Seq }

// StreamObject is a decoded stream.
type StreamObject struct {
	StreamHead
	Nodes  []StreamNode
	Groups []StreamGroup
	// Uncounted is set for streams from Redis before 7.0, which lack MaxDeleted and the groups'
	// read counts.
	Uncounted bool
	// StoredLength is the length declared in the payload. Redis does not verify it on load, so it
	// may be wrong. Length is always the actual entry count.
	StoredLength uint64
	// Idempotency is nil in the forms before Redis 8.6.
	Idempotency *StreamIdempotency
}

// StreamHead is a stream's metadata.
type StreamHead struct {
	Length       int // live entries
	Last         ID
	First        ID // ID of the first live entry
	MaxDeleted   ID
	EntriesAdded uint64
}

// StreamNode is a run of entries that Redis stores in one listpack.
type StreamNode struct {
	First  ID       // ID of the first entry added
	Last   ID       // ID of the last entry added
	Total  int      // entries ever added
	Size   int      // listpack size, excluding the live and deleted counts
	Fields [][]byte // field names of the first entry
	// Entries are the live entries, in order.
	Entries []StreamEntry
}

// StreamEntry is an entry of a stream.
type StreamEntry struct {
	ID ID
	// Same is set if the entry has the node's field names. Items then holds only values; otherwise
	// it alternates fields and values.
	Same  bool
	Items [][]byte
}

// StreamGroup is a consumer group.
type StreamGroup struct {
	Name      []byte
	Last      ID
	Read      int64 // entries read; -1 if unknown
	Pending   []StreamPending
	Consumers []StreamConsumer
	// Released lists the entries that XNACK released, in order, as indexes into Pending. For readers
	// that require an owner, they belong to the consumer with the empty name. Placeholder is set if
	// that consumer was appended to Consumers only for this purpose.
	Released    []int
	Placeholder bool
}

// StreamPending is an entry that was delivered but not acknowledged.
type StreamPending struct {
	ID          ID
	Time, Count int64
	Owner       int // index into StreamGroup.Consumers
}

// StreamConsumer is a consumer of a group.
type StreamConsumer struct {
	Name         []byte
	Seen, Active int64
}

// Entry flags. entryExtra is the number of items in an entry besides its fields, values and
// trailing count: the flags and two ID deltas.
const (
	entryDeleted = 1
	entrySame    = 2
	entryExtra   = 3
)

// StreamWriter writes a stream to a payload or File. Its methods must be called in this order, with
// accurate counts:
//
//	Node* Head (Group Pending* Consumers (Consumer Owned*)* (Released Owned*)?)* Idempotency?
type StreamWriter struct {
	w              *writer
	pack, body     listpack
	form           byte
	skipEmptyNodes bool // skip empty nodes, which Redis 8.8 rejects
}

// NewStreamWriter starts the payload of a stream with the given number of nodes.
func NewStreamWriter(m *workmem.Meter, nodes int) *StreamWriter {
	s := &StreamWriter{w: newWriter(m, formStream2), form: formStream2}
	s.w.length(uint64(nodes))
	return s
}

// Head writes the stream's metadata and the number of groups.
func (s *StreamWriter) Head(h *StreamHead, groups int) {
	s.lengths(uint64(h.Length), h.Last.MS, h.Last.Seq)
	if s.form != formStream {
		s.lengths(h.First.MS, h.First.Seq, h.MaxDeleted.MS, h.MaxDeleted.Seq, h.EntriesAdded)
	}
	s.lengths(uint64(groups))
}

func (s *StreamWriter) lengths(numbers ...uint64) {
	for _, n := range numbers {
		s.w.length(n)
	}
}

// Group starts a group with the given number of pending entries.
func (s *StreamWriter) Group(g *StreamGroup, pending int) {
	s.w.more()
	s.w.string(g.Name)
	s.lengths(g.Last.MS, g.Last.Seq)
	if s.form != formStream {
		s.lengths(uint64(g.Read))
	}
	s.lengths(uint64(pending))
}

// Pending writes one of the group's pending entries. The entry's owner is recorded by a later call
// to Owned.
func (s *StreamWriter) Pending(p StreamPending) {
	s.Owned(p.ID)
	s.w.b = binary.LittleEndian.AppendUint64(s.w.b, uint64(p.Time))
	s.w.length(uint64(p.Count))
}

// Consumers writes the group's consumer count.
func (s *StreamWriter) Consumers(n int) { s.w.length(uint64(n)) }

// Consumer starts a consumer with the given number of pending entries. Active is written only for
// Redis 7.2 and later.
func (s *StreamWriter) Consumer(c StreamConsumer, pending int) {
	s.w.more()
	s.w.string(c.Name)
	s.w.b = binary.LittleEndian.AppendUint64(s.w.b, uint64(c.Seen))
	if s.form >= formStream3 {
		s.w.b = binary.LittleEndian.AppendUint64(s.w.b, uint64(c.Active))
	}
	s.w.length(uint64(pending))
}

// Owned writes the ID of one of the consumer's pending entries.
func (s *StreamWriter) Owned(id ID) {
	s.w.more()
	s.w.reserve(0)
	s.w.b = appendRawID(s.w.b, id)
}

func appendRawID(b []byte, id ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id.MS), id.Seq)
}

// End returns the payload. It is not needed for a stream in a File.
func (s *StreamWriter) End() []byte { return s.w.end(Version) }

// object writes a whole stream.
func (s *StreamWriter) object(o *StreamObject) {
	filled := 0
	for i := range o.Nodes {
		filled += min(len(o.Nodes[i].Entries), 1)
	}
	s.w.length(uint64(filled))
	for i := range o.Nodes {
		s.Node(&o.Nodes[i])
	}
	s.Head(&o.StreamHead, len(o.Groups))
	for i := range o.Groups {
		s.group(&o.Groups[i])
	}
	if s.HoldsRefs() {
		s.decodedIdempotency(o.Idempotency)
	}
}

// group writes a whole group.
func (s *StreamWriter) group(g *StreamGroup) {
	consumers, released := g.Consumers, make([]bool, len(g.Pending))
	if s.HoldsRefs() {
		consumers = g.RealConsumers()
		for _, i := range g.Released {
			released[i] = true
		}
	}
	s.Group(g, len(g.Pending))
	owned := make([][]ID, len(consumers))
	for i, p := range g.Pending {
		if s.Pending(p); !released[i] {
			owned[p.Owner] = append(owned[p.Owner], p.ID)
		}
	}
	s.Consumers(len(consumers))
	for i, c := range consumers {
		s.Consumer(c, len(owned[i]))
		for _, id := range owned[i] {
			s.Owned(id)
		}
	}
	if s.HoldsRefs() {
		s.Released(len(g.Released))
		for _, i := range g.Released {
			s.Owned(g.Pending[i].ID)
		}
	}
}

// RealConsumers returns Consumers without the placeholder.
func (g *StreamGroup) RealConsumers() []StreamConsumer {
	if g.Placeholder {
		return g.Consumers[:len(g.Consumers)-1]
	}
	return g.Consumers
}

// WrongLength reports whether the declared length differs from the entry count.
func (o *StreamObject) WrongLength() bool { return o.StoredLength != uint64(o.Length) }

// stream reads a stream. It counts the entries itself and checks that none is above the last ID,
// which Redis assumes.
func (r *reader) stream(form byte, value *Object) {
	const groupSize = 300
	o := &StreamObject{Uncounted: form == formStream}
	value.Stream = o
	nodes, entries, last := r.streamNodes(value)
	o.Length, o.StoredLength = entries, r.length()
	o.Last = r.id()
	if o.Uncounted {
		o.EntriesAdded = uint64(o.Length)
	} else {
		o.First, o.MaxDeleted, o.EntriesAdded = r.id(), r.id(), r.length()
	}
	if o.WrongLength() {
		r.failIf(r.only74 || nodes == 0) // Redis also rejects a wrong length if there are no nodes
		o.EntriesAdded = max(o.EntriesAdded, uint64(entries))
	}
	r.failIf(o.Last.less(last))
	for range r.count(5) {
		if !r.allocate(groupSize) {
			return
		}
		o.Groups = append(o.Groups, r.group(form))
	}
	if form >= formStream4 {
		o.Idempotency = r.idempotency()
	}
}

// rawID is the size of a binary ID.
const rawID = 16

func (r *reader) id() ID { return ID{r.length(), r.length()} }

func (r *reader) rawID() (id ID) {
	if b := r.take(rawID); b != nil {
		id = ID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
	}
	return id
}

// streamNodes reads the nodes, which must be in order. It returns the node count, the entry count
// and the last entry's ID.
func (r *reader) streamNodes(o *Object) (nodes, entries int, last ID) {
	const nodeSize = 200
	var first ID // first ID of the previous node
	nodes = r.count(packHeaderSize + 4)
	for i := range nodes {
		if !r.more(o, nodeSize) {
			break
		}
		node := r.streamNode()
		r.failIf(i > 0 && !(last.less(node.First) && first.less(node.First)))
		if entries += len(node.Entries); len(node.Entries) > 0 {
			last = node.Entries[len(node.Entries)-1].ID
		}
		r.nonPortable = r.nonPortable || len(node.Entries) == 0
		first, o.Stream.Nodes = node.First, append(o.Stream.Nodes, node)
	}
	return nodes, entries, last
}

// group reads a group. Every pending entry must belong to exactly one consumer.
func (r *reader) group(form byte) (g StreamGroup) {
	const pendingSize, consumerSize, noOwner = 64, 64, -1
	g.Name, g.Last = r.string(), r.id()
	if form != formStream {
		g.Read = int64(r.length())
	}
	for range r.count(rawID + 9) {
		if !r.allocate(pendingSize) {
			return g
		}
		g.Pending = append(g.Pending, StreamPending{r.rawID(), r.littleEndian(8), int64(r.length()), noOwner})
		n := len(g.Pending)
		r.failIf(n > 1 && !g.Pending[n-2].ID.less(g.Pending[n-1].ID))
	}
	for i := range r.count(1 + 9) {
		if !r.allocate(consumerSize) {
			return g
		}
		c := StreamConsumer{Name: r.string(), Seen: r.littleEndian(8)}
		c.Active = c.Seen // best available approximation
		if form >= formStream3 {
			c.Active = r.littleEndian(8)
		}
		g.Consumers = append(g.Consumers, c)
		for range r.count(rawID) {
			r.assignPending(&g, i)
		}
	}
	if form >= formStream5 {
		r.releasedEntries(&g)
	}
	for i := range g.Pending {
		r.failIf(g.Pending[i].Owner == noOwner)
	}
	return g
}

// releasedEntries reads the IDs of pending entries that XNACK released. Their delivery time is 0,
// so even a server without XNACK lets XAUTOCLAIM claim them immediately.
func (r *reader) releasedEntries(g *StreamGroup) {
	n := r.count(rawID)
	owner := slices.IndexFunc(g.Consumers, func(c StreamConsumer) bool { return len(c.Name) == 0 })
	if n > 0 && owner < 0 {
		owner, g.Consumers = len(g.Consumers), append(g.Consumers, StreamConsumer{Name: []byte{}})
		g.Placeholder = true
	}
	for range n {
		if at := r.assignPending(g, owner); !r.bad {
			g.Released = append(g.Released, at)
		}
	}
}

// assignPending reads a pending ID and assigns it to consumer i. It returns the entry's index.
func (r *reader) assignPending(g *StreamGroup, i int) int {
	id := r.rawID()
	at, end := 0, len(g.Pending)
	for at < end {
		if mid := int(uint(at+end) >> 1); g.Pending[mid].ID.less(id) {
			at = mid + 1
		} else {
			end = mid
		}
	}
	if at == len(g.Pending) || g.Pending[at].ID != id || g.Pending[at].Owner >= 0 {
		r.bad = true
		return 0
	}
	g.Pending[at].Owner = i
	return at
}
