package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/internal/hash"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

var hashCodec = dumpCodec{kind: rdb.Hash, dump: dumpHash, make: restoreHash}

// dumpHash encodes the live fields. Redis before 7.4 rejects payloads with field expiry.
func dumpHash(v *keyspace.View, key []byte) []byte {
	h, _ := keyspace.FindHash(v, key)
	stored, _, _ := keyspace.Find[keyspace.HashValue](v, key)
	timed := false
	h.Each(func(f hash.Field) { timed = timed || f.Expires != 0 })
	if timed {
		return rdb.TimedHashPayload(v.Memory, h.Len(), func(fn func(field, value []byte, expires int64)) {
			h.Each(func(f hash.Field) { fn(f.Name, f.Value, fieldWallExpiry(v, f)) })
		})
	}
	return rdb.HashPayload(v.Memory, stored.Small(), h.Len(), func(fn func(field, value []byte) bool) {
		h.Each(func(f hash.Field) { fn(f.Name, f.Value) })
	})
}

// fieldWallExpiry returns a field's expiry in wall time, or 0 if it has none.
func fieldWallExpiry(v *keyspace.View, f hash.Field) int64 {
	if f.Expires == 0 {
		return 0
	}
	return v.ByWall(keyspace.Deadline(f.Expires))
}

func restoreHash(t *keyspace.Txn, o *rdb.Object) restorer {
	h, limits := t.NewHash(), t.Limits().Hash
	if o.Packed {
		limits.Value = math.MaxInt
	}
	add := func() bool {
		for i := 0; i < len(o.Items); i += 2 {
			f := hash.Field{Name: o.Items[i], Value: o.Items[i+1]}
			if o.Expires != nil {
				f.Expires = t.ByLog(wallDeadline(t, o.Expires[i/2]))
			}
			if f.Expires != 0 && f.Expires <= t.Logged() {
				continue
			}
			if h.Small() { // each insert is a linear search
				t.Spend(h.Len() / 3)
			}
			if !h.Set(f, t.Logged(), &limits) {
				return false
			}
		}
		return true
	}
	return restorer{add, func() keyspace.Collection { return h }}
}
