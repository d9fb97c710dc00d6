package rdb

import (
	"encoding/binary"
	"math/bits"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// LZF is a sequence of literal runs and references. A run is a byte below 32, the length
// minus one, and then the bytes. A reference has the length minus two in three bits (7
// means that one more byte of length follows) and the distance minus one in 13 bits.
// Format and algorithm are those of liblzf (M. Lehmann), as in Redis: the output is the
// same byte for byte.
const (
	lzfLiteral  = 32
	lzfDistance = 1 << 13
	lzfLength   = 264
	lzfHashBits = 16
	// lzfMost is how many bytes one compressed byte can stand for: a reference of three
	// bytes stands for up to lzfLength.
	lzfMost = lzfLength / 3
)

func lzfHash(b []byte) uint32 { return lzfHashOf(uint32(b[0])<<16 | uint32(b[1])<<8 | uint32(b[2])) }

func lzfHashOf(v uint32) uint32 { return (v>>(24-lzfHashBits) - v*5) & (lzfHashes - 1) }

// compressor compresses strings one after the other. The zero value is ready for use.
type compressor struct {
	// last says where bytes with a hash were last seen, plus base. A number below base
	// comes from an earlier string, so the table need not be cleared for each string. Its
	// size is a power of two: at least twice the length of the longest string, so that
	// short strings do not pay for 256 KiB, but at most lzfHashes, which a long string
	// may fill.
	last []uint32
	// hashes says, in a smaller table, which hash a place belongs to. A hash takes the
	// first free place from its own on. So the size of the table does not change the
	// output.
	hashes []uint16
	base   uint32
	out    []byte
}

const lzfHashes = 1 << lzfHashBits

// begin prepares the table for a string.
func (c *compressor) begin(n int) {
	const most = 1 << 31
	size := lzfHashes
	if n < lzfHashes/2 {
		size = 1 << bits.Len(uint(2*n-1))
	}
	switch {
	case size > len(c.last):
		c.last, c.hashes, c.base = make([]uint32, size), nil, 1
		if size < lzfHashes {
			c.hashes = make([]uint16, size)
		}
	case c.base > most-1-uint32(min(n, most-1)):
		clear(c.last)
		c.base = 1
	}
}

// see notes that bytes with this hash are at a position, and returns their position
// before that, or a negative number if there is none.
func (c *compressor) see(hash uint32, at int) (from int) {
	i := hash
	if c.hashes != nil {
		mask := uint32(len(c.last) - 1)
		for i &= mask; c.last[i] >= c.base && c.hashes[i] != uint16(hash); {
			i = (i + 1) & mask
		}
		c.hashes[i] = uint16(hash)
	}
	from = int(c.last[i]) - int(c.base)
	c.last[i] = c.base + uint32(at)
	return from
}

// match returns the first position from at on whose three bytes were seen within reach, and where
// that was. If there is none, from is 0.
func (c *compressor) match(in []byte, at int) (_, from int) {
	v := uint32(in[at])<<8 | uint32(in[at+1])
	for ; at < len(in)-2; at++ {
		v = v<<8&0xffffff | uint32(in[at+2])
		from = c.see(lzfHashOf(v), at)
		if from >= 1 && at-from <= lzfDistance && in[from] == in[at] && in[from+1] == in[at+1] && in[from+2] == in[at+2] {
			return at, from
		}
	}
	return at, 0
}

// compress returns the compressed form, or nil if it would not save at least four bytes.
// The result is valid until the next call.
func (c *compressor) compress(in []byte) []byte {
	room := len(in) - 4
	if room <= 0 || uint64(len(in)) >= 1<<31 {
		return nil
	}
	c.begin(len(in))
	defer func() { c.base += uint32(len(in)) }()
	if len(in) > bigcopy.Chunk { // append would copy the output without preemption
		c.out = bigcopy.Grow(c.out[:0], len(in))
	}
	p := packing{in: in, out: append(c.out[:0], 0)}
	defer func() { c.out = p.out }()
	for p.at < len(in)-2 {
		at, from := c.match(in, p.at)
		if at > p.at && !p.literals(at, room) {
			return nil
		}
		if from == 0 {
			break
		}
		if !p.reference(from, room) {
			return nil
		}
		if p.at >= len(in)-2 {
			break
		}
		for i := p.at - 2; i < p.at; i++ { // later matches may begin at the end of this one
			c.see(lzfHash(in[i:]), i)
		}
	}
	if len(p.out)+3 > room {
		return nil
	}
	p.copyUpTo(len(in))
	p.endRun()
	return p.out
}

// packing is a string that is being compressed. In out, there is always a length byte
// ready for the next literal run.
type packing struct {
	in, out []byte
	at, run int
}

// literals writes the bytes up to end as they are. It returns false if there is no room.
func (p *packing) literals(end, room int) bool {
	before := end - p.at - 1 // the last one
	if len(p.out)+before+(p.run+before)/lzfLiteral >= room {
		return false
	}
	p.copyUpTo(end)
	return true
}

func (p *packing) copyUpTo(end int) {
	for p.at < end {
		n := min(end-p.at, lzfLiteral-p.run)
		p.out = append(p.out, p.in[p.at:p.at+n]...)
		if p.run, p.at = p.run+n, p.at+n; p.run == lzfLiteral {
			p.endRun()
			p.out = append(p.out, 0)
		}
	}
}

func (p *packing) endRun() {
	if p.run > 0 {
		p.out[len(p.out)-p.run-1] = byte(p.run - 1)
	} else {
		p.out = p.out[:len(p.out)-1]
	}
	p.run = 0
}

// reference writes a reference to the bytes at from that equal those here. It returns
// false if there is no room.
func (p *packing) reference(from, room int) bool {
	end := len(p.out) + 3 + 1
	if p.run == 0 {
		end--
	}
	if end >= room {
		return false
	}
	p.endRun()
	n := 3
	most := min(len(p.in)-p.at-2, lzfLength)
	for n+8 <= most && binary.LittleEndian.Uint64(p.in[from+n:]) == binary.LittleEndian.Uint64(p.in[p.at+n:]) {
		n += 8
	}
	for n < most && p.in[from+n] == p.in[p.at+n] {
		n++
	}
	p.out = append(appendReference(p.out, n, p.at-from-1), 0)
	p.at += n
	return true
}

func appendReference(out []byte, n, distance int) []byte {
	high := byte(distance >> 8)
	if n -= 2; n < 7 {
		out = append(out, high|byte(n)<<5)
	} else {
		out = append(out, high|7<<5, byte(n-7))
	}
	return append(out, byte(distance))
}

// decompress returns the size bytes that in stands for, or nil if in is invalid.
func decompress(in []byte, size int) []byte { return decompressInto([]byte{}, in, size) }

// decompressInto is decompress with a buffer that it uses if that is large enough.
func decompressInto(buf, in []byte, size int) []byte {
	if size > len(in)*lzfMost {
		return nil
	}
	out := buf[:0]
	if out == nil || cap(out) < size { // nil stands for damage, also if size is 0
		out = make([]byte, 0, size)
	}
	for len(in) > 0 && out != nil {
		out, in = decompressChunk(out, in, size)
	}
	if len(out) != size {
		return nil
	}
	return out
}

// decompressChunk appends about bigcopy.Chunk more bytes to out, and returns the rest of in. out is
// nil if in is invalid or stands for more than size bytes. The loop spends nearly all its time in
// copies, which the runtime cannot preempt; it can at each call of this function.
//
//go:noinline
func decompressChunk(out, in []byte, size int) (_, rest []byte) {
	for stop := len(out) + bigcopy.Chunk; len(in) > 0 && len(out) < stop; {
		first := in[0]
		in = in[1:]
		if first < lzfLiteral {
			n := int(first) + 1
			if n > len(in) || len(out)+n > size {
				return nil, nil
			}
			out, in = append(out, in[:n]...), in[n:]
			continue
		}
		n := int(first >> 5)
		if n == 7 && len(in) > 0 {
			n, in = n+int(in[0]), in[1:]
		}
		if len(in) == 0 {
			return nil, nil
		}
		from := len(out) - (int(first&0x1f)<<8 | int(in[0])) - 1
		in = in[1:]
		if n += 2; from < 0 || len(out)+n > size {
			return nil, nil
		}
		for end := len(out) + n; len(out) < end; { // the reference may overlap itself
			out = append(out, out[from:min(len(out), from+end-len(out))]...)
		}
	}
	return out, in
}
