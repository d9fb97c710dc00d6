package keyspace

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/dict"
)

// Entry is a key with its value and expiry time, as stored in the table: a short string
// in the record itself, any other value behind a pointer. It points into the table, so it
// is valid until the next change of its database. The zero Entry is not a key.
type Entry struct {
	key []byte
	// data is the stamp (8 bytes), the deadline if the stamp has the flag for it (8
	// bytes), the times of a hash with fields that expire if it has the flag for those
	// (16 bytes), and if obj is nil, the string that is the value.
	data []byte
	obj  *object
}

// object is a value outside the table's pages.
type object struct {
	value Value
	// epoch is the space's epoch when this object was made. It decides whether the value
	// may be changed in place (dict.Epochs).
	epoch uint64
	// size is value.Size() when it was last added to the database's bytes.
	size int
}

// The stamp is a byte of flags and the version, little-endian. Its size is fixed, so a
// new value of the same length can replace the old one in place.
const (
	stampSize  = 8
	timeSize   = 8
	hasExpiry  = 1
	hasFields  = 2 // it is a hash with fields that expire
	flagBits   = 8
	maxVersion = 1<<(64-flagBits) - 1
)

// InlineMax is how many bytes a string may have to be stored in its entry. Changing such
// a string moves or copies other data in its page, so this also limits the cost of a
// change.
const InlineMax = 4096

// meta is what an entry stores besides key and value.
type meta struct {
	version  uint64
	expireAt Deadline
	// For a hash with fields that expire: when the first of them expires, and when the
	// last field does, 0 if one never expires. put computes them from the value.
	first, last int64
}

// ends returns when the key expires by the log's clock, and when by the wall clock; 0
// means never. What comes first counts. Only a hash whose fields all expire can have
// both.
func (m *meta) ends() (byLog, byWall int64) {
	if m.expireAt < 0 {
		return m.last, -int64(m.expireAt)
	}
	return earlier(m.last, int64(m.expireAt)), 0
}

// end returns when the key expires, by the log's clock, 0 for never. ahead is how far the
// wall clock is ahead of it.
func (m *meta) end(ahead int64) int64 { return earlier(m.last, m.expireAt.byLog(ahead)) }

// earlier returns the earlier of two times. 0 means never.
func earlier(a, b int64) int64 {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}

// head is a meta as it is stored before the value.
type head struct {
	buf [stampSize + 3*timeSize]byte
	n   int
}

func (h *head) set(m meta) []byte {
	stamp := m.version << flagBits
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

func (h *head) time(ms int64) {
	binary.LittleEndian.PutUint64(h.buf[h.n:], uint64(ms))
	h.n += timeSize
}

// entryOf returns the entry in a record of the table.
func entryOf(r dict.Record[object]) Entry { return Entry{key: r.Key, data: r.Data, obj: r.Ref} }

// head reads the entry's meta.
func (e Entry) head() meta { return metaOf(e.data) }

// Version is the version of the value. No other value of the keyspace has it or ever had
// it.
func (e Entry) Version() uint64 { return e.head().version }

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

// end returns when the key expires, by the log's clock, 0 for never: at its own deadline,
// or when the last of its fields expires. ahead is how far the wall clock is ahead of it.
func (e Entry) end(ahead int64) int64 {
	if e.data[0]&(hasExpiry|hasFields) == 0 {
		return 0
	}
	m := e.head()
	return m.end(ahead)
}

// Key is the key's bytes.
func (e Entry) Key() []byte { return e.key }

// ExpireAt is the key's own deadline.
func (e Entry) ExpireAt() Deadline {
	if len(e.data) == 0 || e.data[0]&hasExpiry == 0 {
		return 0
	}
	return Deadline(binary.LittleEndian.Uint64(e.data[stampSize:]))
}

// inline returns the value of a short string.
func (e Entry) inline() []byte {
	if e.data[0]&hasExpiry != 0 {
		return e.data[stampSize+timeSize:]
	}
	return e.data[stampSize:]
}

// Type is the type of the value.
func (e Entry) Type() Type {
	if e.obj == nil {
		return String
	}
	return e.obj.value.Type()
}

// Value is the value, or nil if it is a short string.
func (e Entry) Value() Value {
	if e.obj == nil {
		return nil
	}
	return e.obj.value
}

// Text is the value of a string. ok is false for other types.
func (e Entry) Text() (t Text, ok bool) {
	if e.obj == nil {
		return Text{short: e.inline()}, true
	}
	r, ok := e.obj.value.(*rope)
	return Text{long: r}, ok
}

// Encoding is the name of the value's representation, as OBJECT ENCODING shows it. It
// depends only on replicated state, so every replica gives the same answer before and
// after a snapshot.
func (e Entry) Encoding() string {
	if e.obj != nil {
		return e.obj.value.Encoding()
	}
	t, _ := e.Text()
	return t.encoding()
}

// Size estimates the memory of the key with its value, in bytes. It is the same on every
// replica.
func (e Entry) Size() int { return sizeOf(len(e.key), len(e.data), e.obj) }

func sizeOf(key, data int, obj *object) int {
	n := key + data + dict.RecordCost(key, data)
	if obj != nil {
		n += objectCost + obj.size
	}
	return n
}

// objectCost is about what an object takes, with its pointer and the header of its value.
const objectCost = 40
