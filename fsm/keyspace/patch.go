package keyspace

import (
	"bytes"
	"encoding/binary"
	"errors"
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

// PatchArriving edits an arriving key, and adds offset to all log times. An absent key counts as empty, and an empty
// collection is removed. After an error, the key is still valid, but may have some of the edits.
func (s *Space) PatchArriving(db int, p *Patch, offset int64) error {
	at, err := s.arrivingPlace(p.Key)
	if err == nil {
		err = (&Item{ExpireAt: p.ExpireAt}).check()
	}
	if err != nil {
		return err
	}
	v := s.open(db).writable(at, p.Key, p.Type)
	if v == nil || v.Type() != p.Type {
		return errPatchMismatch
	}
	stored, _ := s.open(db).keys.Get(at.pos, p.Key)
	labels := labelsOf(stored.Ref)
	for i := 0; i < len(p.Edits) && err == nil; i++ {
		err = v.Patch(p.Edits[i], offset)
	}
	s.open(db).relabel(at.pos, labels, labelsOf(stored.Ref)) // if v is the stored value itself
	if c, is := v.(Collection); is && s.types.Discards(c) {
		s.open(db).remove(at, p.Key)
	} else {
		m := meta{version: s.nextVersion(), expireAt: p.ExpireAt.shift(offset)}
		inline, obj := s.inlineOrObject(v, &s.scratch)
		s.open(db).put(at, p.Key, content{m, body{inline, obj, p.Type}})
	}
	_, expiring := v.(Expiring) // each group removes expired members by itself
	if err == nil && p.Size != 0 && p.Size != v.Size() && !expiring {
		return errPatchMismatch
	}
	return err
}

// writable returns the value of a stored key or a clone of it, an empty collection for an absent key, or nil.
func (d *database) writable(at place, key []byte, t Type) Value {
	switch r, stored := d.keys.Get(at.pos, key); {
	case stored && r.Ref == nil && typeOf(r.Data) == String:
		return nil
	case stored && r.Ref == nil:
		r.Data = hotData(r.Data, d.space.entryOf(r).inline()) // a copy
		return d.space.entryOf(r).Value()
	case stored && d.space.epochs.Owns(r.Ref.Epoch) && !isStub(r.Ref):
		return valueOf(r.Ref)
	case stored:
		return d.space.writableCopy(r.Ref)
	}
	if row, err := d.space.types.collection(t); err == nil && !row.KeepEmpty { // earlier edits have emptied it
		return row.New(d.space.workspace)
	}
	return nil
}

// Diff emits the edits that turn k.Base into the value of k, and returns the size of that value.
func (k *Exported) Diff(emit func(edit []byte)) (size int) {
	var v Value = k.Members
	if v == nil {
		v = k.Long.long
	}
	v.Diff(k.Base, emit)
	return v.Size()
}

// Patchable implements Value.
func (r *rope) Patchable() bool { return true }

// Diff implements Value. r is at least as long as base. An edit is an offset, as a varint, and the bytes to
// write there.
func (r *rope) Diff(base Value, emit func(edit []byte)) {
	const block = 16
	old := base.(*rope)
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

// Patch implements Value.
func (r *rope) Patch(edit []byte, _ int64) error {
	offset, n := binary.Uvarint(edit)
	if n <= 0 || offset > uint64(r.size) || int(offset)+len(edit)-n > MaxString {
		return errors.New("invalid string edit")
	}
	r.write(int(offset), edit[n:])
	return nil
}
