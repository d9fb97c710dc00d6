package keyspace

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/internal/hash"
	"github.com/raftkv/raftkv/fsm/internal/list"
	"github.com/raftkv/raftkv/fsm/internal/set"
	"github.com/raftkv/raftkv/fsm/internal/zset"
)

// A Patch is a series of edits to an arriving key.
type Patch struct {
	Key      []byte
	Type     Type
	ExpireAt Deadline
	Edits    [][]byte // from Exported.Diff
	// Size is the size that the value must have afterwards, or 0 if more edits follow.
	Size int
}

var errPatchMismatch = errors.New("the edits do not match the stored value")

// Patch edits an arriving key, and adds offset to all log times. An absent key counts as empty, and an empty
// collection is removed. After an error, the key is still valid, but may have some of the edits.
func (sl Slots) Patch(db int, p *Patch, offset int64) error {
	s := sl.space
	at, err := sl.arrivingPlace(p.Key)
	if err == nil {
		err = (&Item{ExpireAt: p.ExpireAt}).check()
	}
	if err != nil {
		return err
	}
	v := s.dbs[db].writable(at, p.Key, p.Type)
	if v == nil || v.Type() != p.Type {
		return errPatchMismatch
	}
	for i := 0; i < len(p.Edits) && err == nil; i++ {
		err = applyEdit(v, p.Edits[i], offset)
	}
	if c, is := v.(Collection); is && c.Len() == 0 && p.Type != Stream {
		s.dbs[db].remove(at, p.Key)
	} else {
		m := meta{version: s.nextVersion(), expireAt: p.ExpireAt.shift(offset)}
		s.dbs[db].put(at, p.Key, content{m, nil, &object{value: v, epoch: s.epochs.Now(), size: v.Size()}})
	}
	if err == nil && p.Size != 0 && p.Size != v.Size() && p.Type != Hash { // each group removes expired fields by itself
		return errPatchMismatch
	}
	return err
}

// writable returns the value of a stored key or a clone of it, an empty collection for an absent key, or nil.
func (d *database) writable(at place, key []byte, t Type) Value {
	ws := &d.space.workspace
	switch r, stored := d.keys.Get(at.pos, key); {
	case stored && r.Ref == nil:
	case stored && d.space.epochs.Owns(r.Ref.epoch):
		return r.Ref.value
	case stored:
		return r.Ref.value.Clone()
	case t == List:
		return ListValue{new(list.List)}
	case t == Set:
		return SetValue{set.New(ws)}
	case t == ZSet:
		return ZSetValue{zset.New(ws)}
	case t == Hash:
		return HashValue{hash.New(ws)}
	}
	return nil
}

// patchable reports whether the changes to v can be sent as edits. A compact collection is a single buffer.
func patchable(v Value) bool {
	switch v := v.(type) {
	case StreamValue:
		return v.Patchable()
	case interface{ Small() bool }:
		return !v.Small()
	}
	return true
}

// Diff emits the edits that turn k.Base into the value of k, and returns the size of that value. An edit is
// not empty, and is valid only during the call.
func (k *Exported) Diff(emit func(edit []byte)) (size int) {
	switch v := k.Members.(type) {
	case nil:
		k.Long.long.diff(k.Base.(*rope), emit)
		return k.Long.long.Size()
	case ListValue:
		v.Diff(k.Base.(ListValue).List, emit)
	case SetValue:
		v.Diff(k.Base.(SetValue).Set, emit)
	case ZSetValue:
		v.Diff(k.Base.(ZSetValue).Set, emit)
	case HashValue:
		v.Diff(k.Base.(HashValue).Map, emit)
	case StreamValue:
		v.Diff(k.Base.(StreamValue).Stream, emit)
	}
	return k.Members.Size()
}

func applyEdit(v Value, edit []byte, offset int64) error {
	switch v := v.(type) {
	case HashValue:
		return v.Patch(edit, func(ms int64) int64 { return shiftDeadline(ms, offset) })
	case StreamValue:
		return v.Patch(edit, offset)
	case interface{ Patch(edit []byte) error }: // the types without times
		return v.Patch(edit)
	}
	return fmt.Errorf("a %s cannot be edited", v.Type())
}

// diff emits the edits that turn old into r, which is at least as long. An edit is an offset, as a varint, and
// the bytes to write there.
func (r *rope) diff(old *rope, emit func(edit []byte)) {
	const block = 16
	var edit []byte
	for i, c := range r.chunks {
		var before []byte
		if i < len(old.chunks) {
			before = old.chunks[i].data
		}
		if len(before) == len(c.data) && &before[0] == &c.data[0] {
			continue
		}
		differs := func(at int) bool {
			end := min(at+block, len(c.data))
			return end > len(before) || !bytes.Equal(before[at:end], c.data[at:end])
		}
		for at := 0; at < len(c.data); at += block {
			from := at
			for at < len(c.data) && differs(at) {
				at += block
			}
			if at > from {
				edit = append(binary.AppendUvarint(edit[:0], uint64(i*chunkSize+from)), c.data[from:min(at, len(c.data))]...)
				emit(edit)
			}
		}
	}
}

// Patch validates and applies an edit from diff.
func (r *rope) Patch(edit []byte) error {
	offset, n := binary.Uvarint(edit)
	if n <= 0 || offset > uint64(r.size) || int(offset)+len(edit)-n > MaxString {
		return errors.New("invalid string edit")
	}
	r.write(int(offset), edit[n:])
	return nil
}
