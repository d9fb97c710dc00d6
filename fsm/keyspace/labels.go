package keyspace

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/wire"
)

// Labeled is implemented by a collection that commands can find by its labels. It is never inline, and its Size includes
// LabelCost for each label. A command that changes the labels of a stored value must call Txn.Relabeled.
type Labeled interface {
	Collection
	Labels() Labels
}

// LabelCost is the memory of one label's record in a database's label index.
const LabelCost = 28

// labelSteps is the price of adding or removing such a record.
const labelSteps = 25

// Labels is an immutable list of names with values. It is empty, or their number followed by each name and value, all
// with uvarint lengths. Snapshots hold this encoding.
type Labels []byte

// NewLabels returns the labels whose names and values alternate in words. It ignores a last name without a value.
func NewLabels(words [][]byte) Labels {
	n := len(words) / 2
	if n == 0 {
		return nil
	}
	l := binary.AppendUvarint(nil, uint64(n))
	for _, word := range words[:2*n] {
		l = append(binary.AppendUvarint(l, uint64(len(word))), word...)
	}
	return bytes.Clone(l)
}

// Valid reports whether untrusted bytes are a list of labels.
func (l Labels) Valid() bool {
	if len(l) == 0 {
		return true
	}
	c := wire.NewCursor(l)
	for range 2 * c.Count() {
		c.Bytes()
	}
	return c.End() == nil
}

// Len returns the number of labels.
func (l Labels) Len() int {
	n, _ := binary.Uvarint(l)
	return int(n)
}

// All yields the labels in order.
func (l Labels) All(yield func(name, value []byte) bool) {
	c := wire.NewCursor(l)
	for n := c.Uvarint(); n > 0 && yield(c.Bytes(), c.Bytes()); n-- {
	}
}

func labelsOf(o *object) Labels {
	if o != nil {
		if c, ok := o.Value.(Labeled); ok {
			return c.Labels()
		}
	}
	return nil
}

// Relabeled updates the index after the labels of a value from Edit have changed. Call it before Changed.
func (t *Txn) Relabeled(key []byte, before Labels) {
	if e, ok := t.Get(key); ok {
		after := labelsOf(e.obj)
		t.Spend(labelSteps * (before.Len() + after.Len()))
		t.data().relabel(t.place(key).pos, before, after)
	}
}

// CountLabeled returns an upper bound on the keys that EachLabeled visits, in logarithmic time.
func (v *View) CountLabeled(name, value []byte) int {
	at := v.space.labelPosition(name, value)
	return v.data().labels.CountRange(at, at+1)
}

// EachLabeled calls fn for every live key that has a label, until fn returns false. It may also call fn for a few keys that
// lack the label, but calls it only once for each key.
func (v *View) EachLabeled(name, value []byte, fn func(Entry) bool) {
	const lookupSteps = 15
	v.space.losses.noteWalk(v)
	d, label := v.data(), v.space.labelPosition(name, value)
	visit := func(_ uint64, r dict.Record) bool {
		e := v.space.entryOf(r)
		return !v.exists(e) || fn(e)
	}
	d.labels.Ascend(label, func(at uint64, r dict.Record) bool {
		if at != label {
			return false
		}
		v.Spend(lookupSteps)
		pos := binary.BigEndian.Uint64(r.Key)
		return v.space.mask.hidesPosition(pos) || d.ascendSpan(span{pos, pos + 1}, visit)
	})
}

// CountLabels estimates the total number of labels on all keys.
func (v *View) CountLabels() int { return v.data().labels.Len() }

// EachWithLabels calls fn once for every live key that has labels, until fn returns false.
func (v *View) EachWithLabels(fn func(Entry) bool) {
	const lookupSteps = 15
	v.space.losses.noteWalk(v)
	d := v.data()
	d.labels.Ascend(0, func(at uint64, r dict.Record) bool {
		v.Spend(lookupSteps)
		pos := binary.BigEndian.Uint64(r.Key)
		return !v.Exhausted() && (v.space.mask.hidesPosition(pos) || d.ascendSpan(span{pos, pos + 1}, func(_ uint64, r dict.Record) bool {
			e := v.space.entryOf(r)
			// The index has a record for each label. Yield the key only at the record of its first label.
			for name, value := range labelsOf(e.obj).All {
				return v.space.labelPosition(name, value) != at || !v.exists(e) || fn(e)
			}
			return true
		}))
	})
}

// labelPosition returns a label's position in the index. It is below the largest integer.
func (s *Space) labelPosition(name, value []byte) uint64 {
	return (bits.RotateLeft64(s.hasher.Hash(name), 1) ^ s.hasher.Hash(value)) >> 1
}

// labelIndex finds keys by their labels. A record's position is the hash of a label, and its key is the position of a
// labeled key, so its size depends on neither. Positions and labels can repeat, so its data counts the additional uses.
type labelIndex struct {
	*dict.Table
	cursor dict.Cursor // the writer's cursor
}

// relabel changes the labels that the index holds for the key at pos.
func (d *database) relabel(pos uint64, from, to Labels) {
	if bytes.Equal(from, to) {
		return
	}
	for name, value := range from.All {
		d.labels.count(d.space.labelPosition(name, value), pos, -1)
	}
	for name, value := range to.All {
		d.labels.count(d.space.labelPosition(name, value), pos, 1)
	}
}

// count changes how often a label is used at a position of the keys.
func (x *labelIndex) count(label, pos uint64, change int) {
	var key [8]byte
	binary.BigEndian.PutUint64(key[:], pos)
	uses := change
	if x.cursor.Seek(x.Table, label, key[:], nil) {
		more, _ := binary.Uvarint(x.cursor.Record().Data)
		uses += 1 + int(more)
	}
	switch {
	case uses <= 0:
		x.cursor.Delete()
	case uses == 1:
		x.cursor.Put(key[:], nil, nil, nil)
	default:
		x.cursor.Put(key[:], nil, binary.AppendUvarint(nil, uint64(uses-1)), nil)
	}
}

// indexLabels fills the empty label index of a database that has been loaded.
func (d *database) indexLabels() {
	d.keys.Ascend(0, func(pos uint64, r dict.Record) bool {
		d.relabel(pos, nil, labelsOf(r.Ref))
		return true
	})
}
