package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"reflect"
	"strings"
	"testing"
)

// reads lists each way to read a field, with an equivalent that uses the standard library.
var reads = []struct {
	name string
	got  func(*Cursor) any
	want func(*bytes.Reader) (any, error)
}{
	{"Byte", func(c *Cursor) any { return c.Byte() }, readFixed[byte]},
	{"Uint32", func(c *Cursor) any { return c.Uint32() }, readFixed[uint32]},
	{"Uint64", func(c *Cursor) any { return c.Uint64() }, readFixed[uint64]},
	{"Uvarint", func(c *Cursor) any { return c.Uvarint() }, func(r *bytes.Reader) (any, error) { return binary.ReadUvarint(r) }},
	{"Varint", func(c *Cursor) any { return c.Varint() }, func(r *bytes.Reader) (any, error) { return binary.ReadVarint(r) }},
	{"Count", func(c *Cursor) any { return c.Count() }, func(r *bytes.Reader) (any, error) { return readCount(r) }},
	{"Take", func(c *Cursor) any { return c.Take(3) }, func(r *bytes.Reader) (any, error) { return readBytes(r, 3) }},
	{"Bytes", func(c *Cursor) any { return c.Bytes() }, func(r *bytes.Reader) (any, error) {
		n, err := readCount(r)
		if err != nil {
			return nil, err
		}
		return readBytes(r, n)
	}},
}

func readFixed[T any](r *bytes.Reader) (any, error) {
	var v T
	err := binary.Read(r, binary.LittleEndian, &v)
	return v, err
}

func readCount(r *bytes.Reader) (int, error) {
	n, err := binary.ReadUvarint(r)
	if err == nil && n > uint64(r.Len()) {
		err = io.ErrUnexpectedEOF
	}
	return int(n), err
}

func readBytes(r *bytes.Reader, n int) ([]byte, error) {
	b := make([]byte, n)
	_, err := io.ReadFull(r, b)
	return b, err
}

// Any sequence of reads agrees with the standard library up to the first error. From then on the
// cursor returns zero values and keeps that error.
func FuzzCursor(f *testing.F) {
	for _, data := range []string{
		"", "\x00", "\x03abc\x02de", "\x04abc", "\x80", "\x80\x00\x81\x00a", "12345678",
		strings.Repeat("\xff", 9) + "\x01", strings.Repeat("\xff", 9) + "\x02", strings.Repeat("\x80", 10) + "\x00",
	} {
		for op := range byte(len(reads)) {
			f.Add([]byte{op, op, op + 1}, []byte(data))
		}
	}
	f.Fuzz(func(t *testing.T, ops, data []byte) {
		c, r := NewCursor(data), bytes.NewReader(data)
		for _, op := range ops {
			read, before := reads[int(op)%len(reads)], c.Err()
			got := read.got(&c)
			if want, err := read.want(r); err == nil && before == nil {
				if !reflect.DeepEqual(got, want) || c.Err() != nil || !bytes.Equal(c.Rest(), data[len(data)-r.Len():]) {
					t.Fatalf("%s = %v, %v with %d bytes left; want %v with %d", read.name, got, c.Err(), c.Len(), want, r.Len())
				}
			} else if !reflect.ValueOf(got).IsZero() || c.Err() == nil || c.Len() != 0 {
				t.Fatalf("%s = %v, %v with %d bytes left; want a zero value, an error and no data", read.name, got, c.Err(), c.Len())
			}
			if before != nil && c.Err() != before {
				t.Fatalf("%s replaced the error %q with %q", read.name, before, c.Err())
			}
			if b, ok := got.([]byte); ok && cap(b) != len(b) {
				t.Fatalf("%s returned length %d and capacity %d", read.name, len(b), cap(b))
			}
		}
	})
}

func TestErrors(t *testing.T) {
	errOwn := errors.New("the caller's error")
	for _, tt := range []struct {
		name, data string
		read       func(*Cursor)
		want       error
	}{
		{"complete", "\x01a", func(c *Cursor) { c.Require(len(c.Bytes()) == 1) }, nil},
		{"trailing data", "ab", func(c *Cursor) { c.Byte() }, errTrailing},
		{"short integer", "abc", func(c *Cursor) { c.Uint32() }, errShort},
		{"huge length", "abc", func(c *Cursor) { c.Take(math.MaxUint64) }, errShort},
		{"truncated varint", "\x80", func(c *Cursor) { c.Bytes() }, errVarint},
		{"count too high", "\x02a", func(c *Cursor) { c.Bytes() }, errCount},
		{"unmet requirement", "ab", func(c *Cursor) { c.Require(false) }, errInvalid},
		{"first error wins", "ab", func(c *Cursor) { c.Fail(errOwn); c.Require(false) }, errOwn},
	} {
		c := NewCursor([]byte(tt.data))
		tt.read(&c)
		if got := c.End(); got != tt.want || c.Len() != 0 {
			t.Errorf("%s: got %v with %d bytes left, want %v with none", tt.name, got, c.Len(), tt.want)
		}
	}
}

func TestNoAllocations(t *testing.T) {
	data := []byte("\x01a\xff\x0112345678")
	allocs := testing.AllocsPerRun(10, func() {
		c := NewCursor(data)
		c.Bytes()
		c.Varint()
		c.Uint64()
		c.Uint32() // fails
	})
	if allocs != 0 {
		t.Errorf("got %v allocations, want 0", allocs)
	}
}
