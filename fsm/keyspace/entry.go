package keyspace

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// Entry is a stored key with its value and deadline. A short string or a small collection is inline in the
// table record; any other value is behind a pointer. An Entry points into the table, so it is valid only until
// its database next changes. The zero Entry is not a key.
type Entry struct {
	key []byte
	// data holds the stamp (8 bytes), the deadline (8 bytes, if hasExpiry), the first and last
	// field deadlines (16 bytes, if hasFields), and the inline value (if obj is nil).
	data  []byte
	obj   *object
	space *Space
}

// object is a Value stored outside the table's pages. Its Epoch is the Space's, and its Size is the
// value's Size as last counted in the database's total.
type object = dict.Object

func valueOf(o *object) Value { return o.Value.(Value) }

// An entry's data starts with a stamp: one byte of flags followed by the version, little-endian.
// The stamp has a fixed size so that a value can be overwritten in place by another of equal
// length. Five bits of the flags hold the Type.
const (
	stampSize  = 8
	timeSize   = 8
	hasExpiry  = 1
	hasFields  = 2 // an Expiring collection that has deadlines
	typeShift  = 2
	isCold     = MaxTypes << typeShift // an inlineStub replaces the inline value
	flagBits   = 8
	maxVersion = 1<<(64-flagBits) - 1
)

// InlineMax is the length of the longest string stored inline. Modifying an inline string moves
// other data in its page, so this also bounds the cost of a write.
const InlineMax = 4096

// meta is an entry's metadata.
type meta struct {
	version  uint64
	expireAt Deadline
	// For a hash with expiring fields, first and last are the earliest and latest field deadlines.
	// last is 0 if some field never expires. put derives both from the value.
	first, last int64
}

// hasDeadline reports whether the key or any of its fields expires.
func (m *meta) hasDeadline() bool { return int64(m.expireAt)|m.first|m.last != 0 }

// deadlines returns the key's deadlines in log time and in wall-clock time, each 0 for none. The
// earlier deadline applies. Only a hash whose fields all expire can have both.
func (m *meta) deadlines() (byLog, byWall int64) {
	if m.expireAt < 0 {
		return m.last, -int64(m.expireAt)
	}
	return earlier(m.last, int64(m.expireAt)), 0
}

// expiry returns the key's effective deadline in log time, or 0 for none.
func (m *meta) expiry(wallOffset int64) int64 { return earlier(m.last, m.expireAt.byLog(wallOffset)) }

// earlier returns the earlier of two deadlines, where 0 means none.
func earlier(a, b int64) int64 {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}

// header is a buffer for an encoded meta.
type header struct {
	buf [stampSize + 3*timeSize]byte
	n   int
}

func (h *header) set(m meta, kind Type) []byte {
	stamp := m.version<<flagBits | uint64(kind)<<typeShift
	h.n = stampSize
	if m.expireAt != 0 {
		stamp |= hasExpiry
		h.time(int64(m.expireAt))
	}
	if m.first != 0 {
		stamp |= hasFields
		h.time(m.first)
		h.time(m.last)
	}
	binary.LittleEndian.PutUint64(h.buf[:], stamp)
	return h.buf[:h.n]
}

func (h *header) time(ms int64) {
	binary.LittleEndian.PutUint64(h.buf[h.n:], uint64(ms))
	h.n += timeSize
}

func (s *Space) entryOf(r dict.Record) Entry { return Entry{r.Key, r.Data, r.Ref, s} }

func (e Entry) meta() meta { return metaOf(e.data) }

// Version returns the value's version, which is never reused within the keyspace.
func (e Entry) Version() uint64 { return versionOf(e.data) }

func versionOf(data []byte) uint64 { return binary.LittleEndian.Uint64(data) >> flagBits }

func metaOf(data []byte) (m meta) {
	stamp := binary.LittleEndian.Uint64(data)
	m.version = stamp >> flagBits
	at := stampSize
	if stamp&hasExpiry != 0 {
		m.expireAt = Deadline(binary.LittleEndian.Uint64(data[at:]))
		at += timeSize
	}
	if stamp&hasFields != 0 {
		m.first = int64(binary.LittleEndian.Uint64(data[at:]))
		m.last = int64(binary.LittleEndian.Uint64(data[at+timeSize:]))
	}
	return m
}

// expiry returns the log time at which the key or its last hash field expires, or 0 for never.
func (e Entry) expiry(wallOffset int64) int64 {
	if e.data[0]&(hasExpiry|hasFields) == 0 {
		return 0
	}
	m := e.meta()
	return m.expiry(wallOffset)
}

// Key returns the key.
func (e Entry) Key() []byte { return e.key }

// ExpireAt returns the key's own deadline, ignoring hash fields.
func (e Entry) ExpireAt() Deadline {
	if len(e.data) == 0 || e.data[0]&hasExpiry == 0 {
		return 0
	}
	return Deadline(binary.LittleEndian.Uint64(e.data[stampSize:]))
}

// inline returns the value of a short string or an inline collection, or nothing for an object.
func (e Entry) inline() []byte {
	if e.data[0]&isCold != 0 {
		return e.space.coldInline(e.data)
	}
	return e.data[headSize(e.data):]
}

// object returns the value behind e's pointer for reading.
func (e Entry) object() Value {
	if stub, cold := e.obj.Value.(*objectStub); cold {
		return e.space.coldObject(stub)
	}
	return valueOf(e.obj)
}

// headSize returns the length of the metadata at the start of an entry's data.
func headSize(data []byte) int {
	return stampSize + timeSize*int(data[0]&(hasExpiry|hasFields)) // each flag equals its number of times
}

// Type returns the value's type.
func (e Entry) Type() Type {
	if len(e.data) == 0 {
		return String
	}
	return typeOf(e.data)
}

func typeOf(data []byte) Type { return Type(data[0] >> typeShift % MaxTypes) }

// isHotString reports whether a record holds a string, and has no inlineStub.
func isHotString(data []byte) bool { return data[0]>>typeShift == 0 }

// Inline reports whether the value is a collection that is stored inline.
func (e Entry) Inline() bool { return e.obj == nil && len(e.data) > 0 && typeOf(e.data) != String }

// Value returns the value for reading, or nil for an inline string. It is valid as long as e. Each call
// returns another Value for an inline collection.
func (e Entry) Value() Value {
	if e.obj != nil {
		return e.object()
	}
	return e.space.inlineValue(e.data)
}

// Text returns the value of a string. ok is false for other types.
func (e Entry) Text() (t Text, ok bool) {
	switch {
	case e.obj == nil && isHotString(e.data):
		return Text{short: e.data[headSize(e.data):]}, true
	case typeOf(e.data) != String:
		return Text{}, false
	case e.obj == nil:
		return Text{short: e.inline()}, true
	}
	return Text{long: e.object().(*rope)}, true
}

// Size estimates the memory used by the key and value, in bytes. It is equal on every replica.
func (e Entry) Size() int { return int(e.space.bytesOf(e.usage())) }

func (e Entry) usage() usage { return recordUsage(len(e.key), e.data, e.obj) }
