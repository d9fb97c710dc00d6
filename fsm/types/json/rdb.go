package json

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

const moduleName = "ReJSON-RL"

// The versions of the module type after 0 (see hasNodes). Each starts with the document in one string.
const (
	textWithIndex = 2 // JSON text, followed by a number and, unless that is 0, two more strings
	textOnly      = 3 // JSON text; RaftKV writes this version, because Valkey and newer versions of Redis all read it
	cborOnly      = 4 // CBOR, which Redis writes from 8.8 on
)

var savedType = rdb.ModuleType{Name: moduleName, Version: textOnly}

// Dump implements datatype.Value.
func (d *Document) Dump(v *keyspace.View) []byte {
	c := newCall(v, nil, nil)
	c.allow(d.root.Size())
	p := document.Printer{Meter: &c.meter}
	p.Value(d.root)
	v.Spend(c.meter.Steps)
	text, _ := p.Text() // if it is incomplete, the View is exhausted too
	return rdb.ModulePayload(v.Memory, savedType, func(w rdb.ModuleWriter) { w.Bytes(text) })
}

// Save implements datatype.Value.
func (d *Document) Save(f *rdb.File, key rdb.Key, _ datatype.Saving) {
	const maxBuffered = 1 << 20 // a larger document is printed twice, first for its length
	f.Module(key, savedType, func(w rdb.ModuleWriter) {
		if d.root.Size() <= maxBuffered {
			w.Bytes(d.root.AppendJSON(nil))
			return
		}
		size := 0
		d.root.EachChunk(func(chunk []byte) { size += len(chunk) })
		w.Chunks(size, d.root.EachChunk)
	})
}

// encoded returns the text or CBOR in a module value, and reports whether the fields are valid.
func encoded(v *keyspace.View, m *rdb.ModuleValue) (data []byte, ok bool) {
	r := m.Reader(v.Memory)
	data = r.Bytes()
	if m.Version == textWithIndex && r.Uint() > 0 {
		r.Bytes()
		r.Bytes()
	}
	return data, r.End() && textWithIndex <= m.Version && m.Version <= cborOnly
}

func estimate(v *keyspace.View, o *rdb.Object) datatype.Estimate {
	if hasNodes(v, &o.Module) {
		return estimateNodes(&o.Module)
	}
	data, _ := encoded(v, &o.Module)
	e := datatype.Estimate{Steps: len(data) / 16, Max: maxSizeOf(data), Typical: 2 * len(data)}
	if o.Module.Version == cborOnly { // the parser of text charges for itself
		e.Steps = len(data)
		if v.ClusterVersion >= feature.ShortFloats { // a shortened element takes nine bytes
			e.Max += 2 * int64(len(data))
		}
	}
	return e
}

// maxSizeOf bounds the Size of a document by its text or CBOR, unless most of it is deeply nested.
func maxSizeOf(encoded []byte) int64 { return 3*int64(len(encoded)) + 256 }

func restore(t *keyspace.Txn, o *rdb.Object) datatype.Restorer {
	var parsed document.Parsed
	add := func() bool {
		data, ok := encoded(&t.View, &o.Module)
		var err error
		if hasNodes(&t.View, &o.Module) {
			c := newCall(&t.View, nil, nil)
			data, ok = c.printNodes(&o.Module)
			ok = c.finish(nil) == nil && ok
		}
		switch {
		case !ok:
		case o.Module.Version == cborOnly:
			parsed, err = document.ParseCBOR(data, shorteningPayer(&t.View))
		default:
			c := newCall(&t.View, nil, nil)
			c.allow(len(data))
			parsed, err = document.Parse(data, &c.meter)
			err = c.finish(err)
		}
		return ok && err == nil && (parsed.Size() <= MaxSize || t.Offline()) // a backup must load whole
	}
	return datatype.Restorer{Add: add, Done: func() datatype.Value { return &Document{root: parsed.Value} }}
}

// shorteningPayer returns the pay callback for document.ParseCBOR, or nil if the cluster version does
// not shorten floats.
func shorteningPayer(v *keyspace.View) func(steps int) bool {
	if v.ClusterVersion < feature.ShortFloats {
		return nil
	}
	return func(steps int) bool { return command.Prepay(v, steps) == nil }
}
