package set

import (
	"math"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// Dump implements datatype.Value.
func (s *Set) Dump(v *keyspace.View) []byte {
	return rdb.SetPayload(v.Memory, s.Ints(), s.Len(), s.Each)
}

// Save implements datatype.Value.
func (s *Set) Save(f *rdb.File, key rdb.Key, _ datatype.Saving) { f.Set(key, s.Len(), s.Each) }

func restore(t *keyspace.Txn, o *rdb.Object) datatype.Restorer {
	s, limits := New(t.Workspace()), LimitsAt(&t.View)
	if o.Packed { // a listpack, not an intset
		limits.Ints, limits.Value = 0, math.MaxInt
	}
	add := func() bool {
		for _, member := range o.Items {
			if s.Small() && !s.Ints() { // each insert is a linear search
				t.Spend(changeSteps(s))
			}
			if !s.Add(member, limits) {
				return false
			}
		}
		return true
	}
	return datatype.Restorer{Add: add, Done: func() datatype.Value { return s }}
}
