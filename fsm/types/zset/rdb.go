package zset

import (
	"math"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// Dump implements datatype.Value.
func (s *Set) Dump(v *keyspace.View) []byte {
	if s.Small() {
		return rdb.ZSetPayload(v.Memory, true, s.Len(), s.Each)
	}
	return rdb.ZSetPayload(v.Memory, false, s.Len(), func(fn func(member []byte, score float64) bool) { s.Descend(0, s.Len(), fn) })
}

// Save implements datatype.Value.
func (s *Set) Save(f *rdb.File, key rdb.Key, _ datatype.Saving) {
	f.ZSet(key, s.Len(), func(fn func(member []byte, score float64) bool) {
		s.Descend(0, s.Len(), func(member []byte, score float64) bool {
			if math.IsNaN(score) { // possible before feature.ReloadableValues; no server loads NaN
				score = math.Inf(1)
			}
			return fn(member, score)
		})
	})
}

var restoreCosts = datatype.ItemCosts{
	Steps: scoreSteps, MaxOverhead: datatype.MaxRecordOverhead, Size: func(n int) int { return Cost(1, n) },
}

// restore picks the encoding only at the end, as Redis does, because the small encoding cannot
// store negative zero.
func restore(t *keyspace.Txn, o *rdb.Object) datatype.Restorer {
	b, limits := NewBuilder(t.Workspace()), LimitsAt(&t.View)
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
	return datatype.Restorer{Add: add, Done: func() datatype.Value { return b.Done(limits) }}
}
