// Package wire reads the fields of a binary message: varints, fixed-size integers and
// length-prefixed byte strings. It knows no message format, never allocates, and does not panic on
// any input.
package wire

import (
	"encoding/binary"
	"errors"
)

var (
	errShort    = errors.New("unexpected end of data")
	errVarint   = errors.New("truncated or overflowing varint")
	errCount    = errors.New("count exceeds the remaining data")
	errTrailing = errors.New("trailing data")
	errInvalid  = errors.New("invalid field")
)

// A Cursor reads consecutive fields from a byte slice. The first error discards the unread data,
// so that later reads return zero values and a caller can read a whole message before it checks
// Err. The zero value is a cursor without data.
//
// Returned slices alias the data. Except for the result of Rest, their capacity is clipped.
type Cursor struct {
	data []byte
	off  int // advancing an offset, unlike reslicing, needs no write barrier
	err  error
}

// NewCursor returns a Cursor at the start of data.
func NewCursor(data []byte) Cursor { return Cursor{data: data} }

// Len returns the number of unread bytes.
func (c *Cursor) Len() int { return len(c.data) - c.off }

// Rest returns the unread bytes without consuming them.
func (c *Cursor) Rest() []byte { return c.data[c.off:] }

// Err returns the first error.
func (c *Cursor) Err() error { return c.err }

// End fails the cursor if any data is unread, and returns the first error.
func (c *Cursor) End() error {
	if c.Len() > 0 {
		c.Fail(errTrailing)
	}
	return c.err
}

// Fail discards the unread data and records err, which must not be nil. An earlier error is kept.
func (c *Cursor) Fail(err error) {
	if c.err == nil {
		*c = Cursor{err: err}
	}
}

// Require fails the cursor unless ok is true.
func (c *Cursor) Require(ok bool) {
	if !ok {
		c.Fail(errInvalid)
	}
}

// Take reads n bytes.
func (c *Cursor) Take(n uint64) []byte {
	rest := c.Rest()
	if n > uint64(len(rest)) {
		c.Fail(errShort)
		return nil
	}
	c.off += int(n)
	return rest[:n:n]
}

// Byte reads one byte.
func (c *Cursor) Byte() byte {
	if b := c.Take(1); b != nil {
		return b[0]
	}
	return 0
}

// Uint32 reads a little-endian integer of 4 bytes.
func (c *Cursor) Uint32() uint32 {
	if b := c.Take(4); b != nil {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

// Uint64 reads a little-endian integer of 8 bytes.
func (c *Cursor) Uint64() uint64 {
	if b := c.Take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// Uvarint reads an unsigned varint. Like binary.Uvarint, it accepts encodings that are longer than
// necessary.
func (c *Cursor) Uvarint() uint64 {
	if i := c.off; uint(i) < uint(len(c.data)) && c.data[i] < 0x80 {
		c.off++
		return uint64(c.data[i])
	}
	v, n := binary.Uvarint(c.Rest())
	if n <= 0 {
		c.Fail(errVarint)
		return 0
	}
	c.off += n
	return v
}

// Varint reads a signed varint.
func (c *Cursor) Varint() int64 {
	u := c.Uvarint()
	return int64(u>>1) ^ -int64(u&1)
}

// Count reads the length of a sequence as an unsigned varint. Every element must take at least one
// byte, so a count above the number of unread bytes is an error. This bounds what a caller
// allocates for the sequence.
func (c *Cursor) Count() int {
	n := c.Uvarint()
	if n > uint64(c.Len()) {
		c.Fail(errCount)
		return 0
	}
	return int(n)
}

// Bytes reads a byte string that is prefixed with its length as an unsigned varint.
func (c *Cursor) Bytes() []byte {
	n := c.Count()
	b := c.Rest()[:n:n]
	c.off += n
	return b
}
