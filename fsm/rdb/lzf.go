package rdb

import (
	"encoding/binary"
	"math/bits"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// LZF is a sequence of literal runs and back-references. A run is a byte below 32 holding length-1,
// followed by the bytes. A reference holds length-2 in three bits (7 means an extra length byte
// follows) and distance-1 in 13 bits. The algorithm is that of liblzf (M. Lehmann) as used in
// Redis, with identical output.
const (
	lzfLiteral  = 32
	lzfDistance = 1 << 13
	lzfLength   = 264
	lzfHashBits = 16
	// lzfMaxRatio is the maximum expansion: a three-byte reference yields up to lzfLength bytes.
	lzfMaxRatio = lzfLength / 3
)

func lzfHash(b []byte) uint32 { return lzfHashOf(uint32(b[0])<<16 | uint32(b[1])<<8 | uint32(b[2])) }

func lzfHashOf(v uint32) uint32 { return (v>>(24-lzfHashBits) - v*5) & (lzfHashes - 1) }

// compressor is a reusable LZF compressor. The zero value is ready to use.
type compressor struct {
	// last maps a hash to its latest position plus base. Values below base are stale, so the table
	// need not be cleared between strings. Its size is a power of two, at least twice the longest
	// input and at most lzfHashes, so short strings avoid a 256 KiB table.
	last []uint32
	// hashes stores the full hash of each slot when last is smaller than lzfHashes. Collisions are
	// resolved by linear probing, so the table size does not affect the output.
	hashes []uint16
	base   uint32
	out    []byte
}

const lzfHashes = 1 << lzfHashBits

// begin prepares the table for an n-byte string.
func (c *compressor) begin(n int) {
	const limit = 1 << 31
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
	case c.base > limit-1-uint32(min(n, limit-1)):
		clear(c.last)
		c.base = 1
	}
}

// swap records at as the latest position of hash. It returns the previous position, or a negative
// number if there is none.
func (c *compressor) swap(hash uint32, at int) (from int) {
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

// match finds the first position, starting from index at, whose three bytes also occur within the
// preceding lzfDistance bytes. It returns that position and the earlier one, which is 0 if there is
// no match.
func (c *compressor) match(in []byte, at int) (_, from int) {
	v := uint32(in[at])<<8 | uint32(in[at+1])
	for ; at < len(in)-2; at++ {
		v = v<<8&0xffffff | uint32(in[at+2])
		from = c.swap(lzfHashOf(v), at)
		if from >= 1 && at-from <= lzfDistance && in[from] == in[at] && in[from+1] == in[at+1] && in[from+2] == in[at+2] {
			return at, from
		}
	}
	return at, 0
}

// compress returns the compressed form of in, or nil if that would save fewer than four bytes. The
// result is valid until the next call.
func (c *compressor) compress(in []byte) []byte {
	limit := len(in) - 4
	if limit <= 0 || uint64(len(in)) >= 1<<31 {
		return nil
	}
	c.begin(len(in))
	defer func() { c.base += uint32(len(in)) }()
	if len(in) > bigcopy.Chunk { // append would copy the output without preemption
		c.out = bigcopy.Grow(c.out[:0], len(in))
	}
	p := lzfEncoder{in: in, out: append(c.out[:0], 0)}
	defer func() { c.out = p.out }()
	for p.at < len(in)-2 {
		at, from := c.match(in, p.at)
		if at > p.at && !p.literals(at, limit) {
			return nil
		}
		if from == 0 {
			break
		}
		if !p.reference(from, limit) {
			return nil
		}
		if p.at >= len(in)-2 {
			break
		}
		for i := p.at - 2; i < p.at; i++ { // later matches may start at the end of this match
			c.swap(lzfHash(in[i:]), i)
		}
	}
	if len(p.out)+3 > limit {
		return nil
	}
	p.copyUpTo(len(in))
	p.endRun()
	return p.out
}

// lzfEncoder is the state of one compression. out always holds a placeholder for the length byte of
// the current literal run.
type lzfEncoder struct {
	in, out []byte
	at, run int
}

// literals copies the input up to end. It returns false if the output would reach limit.
func (p *lzfEncoder) literals(end, limit int) bool {
	before := end - p.at - 1 // number of literals, excluding the last
	if len(p.out)+before+(p.run+before)/lzfLiteral >= limit {
		return false
	}
	p.copyUpTo(end)
	return true
}

func (p *lzfEncoder) copyUpTo(end int) {
	for p.at < end {
		n := min(end-p.at, lzfLiteral-p.run)
		p.out = append(p.out, p.in[p.at:p.at+n]...)
		if p.run, p.at = p.run+n, p.at+n; p.run == lzfLiteral {
			p.endRun()
			p.out = append(p.out, 0)
		}
	}
}

func (p *lzfEncoder) endRun() {
	if p.run > 0 {
		p.out[len(p.out)-p.run-1] = byte(p.run - 1)
	} else {
		p.out = p.out[:len(p.out)-1]
	}
	p.run = 0
}

// reference emits a back-reference to from. It returns false if the output would reach limit.
func (p *lzfEncoder) reference(from, limit int) bool {
	end := len(p.out) + 3 + 1
	if p.run == 0 {
		end--
	}
	if end >= limit {
		return false
	}
	p.endRun()
	n := 3
	maxLen := min(len(p.in)-p.at-2, lzfLength)
	for n+8 <= maxLen && binary.LittleEndian.Uint64(p.in[from+n:]) == binary.LittleEndian.Uint64(p.in[p.at+n:]) {
		n += 8
	}
	for n < maxLen && p.in[from+n] == p.in[p.at+n] {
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

// decompress expands in to exactly size bytes. It returns nil if in is invalid.
func decompress(in []byte, size int) []byte { return decompressInto([]byte{}, in, size) }

// decompressInto is like decompress but reuses buf if it is large enough.
func decompressInto(buf, in []byte, size int) []byte {
	if size > len(in)*lzfMaxRatio {
		return nil
	}
	out := buf[:0]
	if out == nil || cap(out) < size { // nil means invalid, so allocate even if size is 0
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

// decompressChunk appends about bigcopy.Chunk bytes to out and returns the rest of in. It returns
// nil if in is invalid or expands beyond size. The loop consists almost entirely of copies, which
// cannot be preempted, so each call provides a preemption point.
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
