package sketch

import (
	"encoding/binary"
	"errors"

	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// The parts of a snapshot and the edits of a slot move have one form. A snapshot is the edits from an empty value.
//
//	tagHeader header              replaces the header, and resizes the array
//	tagData   offset:uvarint data overwrites a range of the array
const (
	tagHeader = 'h'
	tagData   = 'd'
)

var (
	errEdit     = errors.New("invalid part of a probabilistic value")
	errNoHeader = errors.New("probabilistic value without a header")
)

// Parts implements keyspace.Collection. It omits pages of zeros, whether they are allocated or not.
func (v *Value[H]) Parts(fn func(part []byte) error) error {
	part := v.Head.Append([]byte{tagHeader})
	if err := fn(part); err != nil {
		return err
	}
	for at, span := range v.Data.Spans(0, v.Data.Len()) {
		if paged.IsZero(span) {
			continue
		}
		part = appendData(part[:0], at, span)
		if err := fn(part); err != nil {
			return err
		}
	}
	return nil
}

// Patchable implements keyspace.Value.
func (v *Value[H]) Patchable() bool { return true }

// Diff implements keyspace.Value.
func (v *Value[H]) Diff(base keyspace.Value, emit func(edit []byte)) {
	edit := v.Head.Append([]byte{tagHeader})
	emit(edit)
	v.Data.Diff(&base.(*Value[H]).Data, func(offset int, data []byte) {
		edit = appendData(edit[:0], offset, data)
		emit(edit)
	})
}

// Patch implements keyspace.Value.
func (v *Value[H]) Patch(edit []byte, _ int64) error {
	if h, ok := parseHeader[H](edit); ok {
		v.Head = h
		v.Data.Resize(h.DataLen())
		return nil
	}
	offset, data, err := parseData(edit, v.Data.Len())
	if err == nil {
		v.Data.Write(offset, data)
	}
	return err
}

func appendData(dst []byte, offset int, data []byte) []byte {
	return append(binary.AppendUvarint(append(dst, tagData), uint64(offset)), data...)
}

func parseHeader[H Header[H]](edit []byte) (h H, ok bool) {
	if len(edit) == 0 || edit[0] != tagHeader {
		return h, false
	}
	return h.Parse(edit[1:])
}

// parseData decodes a write to an array of the given length.
func parseData(edit []byte, length int) (offset int, data []byte, err error) {
	if len(edit) == 0 || edit[0] != tagData {
		return 0, nil, errEdit
	}
	at, n := binary.Uvarint(edit[1:])
	if n <= 0 || at >= uint64(length) || len(edit)-1-n > length-int(at) {
		return 0, nil, errEdit
	}
	return int(at), edit[1+n:], nil
}

// loader implements keyspace.Loader.
type loader[H Header[H]] struct{ next Value[H] }

// Add implements keyspace.Loader.
func (l *loader[H]) Add(part []byte) error { return l.next.Patch(part, 0) }

// Done implements keyspace.Loader.
func (l *loader[H]) Done() (keyspace.Collection, error) {
	v := l.next
	if l.next = (Value[H]{}); v.Data.Len() == 0 {
		return nil, errNoHeader
	}
	return &v, nil
}

// validator implements keyspace.Validator.
type validator[H Header[H]] struct{ length int }

// Add implements keyspace.Validator.
func (v *validator[H]) Add(part []byte) error {
	if h, ok := parseHeader[H](part); ok {
		v.length = h.DataLen()
		return nil
	}
	_, _, err := parseData(part, v.length)
	return err
}

// Done implements keyspace.Validator.
func (v *validator[H]) Done() error {
	if v.length == 0 {
		return errNoHeader
	}
	v.length = 0
	return nil
}
