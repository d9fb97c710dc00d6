package hash

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// Diff emits the edits that turn base into m. Both must be large. An edit is the snapshot part of a field, or
// only the name of a deleted field.
func (m *Map) Diff(base keyspace.Value, emit func(edit []byte)) {
	old := base.(*Map)
	var edit pack.Seq
	for _, tables := range [...][2]*dict.Table{{old.table(dict.New()), m.table(dict.New())}, {old.expiring, m.expiring}} {
		for d := range dict.Diff(tables[0], tables[1]) {
			switch f, stored := m.fetch(d.Key); {
			case !stored:
				edit = edit[:0].Append(d.Key)
			case d.Is:
				edit = appendField(edit[:0], f)
			default: // it has moved to the other table
				continue
			}
			emit(edit)
		}
	}
}

// Patch validates and applies an edit from Diff. It adds offset to a deadline.
func (m *Map) Patch(edit []byte, offset int64) error {
	n, ok := pack.Seq(edit).Count()
	if !ok {
		return errors.New("invalid hash edit")
	}
	if m.Small() {
		m.convertToLarge()
	}
	if n == 1 {
		name, _ := pack.Seq(edit).Next(0)
		m.Delete(name, 0)
		return nil
	}
	f, err := new(parser).field(edit)
	if err == nil {
		f.Expires = keyspace.ShiftDeadline(f.Expires, offset)
		m.put(f, 0)
	}
	return err
}
