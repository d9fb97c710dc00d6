package rdb

import (
	"encoding/binary"
	"slices"
)

// ID is the ID of a stream's entry.
type ID struct{ MS, Seq uint64 }

func (a ID) less(b ID) bool { return a.MS < b.MS || a.MS == b.MS && a.Seq < b.Seq }

// StreamObject is a stream as plain content.
type StreamObject struct {
	StreamHead
	Nodes  []StreamNode
	Groups []StreamGroup
	// Uncounted says that the stream comes from a Redis before 7.0. Those knew neither
	// MaxDeleted nor how many entries a group has read.
	Uncounted bool
	// StoredLength is the length that the payload states. Redis loads a stream without comparing it
	// with the entries, so it may be wrong. Length is always their true number.
	StoredLength uint64
}

// StreamHead is the data of the stream as a whole.
type StreamHead struct {
	Length      int // of the entries that exist
	Last        ID
	First       ID // of the first entry
	MaxDeleted  ID
	EntriesEver uint64
}

// StreamNode is a run of entries that Redis stores in one listpack.
type StreamNode struct {
	First  ID       // of the entry that it began with
	Last   ID       // of the last entry that it ever had
	Total  int      // how many entries it ever had
	Size   int      // bytes of the listpack, without its two counts of entries
	Fields [][]byte // of the entry that it began with
	// Entries are the entries that exist, in order.
	Entries []StreamEntry
}

// StreamEntry is an entry of a stream.
type StreamEntry struct {
	ID ID
	// Same says that the entry has the node's fields. Then Items are only its values,
	// otherwise fields and values in turn.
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
}

// StreamPending is an entry that was delivered but not acknowledged.
type StreamPending struct {
	ID          ID
	Time, Count int64
	Owner       int // the number of the consumer
}

// StreamConsumer is a consumer of a group.
type StreamConsumer struct {
	Name         []byte
	Seen, Active int64
}

// The flags of a stream's entry, and how many items it has besides its fields and values:
// flags, two differences to the node's ID, and a count.
const (
	entryDeleted = 1
	entrySame    = 2
	entryExtra   = 3
)

// StreamWriter writes a stream, as a payload or in a File. Its methods are called in this order: the
// nodes, the head, then each group. After a group come its pending entries and its
// consumers, and after a consumer the IDs of its pending entries. The numbers announced
// must be right.
type StreamWriter struct {
	w          *writer
	pack, body listpack
	active     bool // the form has room for a consumer's Active
	onlyFilled bool // nodes without entries are left out, because Redis 8.8 refuses them
}

// NewStreamWriter begins the payload of a stream with this many nodes.
func NewStreamWriter(dst []byte, nodes int) *StreamWriter {
	s := &StreamWriter{w: newWriter(dst, formStream2)}
	s.w.length(uint64(nodes))
	return s
}

// Head writes the head, which comes after the nodes, and how many groups follow.
func (s *StreamWriter) Head(h *StreamHead, groups int) {
	for _, n := range [...]uint64{
		uint64(h.Length), h.Last.MS, h.Last.Seq, h.First.MS, h.First.Seq, h.MaxDeleted.MS, h.MaxDeleted.Seq, h.EntriesEver, uint64(groups),
	} {
		s.w.length(n)
	}
}

// Group begins a group with this many pending entries.
func (s *StreamWriter) Group(g *StreamGroup, pending int) {
	s.w.more()
	s.w.string(g.Name)
	for _, n := range [...]uint64{g.Last.MS, g.Last.Seq, uint64(g.Read), uint64(pending)} {
		s.w.length(n)
	}
}

// Pending writes a pending entry of the group. Its owner is written later, by Owned.
func (s *StreamWriter) Pending(p StreamPending) {
	s.Owned(p.ID)
	s.w.b = binary.LittleEndian.AppendUint64(s.w.b, uint64(p.Time))
	s.w.length(uint64(p.Count))
}

// Consumers writes how many consumers the group has.
func (s *StreamWriter) Consumers(n int) { s.w.length(uint64(n)) }

// Consumer begins a consumer with this many pending entries. Only what is written for
// Redis 7.2 or later has its Active.
func (s *StreamWriter) Consumer(c StreamConsumer, pending int) {
	s.w.more()
	s.w.string(c.Name)
	s.w.b = binary.LittleEndian.AppendUint64(s.w.b, uint64(c.Seen))
	if s.active {
		s.w.b = binary.LittleEndian.AppendUint64(s.w.b, uint64(c.Active))
	}
	s.w.length(uint64(pending))
}

// Owned writes the ID of one of the consumer's pending entries.
func (s *StreamWriter) Owned(id ID) {
	s.w.more()
	s.w.b = appendRawID(s.w.b, id)
}

func appendRawID(b []byte, id ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id.MS), id.Seq)
}

// End returns the payload. A stream in a File needs no End.
func (s *StreamWriter) End() []byte { return s.w.end(Version) }

// object writes all of a stream.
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
		g := &o.Groups[i]
		s.Group(g, len(g.Pending))
		owned := make([][]ID, len(g.Consumers))
		for _, p := range g.Pending {
			s.Pending(p)
			owned[p.Owner] = append(owned[p.Owner], p.ID)
		}
		s.Consumers(len(g.Consumers))
		for j, c := range g.Consumers {
			s.Consumer(c, len(owned[j]))
			for _, id := range owned[j] {
				s.Owned(id)
			}
		}
	}
}

// WrongLength reports whether the payload states another length than the number of entries.
func (o *StreamObject) WrongLength() bool { return o.StoredLength != uint64(o.Length) }

// stream reads a stream. It counts the entries itself, and checks what Redis takes for granted: no
// entry is above the last ID.
func (r *reader) stream(form byte, value *Object) {
	const groupSize = 300
	o := &StreamObject{Uncounted: form == formStream}
	value.Stream = o
	nodes, entries, last := r.streamNodes(value)
	o.Length, o.StoredLength = entries, r.length()
	o.Last = r.id()
	if o.Uncounted {
		o.EntriesEver = uint64(o.Length)
	} else {
		o.First, o.MaxDeleted, o.EntriesEver = r.id(), r.id(), r.length()
	}
	if o.WrongLength() {
		r.refuse(r.only74 || nodes == 0) // without nodes, Redis refuses it too
		o.EntriesEver = max(o.EntriesEver, uint64(entries))
	}
	r.refuse(o.Last.less(last))
	for range r.count(5) {
		if !r.allocate(groupSize) {
			return
		}
		o.Groups = append(o.Groups, r.group(form))
	}
	if form >= formStream4 {
		r.skipProducers()
	}
}

// skipProducers passes over what XADD IDMP remembers (LostProducers).
func (r *reader) skipProducers() {
	r.id() // two settings
	for range r.count(2) {
		r.string()
		for range r.count(3) {
			r.string()
			r.id()
		}
	}
	r.id() // two counters
}

// rawID is the length of an ID in a payload.
const rawID = 16

func (r *reader) id() ID { return ID{r.length(), r.length()} }

func (r *reader) rawID() (id ID) {
	if b := r.take(rawID); b != nil {
		id = ID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
	}
	return id
}

// streamNodes reads the nodes, which must be in order. It returns their number, how many entries
// they have, and the last one's ID.
func (r *reader) streamNodes(o *Object) (nodes, entries int, last ID) {
	const nodeSize = 200
	var first ID // of the node before
	nodes = r.count(packHead + 4)
	for i := range nodes {
		if !r.more(o, nodeSize) {
			break
		}
		node := r.streamNode()
		r.refuse(i > 0 && !(last.less(node.First) && first.less(node.First)))
		if entries += len(node.Entries); len(node.Entries) > 0 {
			last = node.Entries[len(node.Entries)-1].ID
		}
		r.odd = r.odd || len(node.Entries) == 0
		first, o.Stream.Nodes = node.First, append(o.Stream.Nodes, node)
	}
	return nodes, entries, last
}

// group reads a group. Every pending entry must belong to exactly one consumer.
func (r *reader) group(form byte) (g StreamGroup) {
	const pendingSize, consumerSize, nobody = 64, 64, -1
	g.Name, g.Last = r.string(), r.id()
	if form != formStream {
		g.Read = int64(r.length())
	}
	for range r.count(rawID + 9) {
		if !r.allocate(pendingSize) {
			return g
		}
		g.Pending = append(g.Pending, StreamPending{r.rawID(), r.little(8), int64(r.length()), nobody})
		n := len(g.Pending)
		r.refuse(n > 1 && !g.Pending[n-2].ID.less(g.Pending[n-1].ID))
	}
	for i := range r.count(1 + 9) {
		if !r.allocate(consumerSize) {
			return g
		}
		c := StreamConsumer{Name: r.string(), Seen: r.little(8)}
		c.Active = c.Seen // the best guess
		if form >= formStream3 {
			c.Active = r.little(8)
		}
		g.Consumers = append(g.Consumers, c)
		for range r.count(rawID) {
			r.own(&g, i)
		}
	}
	if form >= formStream5 {
		r.released(&g)
	}
	for i := range g.Pending {
		r.refuse(g.Pending[i].Owner == nobody)
	}
	return g
}

// released reads the IDs of the pending entries that XNACK has taken from their consumers. Here
// each needs one, so they go to the consumer without a name, as XPENDING shows them in Redis.
// Their time is 0, so XAUTOCLAIM hands them out at once.
func (r *reader) released(g *StreamGroup) {
	n := r.count(rawID)
	owner := slices.IndexFunc(g.Consumers, func(c StreamConsumer) bool { return len(c.Name) == 0 })
	if n > 0 && owner < 0 {
		owner, g.Consumers = len(g.Consumers), append(g.Consumers, StreamConsumer{Name: []byte{}})
	}
	for range n {
		r.own(g, owner)
	}
}

// own reads the ID of a pending entry of the i-th consumer.
func (r *reader) own(g *StreamGroup, i int) {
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
		return
	}
	g.Pending[at].Owner = i
}
