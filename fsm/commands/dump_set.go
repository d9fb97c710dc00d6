package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

var setCodec = dumpCodec{kind: rdb.Set, dump: dumpSet, make: restoreSet}

func dumpSet(v *keyspace.View, key []byte) []byte {
	s, _, _ := keyspace.Find[keyspace.SetValue](v, key)
	return rdb.SetPayload(v.Memory, s.Ints(), s.Len(), s.Each)
}

func restoreSet(t *keyspace.Txn, o *rdb.Object) restorer {
	s, limits := t.NewSet(), t.Limits().Set
	if o.Packed { // a listpack, not an intset
		limits.Ints, limits.Value = 0, math.MaxInt
	}
	add := func() bool {
		for _, member := range o.Items {
			if s.Small() && !s.Ints() { // each insert is a linear search
				t.Spend(setChangeSteps(s))
			}
			if !s.Add(member, limits) {
				return false
			}
		}
		return true
	}
	return restorer{add, func() keyspace.Collection { return s }}
}
