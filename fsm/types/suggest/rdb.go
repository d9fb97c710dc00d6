package suggest

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

const moduleName = "trietype0"

// The versions of the module type that added a field to each entry. The fields are the number of entries, and each one's
// text and score. Strings end with a NUL. Source: RediSearch/src/trie/trie_type.c:TrieType_GenericSave (8.8).
const (
	withPayloads  = 1 // RaftKV writes this version, which all releases read
	withDocuments = 2 // a count that only indexes use
)

var savedType = rdb.ModuleType{Name: moduleName, Version: withPayloads}

// Dump implements datatype.Value.
func (d *Dictionary) Dump(v *keyspace.View) []byte {
	const entrySteps = 10 // DUMP charges for the rest
	v.Spend(entrySteps * d.count)
	return rdb.ModulePayload(v.Memory, savedType, d.saveFields)
}

// Save implements datatype.Value.
func (d *Dictionary) Save(f *rdb.File, key rdb.Key, _ datatype.Saving) {
	f.Module(key, savedType, d.saveFields)
}

func (d *Dictionary) saveFields(w rdb.ModuleWriter) {
	var field []byte
	w.Uint(uint64(d.count))
	d.each(func(text []byte, e entry) bool {
		field = append(append(field[:0], text...), 0)
		w.Bytes(field)
		w.Double(float64(e.score))
		field = append(append(field[:0], e.payload...), 0)
		w.Bytes(field)
		return true
	})
}

func estimate(_ *keyspace.View, o *rdb.Object) datatype.Estimate {
	bytes, fields := o.Module.UnpackedLen()
	entries := fields / (2 + min(o.Module.Version, withDocuments))
	size := dictionaryOverhead + entryOverhead*entries + bytes
	return datatype.Estimate{Steps: command.ChangeSteps*entries + bytes/16, Min: int64(size / 2), Max: int64(size), Typical: size}
}

func restore(t *keyspace.Txn, o *rdb.Object) datatype.Restorer {
	d := new(Dictionary)
	add := func() bool {
		r, version := o.Module.Reader(t.Memory), o.Module.Version
		for n := r.Uint(); n > 0 && r.OK(); n-- {
			rec := record{text: withoutNUL(r.Bytes()), score: narrow(r.Double())}
			if version >= withPayloads {
				rec.payload = withoutNUL(r.Bytes())
			}
			if version >= withDocuments {
				r.Uint()
			}
			old, copied := d.find(rec.text)
			if t.Spend(copied / copiedPerStep); !rec.valid() || old.exists() || t.Exhausted() {
				return false
			}
			d.tree = d.with(rec.text, rec.entry(), true)
		}
		return r.End() && version <= withDocuments
	}
	return datatype.Restorer{Add: add, Done: func() datatype.Value { return d }}
}

func withoutNUL(s []byte) []byte { return s[:max(len(s)-1, 0)] }

// narrow rounds f to a float32. Go does not define the conversion of a number that is out of range.
func narrow(f float64) float32 {
	if math.Abs(f) > math.MaxFloat32 {
		return float32(math.Copysign(math.Inf(1), f))
	}
	return float32(f)
}
