package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

var zsetCodec = dumpCodec{kind: rdb.ZSet, dump: dumpZSet, make: restoreZSet}

func dumpZSet(v *keyspace.View, key []byte) []byte {
	z, _, _ := keyspace.Find[keyspace.ZSetValue](v, key)
	if z.Small() {
		return rdb.ZSetPayload(v.Memory, true, z.Len(), z.Each)
	}
	return rdb.ZSetPayload(v.Memory, false, z.Len(), func(fn func(member []byte, score float64) bool) { z.Descend(0, z.Len(), fn) })
}

// restoreZSet picks the encoding only at the end, as Redis does, because the small encoding cannot
// store negative zero.
func restoreZSet(t *keyspace.Txn, o *rdb.Object) restorer {
	b, limits := t.BuildZSet(), t.Limits().ZSet
	if o.Packed {
		limits.Value = math.MaxInt
	}
	add := func() bool {
		for i, member := range o.Items {
			if _, exists := b.Score(member); exists {
				return false
			}
			b.Set(member, o.Scores[i])
		}
		return true
	}
	return restorer{add, func() keyspace.Collection { return keyspace.ZSetValue{Set: b.Done(limits)} }}
}
