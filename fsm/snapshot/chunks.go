package snapshot

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// chunkReader reads chunks and verifies each before use. After the first error, all reads return
// zero and every section appears to have ended.
type chunkReader struct {
	r      *bufio.Reader
	buf    []byte
	rest   []byte // unread payload of the current chunk
	tag    byte
	flags  byte
	crc    uint32
	offset int64
	err    error
}

func newChunkReader(r io.Reader) *chunkReader {
	return &chunkReader{r: bufio.NewReaderSize(r, chunkHeaderSize+chunkPayload+4), flags: flagLast}
}

func (c *chunkReader) readMagic() {
	var head [len(magic) + 2]byte
	c.read(head[:])
	if c.err == nil && string(head[:len(magic)]) != magic {
		c.corrupt("not a RaftKV snapshot")
	}
	if format := binary.LittleEndian.Uint16(head[len(magic):]); c.err == nil && format != Format {
		c.fail(fmt.Errorf("%w: format %d, but this binary supports %d", ErrVersion, format, Format))
	}
	c.crc = crc32.Update(0, castagnoli, head[:])
}

func (c *chunkReader) fail(err error) {
	if c.err == nil {
		c.err = err
	}
	c.rest, c.flags = nil, flagLast
}

func (c *chunkReader) corrupt(what string) {
	c.fail(fmt.Errorf("%w: %s (before byte %d)", ErrCorrupt, what, c.offset))
}

// read fills b.
func (c *chunkReader) read(b []byte) {
	if c.err != nil {
		return
	}
	n, err := io.ReadFull(c.r, b)
	c.offset += int64(n)
	switch {
	case err == nil:
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		c.corrupt("unexpected end of data")
	default:
		c.fail(fmt.Errorf("read snapshot: %w", err))
	}
}

func (c *chunkReader) readChunk() {
	var head [chunkHeaderSize]byte
	c.read(head[:])
	size := binary.LittleEndian.Uint32(head[2:])
	if c.err == nil && size > maxPayload {
		c.corrupt("chunk too large")
	}
	if c.err != nil {
		return
	}
	if cap(c.buf) < int(size)+4 {
		c.buf = make([]byte, max(int(size), chunkPayload)+4)
	}
	body := c.buf[:size+4]
	c.read(body)
	if c.err != nil {
		return
	}
	c.crc = crc32.Update(crc32.Update(c.crc, castagnoli, head[:]), castagnoli, body[:size])
	if binary.LittleEndian.Uint32(body[size:]) != c.crc {
		c.corrupt("checksum mismatch")
		return
	}
	c.tag, c.flags, c.rest = head[0], head[1], body[:size]
	if c.flags&^knownFlags != 0 {
		c.fail(fmt.Errorf("%w: unknown flags %#x", ErrVersion, c.flags&^knownFlags))
	}
}

// next opens the next section and returns its tag. The previous section must be fully consumed.
func (c *chunkReader) next() byte {
	if !c.atEnd() {
		c.corrupt("trailing data in section")
	}
	c.readChunk()
	if c.err != nil {
		return secEnd
	}
	return c.tag
}

// more refills rest if it is empty. It returns false at the end of the section.
func (c *chunkReader) more() bool {
	for len(c.rest) == 0 {
		if c.flags&flagLast != 0 {
			return false
		}
		tag := c.tag
		if c.readChunk(); c.err == nil && c.tag != tag {
			c.corrupt("truncated section")
		}
	}
	return true
}

// atEnd reports whether the section is fully consumed.
func (c *chunkReader) atEnd() bool { return !c.more() }

func (c *chunkReader) skipSection() {
	for c.more() {
		c.rest = nil
	}
}

func (c *chunkReader) byte() byte {
	if !c.more() {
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
func (c *chunkReader) bytes(buf *[]byte) []byte { return c.readN(c.uvarint(), buf) }

// readN reads n bytes.
func (c *chunkReader) readN(n uint64, buf *[]byte) []byte {
	if n <= uint64(len(c.rest)) {
		b := c.rest[:n]
		c.rest = c.rest[n:]
		return b
	}
	*buf = (*buf)[:0]
	c.stream(n, func(data []byte) { *buf = append(grow(*buf, len(data), n), data...) })
	if c.err != nil {
		return nil
	}
	return *buf
}

// grow returns b with capacity for n more bytes, where total is the final size claimed by untrusted
// input. If the claim is false, grow allocates at most eight times the bytes received. If it is
// true, all allocations add up to 8/7 of total.
func grow(b []byte, n int, total uint64) []byte {
	need := len(b) + n
	if need <= cap(b) {
		return b
	}
	size := total
	for size/8 >= uint64(need) {
		size /= 8
	}
	return bigcopy.Append(make([]byte, 0, size), b)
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
