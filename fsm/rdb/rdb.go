// Package rdb reads and writes the payloads of DUMP and RESTORE: Redis's own encoding of
// values in RDB files, with a version and a checksum. It writes as Redis 7.0 does, or for a
// Target. It reads what Redis up to 8.8 and Valkey up to 9.1 write. Each type has a file here.
// It also writes and reads whole RDB files (File, Reader). The package knows none of our
// structures: it is given a value piece by piece, and returns one as plain content.
package rdb

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"math"
)

// ErrPayload says that a payload has an unknown version or a wrong checksum.
var ErrPayload = errors.New("version or checksum of a payload are wrong")

// ErrFormat says that a payload does not hold a value.
var ErrFormat = errors.New("payload does not hold a value")

// Kind is a type of values.
type Kind byte

// The types of Redis.
const (
	String Kind = iota
	List
	Set
	ZSet
	Hash
	Stream
)

// String returns the name that TYPE gives.
func (k Kind) String() string {
	return [...]string{"string", "list", "set", "zset", "hash", "stream"}[k]
}

// Object is a value as plain content. Its bytes may point into the payload.
type Object struct {
	Kind Kind
	// Items are the bytes of a string, the elements of a list in order, the members of a
	// set or sorted set, or the fields of a hash, each followed by its value.
	Items [][]byte
	// Scores are the scores of a sorted set's members.
	Scores []float64
	// Expires are the expiry times of all fields of a hash, in Unix milliseconds, 0 for
	// never. It is nil if none expires.
	Expires []int64
	// Packed says that the value had one of Redis's small forms. Redis keeps that form
	// after RESTORE, however long the items are.
	Packed bool
	// Stream is a stream's content.
	Stream *StreamObject
}

// footer is how many bytes version and checksum take.
const footer = 2 + 8

// Seal completes a payload: it appends the version and the checksum.
func Seal(b []byte, version uint16) []byte {
	b = binary.LittleEndian.AppendUint16(b, version)
	return binary.LittleEndian.AppendUint64(b, checksum(b))
}

func versionOf(payload []byte) int {
	return int(binary.LittleEndian.Uint16(payload[len(payload)-footer:]))
}

// Check returns ErrPayload if a payload is damaged or has an unknown version.
func Check(payload []byte) error {
	n := len(payload) - footer
	if n < 0 || !isKnown(versionOf(payload)) || binary.LittleEndian.Uint64(payload[n+2:]) != checksum(payload[:n+2]) {
		return ErrPayload
	}
	return nil
}

// Check74 is Check for a cluster with members that know no version after Redis 7.4's.
func Check74(payload []byte) error {
	if len(payload) >= footer && versionOf(payload) > versionRedis74 {
		return ErrPayload
	}
	return Check(payload)
}

// Decode returns the value of a payload that Check has accepted. The error is ErrFormat.
// It allocates no more than most bytes.
func Decode(payload []byte, most int) (*Object, error) {
	return (&reader{room: most}).payload(payload)
}

// Room is how much a value may unpack to in DecodeParts. An item counts 24 bytes, or 44 if it is
// a number, and what was compressed counts its plain length besides.
const Room = 3 << 30

const (
	// partSize is how much is unpacked before it is handed on.
	partSize = 256 << 10
	// partRoom is the limit for a part, which cannot end within a string or a listpack.
	partRoom = MaxValue + 2*partSize
)

// DecodeParts is Decode for values of any size, in little memory. It calls fn with the same
// Object again and again: each time it has the next Items, Scores, Expires or Stream.Nodes, and
// the last time also the rest of the Stream. The error, ErrFormat, may come after some calls. It
// also comes if fn returns false.
func DecodeParts(payload []byte, fn func(*Object) bool) error { return inParts(fn).all(payload) }

// DecodeUnlimited is DecodeParts without Room, for a process that serves nobody meanwhile.
func DecodeUnlimited(payload []byte, fn func(*Object) bool) error {
	return (&reader{room: math.MaxInt, parts: &parts{fn: fn, room: math.MaxInt64, each: math.MaxInt}}).all(payload)
}

func (r *reader) all(payload []byte) error {
	o, err := r.payload(payload)
	if err == nil && !r.parts.fn(o) {
		return ErrFormat
	}
	return err
}

func inParts(fn func(*Object) bool) *reader {
	return &reader{room: partRoom, parts: &parts{fn: fn, room: Room, each: partRoom}}
}

// parts takes a value piece by piece.
type parts struct {
	fn    func(*Object) bool
	room  int64 // what is left of Room
	each  int   // the room of one part
	items bool  // fn has got some
}

// more is called before an item. It hands on what has gathered, if that is enough, and then
// takes n bytes from the room.
func (r *reader) more(o *Object, n uint64) bool {
	if p := r.parts; p != nil && p.each-r.room >= partSize && !r.bad {
		p.room -= int64(p.each - r.room)
		p.items = p.items || len(o.Items) > 0
		r.refuse(p.room < 0 || !p.fn(o))
		r.room = p.each
		o.Items, o.Scores, o.Expires = o.Items[:0], o.Scores[:0], o.Expires[:0]
		if o.Stream != nil {
			o.Stream.Nodes = o.Stream.Nodes[:0]
		}
	}
	return r.allocate(n)
}

// Decode74 is Decode for a payload that Check74 has accepted. It refuses just what those
// members refuse.
func Decode74(payload []byte, most int) (*Object, error) {
	return (&reader{room: most, only74: true}).payload(payload)
}

func (r *reader) payload(payload []byte) (*Object, error) {
	if len(payload) <= footer {
		return nil, ErrFormat
	}
	r.rest = payload[:len(payload)-footer]
	version, code := versionOf(payload), r.byte()
	if code == codeKeyMeta && hasKeyMeta(version) {
		r.skipKeyMeta()
		code = r.byte()
	}
	o := &Object{}
	r.object(formIn(code, version), o)
	empty := len(o.Items) == 0 && o.Kind != Stream && (r.parts == nil || !r.parts.items)
	if r.bad || len(r.rest) > 0 || empty {
		return nil, ErrFormat
	}
	return o, nil
}

// skipKeyMeta passes over what modules have attached to the key.
func (r *reader) skipKeyMeta() {
	s := source{in: bufio.NewReader(bytes.NewReader(r.rest))}
	s.skipKeyMeta()
	r.refuse(s.err != nil)
	r.take(uint64(s.offset()))
}

// object reads a value that has this form.
func (r *reader) object(form byte, o *Object) {
	kind, ours := kindOf(form)
	if !ours || r.only74 && form > formStream3 && form != formHashMetadata && form != formHashListpackX {
		r.bad = true
		return
	}
	o.Kind, o.Packed = kind, isPacked(form)
	switch kind {
	case String:
		o.Items = [][]byte{r.string()}
	case List:
		r.list(form, o)
	case Set:
		r.set(form, o)
	case ZSet:
		r.zset(form, o)
	case Hash:
		r.hash(form, o)
	case Stream:
		r.stream(form, o)
	}
}

// MaxUnpacked is how many bytes one string in a payload can unpack to.
func MaxUnpacked(payload []byte) int { return min(len(payload)*lzfMost, MaxValue) }

// StringLen returns the length that the payload of a string declares, without checking the rest. ok
// is false for other payloads, for numbers, and for an impossible length.
func StringLen(payload []byte) (n int, ok bool) {
	r := reader{rest: payload}
	if r.byte() != formString {
		return 0, false
	}
	size, code := r.lengthOr()
	limit := min(len(payload), MaxValue)
	if code {
		r.refuse(size != codeLZF)
		r.length()
		size, limit = r.length(), MaxUnpacked(payload)
	}
	return int(size), !r.bad && size <= uint64(limit)
}

// AppendString appends the payload of a string.
func AppendString(dst, s []byte) []byte {
	w := newWriter(dst, formString)
	w.string(s)
	return w.end(Version)
}
