package keyspace

import (
	"bytes"
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// A Stub is all that a Space knows of a cold value without reading it. A node's own snapshot holds it in place of the
// value.
type Stub struct {
	Ref       cold.Ref
	Size      int          // Value.Size, or 0 for an inline string
	InlineLen int          // the length of an inline value, or 0 for an object
	ScanSteps int          // see Expiring.DeadlineScanSteps
	Times     *MemberTimes // may be nil
}

// set makes s describe a record's value, and reports whether that is cold.
func (s *Stub) set(r dict.Record) bool {
	switch ref, stubbed := coldRef(r.Data, r.Ref); {
	case !stubbed:
		return false
	case r.Ref != nil:
		*s = Stub{Ref: ref, Size: r.Ref.Size, ScanSteps: int(r.Ref.Value.(*objectStub).scanSteps), Times: stubTimes(r.Ref)}
	default:
		inline := stubOf(r.Data)
		*s = Stub{Ref: ref, Size: inline.size, InlineLen: inline.length}
	}
	return true
}

// record returns the record that s describes, given its metadata.
func (s *Stub) record(head []byte) ([]byte, *object) {
	if s.InlineLen != 0 {
		return inlineStub{s.Ref, s.Size, s.InlineLen}.record(head), nil
	}
	stub := &objectStub{ref: s.Ref, size: int32(s.Size), kind: typeOf(head), scanSteps: int32(s.ScanSteps), times: s.Times}
	return bytes.Clone(head), &object{Value: stub, Size: s.Size}
}

// checkStub is Item.check for an item that has a Stub.
func (t *Types) checkStub(it *Item) error {
	s := it.Stub
	switch {
	case Type(it.Type) >= MaxTypes || !t.rows[it.Type].Spills:
		return errors.New("a value of this type cannot be cold")
	case s.Size > cold.MaxSize || s.InlineLen > InlineMax || s.InlineLen != 0 && s.Size > MaxInlineSize:
		return errors.New("the cold value is too large")
	case s.Times != nil && (s.InlineLen != 0 || min(s.Times.First, s.Times.Last) < 0 || s.Times.First == 0 && s.Times.Last != 0):
		return errors.New("the cold value has invalid deadlines")
	}
	return it.check()
}

// ExpectKeys reserves memory for the stubs of keys that are about to be loaded, so that the first values do not take it.
func (s *Space) ExpectKeys(n uint64) {
	const stubBytes = 64
	if s.tier != nil {
		s.tier.Loaded.Add(int64(min(n, math.MaxUint32)) * stubBytes)
	}
}
