// Package stream is the value of a Redis stream: entries in the order of their IDs, each
// with fields and values, and consumer groups with the entries that were delivered but
// not acknowledged. It knows no keys, no commands, no replies and no clock.
//
// Each entry is a record in a table. Entries are also grouped into nodes: runs of entries
// that Redis would store in one piece of memory. Clients can see nodes in two ways, so
// they must be the same as in Redis: trimming with "~" removes only whole nodes, and
// XINFO tells their number. A node also has the field names of its first entry. Entries
// with the same names store only their values.
package stream

import (
	"bytes"
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/fsm/internal/pack"
)

// Limits say when a node is full: stream-node-max-bytes and stream-node-max-entries. 0
// means no limit.
type Limits struct{ Bytes, Entries int }

// Stream is the value of a Redis stream. The slices that its methods return point into it
// and are valid until the next change.
type Stream struct {
	kit     *dict.Kit
	entries *dict.Table[dict.None]
	nodes   *dict.Table[dict.None] // all except the last one, by the ID that they begin with
	tail    node                   // the last one, which gets new entries; n is 0 if there is none
	groups  *dict.Table[Group]     // by name; nil until there is one
	// epoch counts how often the stream was cloned. Only this stream has groups and
	// consumers of this epoch.
	epoch uint64

	last       ID     // the highest ID that an entry ever had, or that XSETID set
	maxDeleted ID     // the highest ID that was deleted, but not by trimming
	added      uint64 // entries ever added
	bytes      int
	scratch    []byte

	log    *dict.Log // where changes are noted, or nil
	shared bool      // since they are noted, the epoch has changed
}

// New returns an empty stream.
func New(kit *dict.Kit) *Stream {
	return &Stream{kit: kit, entries: dict.New[dict.None](), nodes: dict.New[dict.None]()}
}

// Len is the number of entries.
func (s *Stream) Len() int { return s.entries.Len() }

// Size estimates the stream's memory in bytes. It is the same on every replica.
func (s *Stream) Size() int { return EmptySize + s.bytes }

// EmptySize is the Size of an empty stream.
const EmptySize = 600

// Entries returns the table to which entries are appended, so that its end can be loaded
// into the processor's cache ahead.
func (s *Stream) Entries() *dict.Table[dict.None] { return s.entries }

// Last is the highest ID that an entry ever had, or that SetLast set.
func (s *Stream) Last() ID { return s.last }

// MaxDeleted is the highest ID that Delete ever removed, or the zero ID.
func (s *Stream) MaxDeleted() ID { return s.maxDeleted }

// Added is how many entries were ever added.
func (s *Stream) Added() uint64 { return s.added }

// SetLast sets Last. No entry may have a higher ID.
func (s *Stream) SetLast(id ID) { s.last = id }

// SetMaxDeleted sets MaxDeleted.
func (s *Stream) SetMaxDeleted(id ID) { s.maxDeleted = id }

// SetAdded sets Added.
func (s *Stream) SetAdded(n uint64) { s.added = n }

// First is the ID of the first entry, or the zero ID if there is none.
func (s *Stream) First() ID {
	pos, r, _ := s.entries.Min()
	return idAt(pos, r.Key)
}

// Top is the ID of the last entry, or the zero ID if there is none.
func (s *Stream) Top() ID {
	pos, r, _ := s.entries.At(s.entries.Len() - 1)
	return idAt(pos, r.Key)
}

// Append adds an entry at the end. Its ID must be above Last. pairs are fields and values
// in turn, at least one of each. They are copied.
func (s *Stream) Append(id ID, pairs [][]byte, limits Limits) {
	for s.tail.n > 0 && id.Less(s.tail.first) { // Last was set back after entries were deleted
		s.dropTail()
	}
	if s.tail.n == 0 || s.tail.full(pairs, limits) {
		s.beginNode(newNode(id, pairs))
	}
	n := &s.tail
	same := n.sameNames(pairs)
	n.size += listpackEntry(n.first, id, pairs, same)
	n.last = id
	n.total++
	s.putEntry(id, s.encode(pairs, same))
	s.last = id
	s.added++
}

// An entry's data begins with twice the number of its pairs, plus 1 if the names are the
// node's. Then come the values, or fields and values in turn.
const sameNames = 1

func (s *Stream) encode(pairs [][]byte, same bool) []byte {
	b := s.scratch[:0]
	head := uint64(len(pairs)/2) << 1
	if same {
		head |= sameNames
	}
	b = binary.AppendUvarint(b, head)
	for i, item := range pairs {
		if i%2 == 1 || !same {
			b = pack.Seq(b).Append(item)
		}
	}
	const keep = 4096
	if s.scratch = b; cap(b) > keep {
		s.scratch = nil
	}
	return b
}

// entryCost is the memory that an entry takes.
func entryCost(key, data int) int { return key + data + dict.RecordCost(key, data) }

// Delete removes an entry and says whether there was one.
func (s *Stream) Delete(id ID) bool {
	var buf [maxKey]byte
	c := &s.kit.Cursor
	if !c.Seek(s.entries, id.MS, id.key(&buf), nil) {
		return false
	}
	data, _ := c.Data()
	cost := entryCost(len(id.key(&buf)), len(data))
	c.Delete()
	s.bytes -= cost
	n, _ := s.nodeOf(id)
	n.live--
	n.cost -= cost
	switch {
	case n.first == s.tail.first && n.live == 0:
		s.dropTail()
	case n.first == s.tail.first:
		s.tail.live, s.tail.cost = n.live, n.cost
	case n.live == 0:
		s.dropNode(n)
	default:
		s.storeNode(n)
	}
	if s.maxDeleted.Less(id) {
		s.maxDeleted = id
	}
	return true
}

// Clone returns an equal stream that may be changed without affecting the receiver. The
// receiver must not be changed any more. It takes constant time.
func (s *Stream) Clone() *Stream {
	c := *s
	c.entries, c.nodes = s.entries.Fork(), s.nodes.Fork()
	if s.groups != nil {
		c.groups = s.groups.Fork()
	}
	c.epoch++
	c.scratch, c.log = nil, nil
	return &c
}

// Track has all changes from now on noted in a log that is on.
func (s *Stream) Track(log *dict.Log) {
	before := *s
	s.entries.Track(log)
	s.nodes.Track(log)
	s.groups.Track(log)
	s.log, s.shared = log, false
	log.Note(func() {
		*s = before
		s.scratch = nil
	})
}

// share has groups and consumers copied before they change, if changes are noted.
func (s *Stream) share() {
	if !s.shared && s.log.On() {
		s.epoch++
		s.shared = true
	}
}

// equalNames says whether the fields of pairs have these names.
func equalNames(names pack.Seq, pairs [][]byte) bool {
	at := 0
	for i := 0; i < len(pairs); i += 2 {
		var name []byte
		if name, at = names.Next(at); !bytes.Equal(name, pairs[i]) {
			return false
		}
	}
	return true
}
