// Package rdb reads and writes the payloads of DUMP and RESTORE: Redis's own encoding of
// values in RDB files, with a version and a checksum. It writes as Redis 7.0 does, so
// Redis 7.0 and later can read it. It reads what any version up to 7.4 writes. Each type
// has a file here. It also writes whole RDB files (File). The package knows none of our
// structures: it is given a value piece by piece, and returns one as plain content.
package rdb

import (
	"encoding/binary"
	"errors"
	"hash/crc64"
)

// The versions of the encoding.
const (
	// Version is the version that we write: Redis 7.0's.
	Version = 10
	// newest is the latest version that we read: Redis 7.4's.
	newest = 12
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

// The numbers of the forms of values. Source: redis/src/rdb.h.
const (
	formString        = 0
	formList          = 1
	formSet           = 2
	formZSet          = 3
	formHash          = 4
	formZSet2         = 5
	formZipmap        = 9
	formListZiplist   = 10
	formIntset        = 11
	formZSetZiplist   = 12
	formHashZiplist   = 13
	formQuicklist     = 14
	formStream        = 15
	formHashListpack  = 16
	formZSetListpack  = 17
	formQuicklist2    = 18
	formStream2       = 19
	formSetListpack   = 20
	formStream3       = 21
	formHashMetadata  = 24
	formHashListpackX = 25
)

// jones is the checksum's polynomial, reflected. The checksum has neither of the
// inversions that package crc64 makes.
var jones = crc64.MakeTable(0x95ac9329ac4bc9b5)

func checksum(b []byte) uint64 { return checksumOn(0, b) }

// checksumOn returns the checksum of b behind bytes that have the checksum sum.
func checksumOn(sum uint64, b []byte) uint64 { return ^crc64.Update(^sum, jones, b) }

// footer is how many bytes version and checksum take.
const footer = 2 + 8

// Seal completes a payload: it appends the version and the checksum.
func Seal(b []byte, version uint16) []byte {
	b = binary.LittleEndian.AppendUint16(b, version)
	return binary.LittleEndian.AppendUint64(b, checksum(b))
}

// Check returns ErrPayload if a payload is damaged or has an unknown version.
func Check(payload []byte) error {
	n := len(payload) - footer
	if n < 0 {
		return ErrPayload
	}
	version := binary.LittleEndian.Uint16(payload[n:])
	if version > newest || binary.LittleEndian.Uint64(payload[n+2:]) != checksum(payload[:n+2]) {
		return ErrPayload
	}
	return nil
}

// Decode returns the value of a payload that Check has accepted. The error is ErrFormat.
// It allocates no more than most bytes.
func Decode(payload []byte, most int) (*Object, error) {
	n := len(payload) - footer
	if n < 1 {
		return nil, ErrFormat
	}
	r := &reader{rest: payload[1:n], room: most}
	o := &Object{}
	r.object(payload[0], o)
	o.Packed = isPacked(payload[0])
	if r.bad || len(r.rest) > 0 || o.Kind != String && o.Kind != Stream && len(o.Items) == 0 {
		return nil, ErrFormat
	}
	return o, nil
}

// isPacked says whether a form is a small one that Redis keeps on RESTORE. Redis then
// checks only the configured number of items, not their lengths.
func isPacked(form byte) bool {
	switch form {
	case formZSetZiplist, formHashZiplist, formHashListpack, formZSetListpack, formSetListpack, formHashListpackX:
		return true
	}
	return false
}

// object reads a value that has this form.
func (r *reader) object(form byte, o *Object) {
	switch form {
	case formString:
		o.Items = [][]byte{r.string()}
	case formList, formListZiplist, formQuicklist, formQuicklist2:
		o.Kind = List
		r.list(form, o)
	case formSet, formIntset, formSetListpack:
		o.Kind = Set
		r.set(form, o)
	case formZSet, formZSet2, formZSetZiplist, formZSetListpack:
		o.Kind = ZSet
		r.zset(form, o)
	case formHash, formZipmap, formHashZiplist, formHashListpack, formHashMetadata, formHashListpackX:
		o.Kind = Hash
		r.hash(form, o)
	case formStream, formStream2, formStream3:
		o.Kind = Stream
		o.Stream = r.stream(form)
	default:
		r.bad = true
	}
}

// AppendString appends the payload of a string.
func AppendString(dst, s []byte) []byte {
	w := newWriter(dst, formString)
	w.string(s)
	return w.end(Version)
}
