package gorilla

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// Decoder reads a Chunk, which may be untrusted. Its work is bounded by the length of the stream.
type Decoder struct {
	State

	chunk Chunk
	time  int64
	read  int // samples
	at    int // bits
	bad   bool
}

// NewDecoder returns a Decoder at the first sample of c.
func NewDecoder(c Chunk) Decoder {
	return Decoder{State: State{Value: c.FirstValue}, chunk: c, time: c.First, bad: c.First < 0 || c.Count < 1}
}

// Read fills buf with the next samples, and returns the part that it has filled. That is empty at the end, and after
// an invalid code.
func (d *Decoder) Read(buf []Sample) []Sample {
	if d.bad {
		return nil
	}
	buf = buf[:min(len(buf), d.chunk.Count-d.read)]
	c, s, time, at := &d.chunk, d.State, d.time, d.at
	for i := range buf {
		if d.read+i > 0 {
			code := c.peek(at)
			if code&1 == 0 {
				at, code = at+1, code>>1
			} else {
				at = s.readTime(c, at, code)
				code = c.peek(at)
			}
			if at++; code&1 != 0 {
				at = s.readValue(c, at, code>>1)
			}
			if time += s.Delta; s.Delta <= 0 || time < 0 || at > c.BitLen || s.Leading+s.Size > 64 {
				d.bad = true
				return nil
			}
		}
		buf[i] = Sample{time, math.Float64frombits(s.Value)}
	}
	d.State, d.time, d.at, d.read = s, time, at, d.read+len(buf)
	return buf
}

// Done reports whether all samples have been read, and agree with the fields of the chunk.
func (d *Decoder) Done() bool {
	return !d.bad && d.read == d.chunk.Count && d.at == d.chunk.BitLen && d.time == d.chunk.Last
}

// Check reports whether c is valid and not empty, and returns the state after its last sample.
func (c *Chunk) Check() (last State, ok bool) {
	var buf [64]Sample
	d := NewDecoder(*c)
	for len(d.Read(buf[:])) > 0 {
	}
	return d.State, d.Done()
}

// readTime reads a time code that starts with a 1, and returns the position after it.
func (s *State) readTime(c *Chunk, at int, code uint64) int {
	ones := min(bits.TrailingZeros64(^code), maxOnes)
	at += min(ones+1, maxOnes)
	unused := 64 - timeWidths[ones]
	s.Delta += int64(c.peek(at)<<unused) >> unused
	return at + int(timeWidths[ones])
}

// readValue reads the rest of a value code that starts with a 1, and returns the position after it.
func (s *State) readValue(c *Chunk, at int, code uint64) int {
	if at++; code&1 != 0 {
		s.Leading, s.Size = uint8(code>>1&maxZeros), uint8(code>>(1+leadingWidth)&(1<<sizeWidth-1))+1
		at += leadingWidth + sizeWidth
	}
	s.Value ^= c.peek(at) << (64 - s.Size) >> s.Leading
	return at + int(s.Size)
}

// peek returns the 64 bits from a position on. Those beyond the end are 0.
func (c *Chunk) peek(at int) uint64 {
	i, shift := at>>6<<3, uint(at&63)
	if i+16 <= len(c.words) {
		pair := c.words[i : i+16]
		return binary.LittleEndian.Uint64(pair)>>shift | binary.LittleEndian.Uint64(pair[8:])<<(63-shift)<<1
	}
	switch len(c.words) - i {
	case 8:
		return binary.LittleEndian.Uint64(c.words[i:])>>shift | c.tail<<(63-shift)<<1
	case 0:
		return c.tail >> shift
	}
	return 0
}
