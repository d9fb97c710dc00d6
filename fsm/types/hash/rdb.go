package hash

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// Dump implements datatype.Value. Redis before 7.4 rejects payloads with field expiry.
func (m *Map) Dump(v *keyspace.View) []byte {
	h, timed := View{v, m}, false
	h.Each(func(f Field) { timed = timed || f.Expires != 0 })
	if timed {
		return rdb.TimedHashPayload(v.Memory, h.Len(), func(fn func(field, value []byte, expires int64)) {
			h.Each(func(f Field) { fn(f.Name, f.Value, fieldWallExpiry(v, f)) })
		})
	}
	return rdb.HashPayload(v.Memory, m.Small(), h.Len(), func(fn func(field, value []byte) bool) {
		h.Each(func(f Field) { fn(f.Name, f.Value) })
	})
}

// fieldWallExpiry returns a field's expiry in wall time, or 0 if it has none.
func fieldWallExpiry(v *keyspace.View, f Field) int64 {
	if f.Expires == 0 {
		return 0
	}
	return v.ByWall(keyspace.Deadline(f.Expires))
}

// Save implements datatype.Value.
func (m *Map) Save(f *rdb.File, key rdb.Key, s datatype.Saving) {
	if s.DropFieldExpiry || m.Needs(s.Now) == 0 {
		f.Hash(key, m.Count(s.Now), func(fn func(field, value []byte) bool) {
			m.Each(s.Now, func(field Field) bool { return fn(field.Name, field.Value) })
		})
		return
	}
	f.TimedHash(key, m.Count(s.Now), func(fn func(field, value []byte, expires int64)) {
		m.Each(s.Now, func(field Field) bool {
			fn(field.Name, field.Value, s.Keys.ByWall(keyspace.Deadline(field.Expires)))
			return f.Err() == nil
		})
	})
}

// Needs implements datatype.Demanding.
func (m *Map) Needs(now int64) datatype.Needs {
	if expired := m.Len() - m.Count(now); m.Expiring() > expired {
		return datatype.FieldExpiry
	}
	return 0
}

func estimateRestore(v *keyspace.View, o *rdb.Object) datatype.Estimate {
	const deadlineSize = 32
	e := datatype.RecordCosts.Estimate(v, o)
	e.Typical += deadlineSize * len(o.Expires)
	return e
}

func restore(t *keyspace.Txn, o *rdb.Object) datatype.Restorer {
	h, limits := New(t.Workspace()), *LimitsAt(&t.View)
	if o.Packed {
		limits.Value = math.MaxInt
	}
	add := func() bool {
		for i := 0; i < len(o.Items); i += 2 {
			f := Field{Name: o.Items[i], Value: o.Items[i+1]}
			if o.Expires != nil {
				f.Expires = t.ByLog(command.WallDeadline(t, o.Expires[i/2]))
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
	return datatype.Restorer{Add: add, Done: func() datatype.Value { return h }}
}
