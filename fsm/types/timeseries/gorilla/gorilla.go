// Package gorilla compresses samples as in "Gorilla: A Fast, Scalable, In-Memory Time Series Database" (VLDB 2015): it
// stores the differences of time differences, and the XOR of consecutive values. The bit stream is that of Redis's
// RDB files. The package knows nothing about series.
//
// The first sample is not part of the stream. Each later sample is a time code and a value code. Bits fill 64-bit
// little-endian words from the low end.
//
//	time    0                          the same difference as before
//	        n ones, 0, change          a signed change of timeWidths[n] bits; six ones need no 0
//	value   0                          the same value
//	        1 0 xor                    in the previous window
//	        1 1 leading:5 size-1:6 xor in a new window
package gorilla

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/raftkv/raftkv/fsm/wire"
)

// Sample is a value at a time in milliseconds. Times are not negative.
type Sample struct {
	Time  int64
	Value float64
}

// Bits returns the representation of f, which for a NaN is the same on every CPU.
func Bits(f float64) uint64 {
	if math.IsNaN(f) {
		return 0x7ff8 << 48
	}
	return math.Float64bits(f)
}

var timeWidths = [...]uint8{0, 5, 8, 11, 15, 32, 64}

const (
	maxOnes                = len(timeWidths) - 1
	leadingWidth, maxZeros = 5, 31
	sizeWidth              = 6
)

// Chunk is a sequence of samples in ascending order of time. The zero value is empty.
type Chunk struct {
	First, Last int64  // times
	FirstValue  uint64 // see Bits
	Count       int
	BitLen      int

	words []byte // the full words of the stream
	tail  uint64 // the rest
}

// SetStream makes c alias an untrusted stream of c.BitLen bits. It reports whether data is long enough.
func (c *Chunk) SetStream(data []byte) bool {
	if c.BitLen < 0 || c.BitLen > 8*len(data) {
		return false
	}
	var tail [8]byte
	full := c.BitLen / 64 * 8
	copy(tail[:], data[full:])
	c.words, c.tail = data[:full:full], binary.LittleEndian.Uint64(tail[:])&(1<<(c.BitLen%64)-1)
	return true
}

// StreamLen returns the length of the stream in bytes.
func (c *Chunk) StreamLen() int { return (c.BitLen + 7) / 8 }

// AppendStream appends the stream.
func (c *Chunk) AppendStream(b []byte) []byte {
	end := len(b) + c.StreamLen()
	return binary.LittleEndian.AppendUint64(append(b, c.words...), c.tail)[:end]
}

// AppendTo appends the stored form of c, which omits c.First.
func (c *Chunk) AppendTo(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(c.Count)), uint64(c.Last-c.First))
	b = binary.AppendUvarint(binary.LittleEndian.AppendUint64(b, c.FirstValue), uint64(c.BitLen))
	return c.AppendStream(b)
}

// Parse is the inverse of AppendTo, and aliases data. Only a Decoder can tell whether the stream is valid.
func Parse(first int64, data []byte) (c Chunk, ok bool) {
	r := wire.NewCursor(data)
	c = Chunk{First: first, Count: int(r.Uvarint()), Last: first + int64(r.Uvarint()), FirstValue: r.Uint64(), BitLen: int(r.Uvarint())}
	return c, r.Err() == nil && c.SetStream(r.Rest()) && r.Len() == c.StreamLen()
}

// State is what the codes of the next sample depend on.
type State struct {
	Delta int64  // between the last two times
	Value uint64 // the last one
	// The window of the last XOR has Leading zeros, and then Size bits. Size is 0 before the first.
	Leading, Size uint8
}

// Encoder appends to a Chunk. It never changes bytes that it has written, so assigning an earlier copy undoes appends.
type Encoder struct {
	Chunk
	State
}

// Reopen returns an Encoder for a copy of a valid chunk.
func Reopen(c Chunk) Encoder {
	state, _ := c.Check()
	c.words = slices.Clone(c.words)
	return Encoder{c, state}
}

// Fork returns a copy that may append independently of e.
func (e *Encoder) Fork() Encoder {
	fork := *e
	fork.words = slices.Clip(e.words)
	return fork
}

// Spare returns the bytes of unused capacity.
func (e *Encoder) Spare() int { return cap(e.words) - len(e.words) }

// LastSample returns the newest sample, or zeros if there is none.
func (e *Encoder) LastSample() Sample { return Sample{e.Last, math.Float64frombits(e.Value)} }

// Append adds a sample that is later than all others, unless the stream would exceed maxBytes.
func (e *Encoder) Append(s Sample, maxBytes int) (added bool) {
	value := Bits(s.Value)
	if e.Count == 0 {
		*e = Encoder{Chunk{First: s.Time, Last: s.Time, FirstValue: value, Count: 1}, State{Value: value}}
		return true
	}
	next := State{Delta: s.Time - e.Last, Value: value, Leading: e.Leading, Size: e.Size}
	change, xor := next.Delta-e.Delta, value^e.Value
	ones := onesFor(change)
	timePrefix, timeWidth := min(ones+1, maxOnes), int(timeWidths[ones])
	prefix, prefixWidth, xorWidth := next.fitWindow(xor)
	if e.BitLen+timePrefix+timeWidth+prefixWidth+xorWidth > 8*maxBytes {
		return false
	}
	e.put(1<<ones-1, timePrefix)
	e.put(uint64(change), timeWidth)
	e.put(prefix, prefixWidth)
	e.put(xor>>(64-next.Leading-next.Size), xorWidth)
	e.State, e.Last, e.Count = next, s.Time, e.Count+1
	return true
}

// onesFor returns the index of the narrowest of timeWidths that holds a change.
func onesFor(change int64) (ones int) {
	if change == 0 {
		return 0
	}
	for need := uint8(bits.Len64(uint64(change^change>>63)) + 1); timeWidths[ones] < need; {
		ones++
	}
	return ones
}

// fitWindow changes the window if xor needs that, or if it saves bits. It returns the bits that precede xor, and the widths of both.
func (s *State) fitWindow(xor uint64) (prefix uint64, prefixWidth, xorWidth int) {
	if xor == 0 {
		return 0, 1, 0
	}
	leading, trailing := min(bits.LeadingZeros64(xor), maxZeros), bits.TrailingZeros64(xor)
	size := 64 - leading - trailing
	if leading >= int(s.Leading) && leading+size <= int(s.Leading+s.Size) && int(s.Size) < leadingWidth+sizeWidth+size {
		return 0b01, 2, int(s.Size)
	}
	s.Leading, s.Size = uint8(leading), uint8(size)
	return uint64(0b11 | leading<<2 | (size-1)<<(2+leadingWidth)), 2 + leadingWidth + sizeWidth, size
}

// put appends the low bits of code.
func (e *Encoder) put(code uint64, width int) {
	used := e.BitLen & 63
	code &= 1<<uint(width) - 1
	e.tail |= code << used
	if e.BitLen += width; used+width >= 64 {
		e.words, e.tail = binary.LittleEndian.AppendUint64(e.words, e.tail), code>>uint(64-used)
	}
}
