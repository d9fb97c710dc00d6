package suggest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"unicode/utf8"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/wire"
)

// A part of a snapshot is a series of records, in the order of their texts. An edit of a slot move is one record, or
// only a text to delete.
//
//	record: text, the bits of the score in 4 bytes, payload
//
// A text or payload is its length as a uvarint, and its bytes.

const partSize = 16 << 10

var errRecord = errors.New("invalid suggestion")

func appendRecord(b, text []byte, e entry) []byte {
	if b = append(binary.AppendUvarint(b, uint64(len(text))), text...); !e.exists() {
		return b
	}
	b = binary.LittleEndian.AppendUint32(b, math.Float32bits(e.score))
	return append(binary.AppendUvarint(b, uint64(len(e.payload))), e.payload...)
}

// record is an entry that has not been validated, and that aliases its input.
type record struct {
	text, payload []byte
	score         float32
}

func readRecord(c *wire.Cursor) record {
	return record{text: c.Bytes(), score: math.Float32frombits(c.Uint32()), payload: c.Bytes()}
}

func (r record) valid() bool { return validText(r.text) && !math.IsNaN(float64(r.score)) }

func (r record) entry() entry {
	return entry{string(r.payload), r.score, uint8(utf8.RuneCount(r.text))}
}

// Parts implements keyspace.Collection.
func (d *Dictionary) Parts(fn func(part []byte) error) (err error) {
	var part []byte
	d.each(func(text []byte, e entry) bool {
		if part = appendRecord(part, text, e); len(part) >= partSize {
			err, part = fn(part), part[:0]
		}
		return err == nil
	})
	if err == nil && len(part) > 0 {
		err = fn(part)
	}
	return err
}

// Patchable implements keyspace.Value.
func (d *Dictionary) Patchable() bool { return true }

// Diff implements keyspace.Value.
func (d *Dictionary) Diff(base keyspace.Value, emit func(edit []byte)) {
	var edit []byte
	diff(base.(*Dictionary).root, d.root, nil, func(text []byte, e entry) bool {
		edit = appendRecord(edit[:0], text, e)
		emit(edit)
		return true
	})
}

// Patch implements keyspace.Value.
func (d *Dictionary) Patch(edit []byte, _ int64) error {
	c := wire.NewCursor(edit)
	if text := c.Bytes(); c.Err() == nil && c.Len() == 0 {
		d.tree = d.with(text, entry{}, false)
		return nil
	}
	c = wire.NewCursor(edit)
	r := readRecord(&c)
	if c.End() != nil || !r.valid() {
		return errRecord
	}
	d.tree = d.with(r.text, r.entry(), false)
	return nil
}

// validator implements keyspace.Validator.
type validator struct{ last []byte }

// Add implements keyspace.Validator.
func (v *validator) Add(part []byte) error { return v.read(part, func(record) {}) }

func (v *validator) read(part []byte, add func(record)) error {
	for c := wire.NewCursor(part); c.Len() > 0; {
		r := readRecord(&c)
		if c.Err() != nil || !r.valid() || bytes.Compare(r.text, v.last) <= 0 {
			return errRecord
		}
		v.last = append(v.last[:0], r.text...)
		add(r)
	}
	return nil
}

// Done implements keyspace.Validator.
func (v *validator) Done() error {
	if len(v.last) == 0 {
		return errors.New("empty suggestion dictionary")
	}
	v.last = v.last[:0]
	return nil
}

// loader implements keyspace.Loader.
type loader struct {
	order validator
	next  tree
}

// Add implements keyspace.Loader.
func (l *loader) Add(part []byte) error {
	return l.order.read(part, func(r record) { l.next = l.next.with(r.text, r.entry(), true) })
}

// Done implements keyspace.Loader.
func (l *loader) Done() (keyspace.Collection, error) {
	if err := l.order.Done(); err != nil {
		return nil, err
	}
	d := &Dictionary{tree: l.next}
	l.next = tree{}
	return d, nil
}
