package snapshot

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/klauspost/compress/s2"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// chunkReader decodes the payloads of consecutive chunks. After the first error, all reads return
// zero and every section appears to have ended.
type chunkReader struct {
	ahead  []frame      // chunks that were read in advance, which come first
	frames *frameReader // nil if there are no chunks beyond ahead
	frame  frame        // the last chunk taken from frames
	plain  []byte       // buffer for a decompressed payload

	rest   []byte // unread payload of the current chunk
	tag    byte
	flags  byte
	offset int64 // of the end of the current chunk
	err    error
}

func (c *chunkReader) fail(err error) {
	if c.err == nil {
		c.err = err
	}
	c.rest, c.flags = nil, flagLast
}

func (c *chunkReader) corrupt(what string) { c.fail(corruptAt(c.offset, what)) }

func corruptAt(offset int64, what string) error {
	return fmt.Errorf("%w: %s (before byte %d)", ErrCorrupt, what, offset)
}

func (c *chunkReader) readChunk() {
	if c.err != nil {
		return
	}
	f := &c.frame
	if len(c.ahead) > 0 {
		f, c.ahead = &c.ahead[0], c.ahead[1:]
	} else if err := c.frames.next(f); err != nil {
		c.fail(err)
		return
	}
	c.tag, c.flags, c.rest, c.offset = f.tag, f.flags, f.payload, f.end
	if c.flags&flagCompressed != 0 {
		c.decompress()
	}
}

func (c *chunkReader) decompress() {
	if size, err := s2.DecodedLen(c.rest); err != nil || size > chunkPayload {
		c.corrupt("compressed chunk has an invalid size")
		return
	}
	if c.plain == nil {
		c.plain = make([]byte, chunkPayload)
	}
	var err error
	if c.rest, err = s2.Decode(c.plain, c.rest); err != nil {
		c.corrupt("invalid compressed chunk")
	}
}

// next opens the next section and returns its tag. The previous section must be fully consumed.
func (c *chunkReader) next() byte {
	if !c.atEnd() || c.flags&flagLast == 0 {
		c.corrupt("trailing data in section")
	}
	c.readChunk()
	if c.err != nil {
		return secEnd
	}
	return c.tag
}

// more refills rest if it is empty. It returns false at the end of the section or block.
func (c *chunkReader) more() bool {
	for len(c.rest) == 0 {
		if c.flags&(flagLast|flagBlockEnd) != 0 {
			return false
		}
		c.readChunk()
	}
	return true
}

// atEnd reports whether the section or block is fully consumed.
func (c *chunkReader) atEnd() bool { return !c.more() }

func (c *chunkReader) skipSection() {
	for c.more() {
		c.rest = nil
	}
}

func (c *chunkReader) byte() byte {
	if len(c.rest) == 0 && !c.more() {
		c.corrupt("section too short")
		return 0
	}
	b := c.rest[0]
	c.rest = c.rest[1:]
	return b
}

// ReadByte implements io.ByteReader.
func (c *chunkReader) ReadByte() (byte, error) {
	b := c.byte()
	return b, c.err
}

// knownFlags reads a flags byte and fails if any bit is not in known.
func (c *chunkReader) knownFlags(known byte, what string) byte {
	flags := c.byte()
	if c.err == nil && flags&^known != 0 {
		c.fail(fmt.Errorf("%w: %s has unknown flags %#x", ErrVersion, what, flags))
	}
	return flags & known
}

func (c *chunkReader) uvarint() uint64 {
	if v, n := binary.Uvarint(c.rest); n > 0 {
		c.rest = c.rest[n:]
		return v
	}
	v, err := binary.ReadUvarint(c) // the number may continue in the next chunk
	if err != nil {
		c.corrupt("varint overflow")
		return 0
	}
	return v
}

func (c *chunkReader) varint() int64 {
	v, err := binary.ReadVarint(c)
	if err != nil {
		c.corrupt("varint overflow")
		return 0
	}
	return v
}

// bytes reads a length-prefixed byte string, which is valid until the next read. A string that
// spans chunks is assembled in buf.
func (c *chunkReader) bytes(buf *[]byte) []byte { return c.readN(c.length(), buf) }

// maxLength is the length of the longest key, string or part of a collection: the longest record
// that the keyspace's tables can hold. Compressed chunks could supply more from a small file.
const maxLength = min(math.MaxUint32, math.MaxInt)

// length reads the length of a byte string.
func (c *chunkReader) length() uint64 {
	n := c.uvarint()
	if n > maxLength {
		c.corrupt(fmt.Sprintf("length %d is too large", n))
		return 0
	}
	return n
}

// readN reads n bytes.
func (c *chunkReader) readN(n uint64, buf *[]byte) []byte {
	if n <= uint64(len(c.rest)) {
		b := c.rest[:n]
		c.rest = c.rest[n:]
		return b
	}
	*buf = (*buf)[:0]
	c.stream(n, func(data []byte) { *buf = c.extend(*buf, data, n) })
	if !c.reserveLarge(len(*buf)) { // the caller copies it
		return nil
	}
	return *buf
}

// extend appends data to b, where total is the final size claimed by untrusted
// input. If the claim is false, extend allocates at most eight times the bytes received. If it is
// true, all allocations add up to 8/7 of total.
func (c *chunkReader) extend(b, data []byte, total uint64) []byte {
	need := len(b) + len(data)
	if need <= cap(b) {
		return append(b, data...)
	}
	size := total
	for size/8 >= uint64(need) {
		size /= 8
	}
	if !c.reserveLarge(int(size)) {
		return nil
	}
	return append(bigcopy.Append(make([]byte, 0, size), b), data...)
}

// skip reads n bytes and discards them.
func (c *chunkReader) skip(n uint64) { c.stream(n, func([]byte) {}) }

// stream reads n bytes and passes them to fn, one chunk at a time.
func (c *chunkReader) stream(n uint64, fn func([]byte)) {
	for n > 0 {
		if !c.more() {
			c.corrupt("section too short")
			return
		}
		data := c.rest[:min(n, uint64(len(c.rest)))]
		c.rest = c.rest[len(data):]
		fn(data)
		n -= uint64(len(data))
	}
}
