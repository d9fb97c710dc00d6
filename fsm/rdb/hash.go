package rdb

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Pairs iterates over the fields and values of a hash until fn returns false.
type Pairs func(fn func(field, value []byte) bool)

// HashPayload returns the payload of a hash of n fields.
func HashPayload(m *workmem.Meter, small bool, n int, each Pairs) []byte {
	if small {
		var l listpack
		each(func(field, value []byte) bool {
			l.add(field)
			l.add(value)
			return true
		})
		w := newWriter(m, formHashListpack)
		w.string(l.bytes())
		return w.end(Version)
	}
	w := newWriter(m, formHash)
	w.pairs(n, each)
	return w.end(Version)
}

// pairs writes a hash in formHash.
func (w *writer) pairs(n int, each Pairs) {
	w.length(uint64(n))
	each(func(field, value []byte) bool {
		w.string(field)
		w.string(value)
		return w.more()
	})
}

// Timed iterates over the fields of a hash with their values and expiry times, in Unix milliseconds
// or 0 for none.
type Timed func(fn func(field, value []byte, expires int64))

// TimedHashPayload returns the payload of a hash of n fields, some with expiry. It requires Redis
// 7.4 or later.
func TimedHashPayload(m *workmem.Meter, n int, each Timed) []byte {
	w := newWriter(m, formHashMetadata)
	w.timed(n, each)
	return w.end(versionRedis74)
}

// timed writes a hash in formHashMetadata.
func (w *writer) timed(n int, each Timed) {
	first := int64(0)
	each(func(_, _ []byte, at int64) {
		if at != 0 && (first == 0 || at < first) {
			first = at
		}
	})
	w.b = binary.LittleEndian.AppendUint64(w.b, uint64(first))
	w.length(uint64(n))
	each(func(field, value []byte, at int64) {
		if !w.more() {
			return
		}
		if at != 0 {
			at = at - first + 1 // offset from the earliest time, plus 1
		}
		w.length(uint64(at))
		w.string(field)
		w.string(value)
	})
}

// timedFor writes a hash with field expiry in the target's form.
func (w *writer) timedFor(t Target, n int, each Timed) {
	if !t.valkeyHashes() {
		w.timed(n, each)
		return
	}
	w.length(uint64(n))
	each(func(field, value []byte, at int64) {
		if !w.more() {
			return
		}
		if at == 0 {
			at = valkeyNever
		}
		w.string(field)
		w.string(value)
		w.b = binary.LittleEndian.AppendUint64(w.b, uint64(at))
	})
}

// valkeyNever marks a field without expiry in formHashValkey.
const valkeyNever = -1

func (r *reader) hash(form byte, o *Object) {
	switch form {
	case formHash:
		r.strings(o, 2)
	case formZipmap:
		o.Items = r.zipmap()
	case formHashZiplist:
		o.Items = r.ziplist(nil)
	case formHashListpack:
		o.Items = r.listpack(nil)
	case formHashMetadata:
		r.hashMetadata(r.littleEndian(8), o)
	case formHashMetadataOld:
		r.hashMetadata(1, o)
	case formHashListpackX:
		r.take(8) // earliest expiry
		r.hashListpackX(o)
	case formHashListpackXOld:
		r.hashListpackX(o)
	case formHashValkey:
		r.hashValkey(o)
	}
	r.failIf(len(o.Items)%2 != 0)
}

// hashMetadata reads a hash in formHashMetadata. Each field's expiry is stored as 1 plus its offset
// from first, the earliest expiry, or as 0 for none.
func (r *reader) hashMetadata(first int64, o *Object) {
	n := r.count(3)
	for range n {
		if !r.more(o, 3*itemSize) {
			return
		}
		at := int64(r.length())
		if at != 0 {
			at += first - 1
		}
		r.failIf(at < 0)
		o.Items = append(o.Items, r.string(), r.string())
		o.Expires = append(o.Expires, at)
	}
}

// hashListpackX reads a listpack of (field, value, expiry) triples.
func (r *reader) hashListpackX(o *Object) {
	items := r.listpack(nil)
	if r.bad || len(items)%3 != 0 {
		r.bad = true
		return
	}
	for i := 0; i < len(items); i += 3 {
		at, ok := decimal.ParseInt(items[i+2])
		r.failIf(!ok || at < 0)
		o.Items = append(o.Items, items[i], items[i+1])
		o.Expires = append(o.Expires, at)
	}
}

// hashValkey reads (field, value, expiry) triples.
func (r *reader) hashValkey(o *Object) {
	for range r.count(2 + 8) {
		if !r.more(o, 3*itemSize) {
			return
		}
		o.Items = append(o.Items, r.string(), r.string())
		at := r.littleEndian(8)
		r.failIf(at < valkeyNever)
		if at == valkeyNever {
			o.Expires = append(o.Expires, 0)
		} else {
			o.Expires = append(o.Expires, max(at, 1))
		}
	}
}
