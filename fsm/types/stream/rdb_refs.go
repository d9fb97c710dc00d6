package stream

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// hasRefs reports whether s has state that only the RDB form of Redis 8.8 can hold.
func hasRefs(s *Stream) (found bool) {
	if m := s.Idempotency(); m != nil && (m.Retention != DefaultRetention || m.Added > 0 || m.Duplicates > 0 || m.Stored() > 0) {
		return true
	}
	s.EachGroup(func(_ []byte, g *Group) { found = found || g.Released() > 0 })
	return found
}

// dumpIdempotency writes m, which may be nil, without the IIDs that have expired at now.
func dumpIdempotency(w *rdb.StreamWriter, m *Idempotency, now int64) {
	if m == nil {
		w.Idempotency(rdb.DefaultIdempotency(), 0, func() {})
		return
	}
	head := rdb.StreamIdempotency{Seconds: uint64(m.Seconds), Size: uint64(m.Size), Added: m.Added, Duplicates: m.Duplicates}
	w.Idempotency(head, m.Producers(now), func() {
		m.EachProducer(now, func(p Producer) {
			w.Producer(p.Name, p.Len)
			p.Each(func(iid []byte, id ID) { w.IID(iid, rdb.ID(id)) })
		})
	})
}

// restoreIdempotency restores m, which is nil if the payload's form has no such state. It returns
// false if m is invalid or too large.
func restoreIdempotency(t *keyspace.Txn, s *Stream, m *rdb.StreamIdempotency) bool {
	if m == nil {
		applyRetentionSettings(t, s)
	}
	if m.IsDefault() {
		return true
	}
	r := Retention{Seconds: int(m.Seconds), Size: int(m.Size)}
	size := restoredIdempotencySize(m)
	if !r.Valid() || size > rdb.MaxDecoded && !t.Offline() || command.Prepay(&t.View, int(size/4)) != nil {
		return false
	}
	e := s.EditIdempotency()
	e.SetRetention(r)
	e.Added, e.Duplicates = m.Added, m.Duplicates
	valid := true
	m.Each(func(producer, iid []byte, id rdb.ID) {
		if valid = valid && max(len(producer), len(iid)) <= maxIdempotentName; valid {
			e.Record(producer, iid, ID(id))
		}
	})
	return valid
}

// restoredIdempotencySize bounds the memory of m once restored.
func restoredIdempotencySize(m *rdb.StreamIdempotency) int64 {
	return IdempotencySize + m.IIDs*int64(IIDSize(0)+ProducerSize(0)+4) + 5*m.Bytes/2
}

// streamRefsGrowth bounds the memory of a restored stream beyond streamGrowth.
func streamRefsGrowth(v *keyspace.View, s *rdb.StreamObject) (n int64) {
	if v.ClusterVersion < feature.StreamRefs {
		return 0
	}
	if n = newStreamGrowth(v) - EmptySize; !s.Idempotency.IsDefault() {
		n = restoredIdempotencySize(s.Idempotency)
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; len(g.Released) > 0 {
			n += QueueSize + QueuedSize*int64(len(g.Pending))
		}
	}
	return n
}
