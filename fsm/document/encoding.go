package document

import (
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// A packed value starts with a tag. Snapshots store this form, so it must not change. Fixed-width numbers are
// little-endian.
const (
	tagNull = iota
	tagFalse
	tagTrue
	tagInt     // a varint
	tagUint    // 8 bytes, above math.MaxInt64
	tagFloat32 // 4 bytes
	tagFloat64 // 8 bytes
	tagString  // the length as a uvarint, and the bytes
	tagArray   // 2 bytes for the length of the body, 2 for the count, and the elements
	tagObject  // likewise, with a string and a value for each member

	tagReference // only in a run: stands for its next external value

	// Only in snapshot parts and edits.
	tagArrayTree
	tagObjectTree
	tagEndTree

	tagDecimal         = 0x20 // plus the scale; 4 bytes for the digits
	tagNegativeDecimal = 0x40
	tagSmallInt        = 0x60 // plus the value
	tagShortString     = 0x80 // plus the length; the bytes
)

const (
	maxSmallInt    = tagShortString - tagSmallInt - 1
	maxShortString = 0xff - tagShortString
	headerSize     = 5 // of a packed container

	// maxPacked is the size of the largest packed container, and of the largest string inside a leaf.
	maxPacked = 2048
)

// tagInfo describes a tag that starts a value.
type tagInfo struct {
	kind  Kind
	width uint8 // of the whole value, or 0 if the tag does not determine it
}

var tags = func() (t [256]tagInfo) {
	copy(t[:], []tagInfo{
		tagNull: {Null, 1}, tagFalse: {Bool, 1}, tagTrue: {Bool, 1}, tagInt: {Integer, 0}, tagUint: {Integer, 9},
		tagFloat32: {Float, 5}, tagFloat64: {Float, 9}, tagString: {String, 0}, tagArray: {Array, 0}, tagObject: {Object, 0},
	})
	for scale := range maxScale + 1 {
		t[tagDecimal+scale], t[tagNegativeDecimal+scale] = tagInfo{Float, 5}, tagInfo{Float, 5}
	}
	for n := range maxSmallInt + 1 {
		t[tagSmallInt+n] = tagInfo{Integer, 1}
	}
	for n := range maxShortString + 1 {
		t[tagShortString+n] = tagInfo{String, uint8(1 + n)}
	}
	return t
}()

// width returns the length of the valid packed value that data starts with.
func width(data []byte) int {
	if n := tags[data[0]].width; n != 0 {
		return int(n)
	}
	return variableWidth(data)
}

func variableWidth(data []byte) int {
	if tag := data[0]; tag == tagArray || tag == tagObject {
		return headerSize + int(binary.LittleEndian.Uint16(data[1:]))
	}
	length, n := binary.Uvarint(data[1:])
	if data[0] == tagInt {
		return 1 + n
	}
	return 1 + n + int(length)
}

// textOf returns the bytes of a packed string.
func textOf(data []byte) []byte {
	at := 1
	if data[0] == tagString {
		for at++; data[at-1] >= 0x80; {
			at++
		}
	}
	return data[at:]
}

func appendBool(b []byte, value bool) []byte {
	if value {
		return append(b, tagTrue)
	}
	return append(b, tagFalse)
}

func appendInt(b []byte, n int64) []byte {
	if 0 <= n && n <= maxSmallInt {
		return append(b, tagSmallInt+byte(n))
	}
	return binary.AppendVarint(append(b, tagInt), n)
}

func appendUint(b []byte, n uint64) []byte {
	if n <= math.MaxInt64 {
		return appendInt(b, int64(n))
	}
	return binary.LittleEndian.AppendUint64(append(b, tagUint), n)
}

func appendString(b []byte, parts ...[]byte) []byte {
	n := 0
	for _, part := range parts {
		n += len(part)
	}
	if b == nil {
		b = make([]byte, 0, 1+binary.MaxVarintLen32+n)
	}
	if n <= maxShortString {
		b = append(b, tagShortString+byte(n))
	} else {
		b = binary.AppendUvarint(append(b, tagString), uint64(n))
	}
	for _, part := range parts {
		b = bigcopy.Append(b, part)
	}
	return b
}

func appendHeader(b []byte, tag byte, bodyLen, count int) []byte {
	return append(b, tag, byte(bodyLen), byte(bodyLen>>8), byte(count), byte(count>>8))
}
