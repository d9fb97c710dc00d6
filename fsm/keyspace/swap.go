package keyspace

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// SwapDB exchanges the contents of two databases in bounded time. It counts as a change to every
// key in either.
func (t *Txn) SwapDB(a, b int) {
	s := t.space
	if a == b {
		return
	}
	da, db := s.open(a), s.open(b)
	precise := t.ClusterVersion >= feature.PreciseSwap
	swap := func() {
		if s.exchange(a, b); !precise {
			s.created[a], s.created[b] = s.created[b], s.created[a]
		}
	}
	s.beforeReplacingDBs(swap)
	da.saveTotals()
	db.saveTotals()
	swap()
	s.recordDBWrite(da)
	s.recordDBWrite(db)
	version := s.nextVersion()
	if !precise {
		da.base, db.base = version, version
	} else {
		// An absent key keeps its version, so swap the base versions back.
		da.base, db.base = db.base, da.base
		da.markSwapped(version, t.at.Logged)
		db.markSwapped(version, t.at.Logged)
	}
	s.EmitReplaced()
	s.SignalAll(a)
	s.SignalAll(b)
}

// markSwapped records every key of d as created by a swap.
func (d *database) markSwapped(version uint64, now int64) {
	d.swapVersion = version
	if d.keys.Len() > buckets { // most buckets are in use, and a full scan would be slow
		for pos := range uint64(buckets) {
			d.recordCreation(pos, version)
		}
		return
	}
	d.keys.Ascend(0, func(pos uint64, r dict.Record) bool {
		if end := d.space.entryOf(r).expiry(d.space.wallOffset); end == 0 || end > now {
			d.recordCreation(pos, version)
		}
		return true
	})
}
