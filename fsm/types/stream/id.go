package stream

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"
)

// ID identifies and orders an entry: a time in Unix milliseconds and a sequence number.
type ID struct{ MS, Seq uint64 }

// MaxID is the highest ID. The lowest is the zero ID, which no entry can have.
var MaxID = ID{math.MaxUint64, math.MaxUint64}

// Compare returns -1, 0 or +1 if a is less than, equal to or greater than b.
func (a ID) Compare(b ID) int {
	if a.MS != b.MS {
		return cmp.Compare(a.MS, b.MS)
	}
	return cmp.Compare(a.Seq, b.Seq)
}

// Less reports whether a sorts before b.
func (a ID) Less(b ID) bool { return a.Compare(b) < 0 }

// Next returns the successor of a. ok is false for MaxID.
func (a ID) Next() (next ID, ok bool) {
	switch {
	case a.Seq < math.MaxUint64:
		return ID{a.MS, a.Seq + 1}, true
	case a.MS < math.MaxUint64:
		return ID{a.MS + 1, 0}, true
	}
	return ID{}, false
}

// Prev returns the predecessor of a. ok is false for the zero ID.
func (a ID) Prev() (prev ID, ok bool) {
	switch {
	case a.Seq > 0:
		return ID{a.MS, a.Seq - 1}, true
	case a.MS > 0:
		return ID{a.MS - 1, math.MaxUint64}, true
	}
	return MaxID, false
}

// Append appends the ID's text, "ms-seq".
func (a ID) Append(b []byte) []byte {
	b = strconv.AppendUint(b, a.MS, 10)
	return strconv.AppendUint(append(b, '-'), a.Seq, 10)
}

// maxKeyLen is the maximum length of an ID's table key.
const maxKeyLen = 9

// key returns the table key of an ID, whose position is MS. Seq is usually small, so the key is a
// length byte followed by the significant bytes of Seq, or empty for 0. The encoding preserves
// order.
func (a ID) key(buf *[maxKeyLen]byte) []byte {
	n := (bits.Len64(a.Seq) + 7) / 8
	if n == 0 {
		return buf[:0]
	}
	buf[0] = byte(n)
	for i := range n {
		buf[1+i] = byte(a.Seq >> (8 * (n - 1 - i)))
	}
	return buf[:1+n]
}

// idAt returns the ID with this position and key.
func idAt(pos uint64, key []byte) ID {
	id := ID{MS: pos}
	for i := 1; i < len(key); i++ {
		id.Seq = id.Seq<<8 | uint64(key[i])
	}
	return id
}

func appendID(b []byte, id ID) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, id.MS), id.Seq)
}

// rawIDSize is the size of an ID in fixed-width, order-preserving form.
const rawIDSize = 16

func appendRawID(b []byte, id ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id.MS), id.Seq)
}

func readRawID(b []byte) ID { return ID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])} }
