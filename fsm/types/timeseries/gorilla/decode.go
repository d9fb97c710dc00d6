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
	var padded [3 * lookahead]byte
	data, at, skipped := d.chunk.words, uint(d.at), uint(0) // at counts from the start of data, which has skipped bits before it
	time, delta, value, leading, size := d.time, d.Delta, d.Value, uint(d.Leading), uint(d.Size)
	for i := range buf {
		if int(at/8)+lookahead > len(data) { // happens once
			start := min(at/8, uint(len(data)))
			binary.LittleEndian.PutUint64(padded[copy(padded[:], data[start:]):], d.chunk.tail)
			data, at, skipped = padded[:], at-8*start, 8*start
		}
		if d.read+i > 0 {
			code := peek(data, at)
			if code&1 == 0 {
				at, code = at+1, code>>1
			} else {
				ones := min(bits.TrailingZeros64(^code), maxOnes)
				width := uint(timeWidths[ones])
				at += uint(min(ones+1, maxOnes))
				delta += int64(peek(data, at)<<(64-width)) >> (64 - width)
				at += width
				code = peek(data, at)
			}
			if at++; code&1 != 0 {
				if at++; code&2 != 0 {
					leading, size = uint(code>>2&maxZeros), uint(code>>(2+leadingWidth)&(1<<sizeWidth-1))+1
					at += leadingWidth + sizeWidth
				}
				value ^= peek(data, at) << (64 - size) >> (leading & maxZeros)
				at += size
			}
			if time += delta; delta <= 0 || time < 0 || int(skipped+at) > d.chunk.BitLen || leading+size > 64 {
				d.bad = true
				return nil
			}
		}
		buf[i] = Sample{time, math.Float64frombits(value)}
	}
	d.State, d.time, d.at, d.read = State{delta, value, uint8(leading), uint8(size)}, time, int(skipped+at), d.read+len(buf)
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

// lookahead bounds the bytes that reading one sample touches. Near the end of the stream, Read continues in a padded copy.
const lookahead = 24

// peek returns the 64 bits from a position on.
func peek(data []byte, at uint) uint64 {
	b := data[at/8 : at/8+9]
	return binary.LittleEndian.Uint64(b)>>(at%8) | uint64(b[8])<<1<<(63-at%8)
}
