package keyspace

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/dict"
)

// SwapDB exchanges the contents of two databases in bounded time. It counts as a change to every
// key in either.
func (t *Txn) SwapDB(a, b int) {
	s := t.space
	if a == b {
		return
	}
	s.export.fail(errExportReplaced)
	s.saveDatabases()
	s.written += databasesCost
	da, db := s.dbs[a], s.dbs[b]
	da.saveTotals()
	db.saveTotals()
	s.dbs[a], s.dbs[b] = db, da
	s.recordDBWrite(da)
	s.recordDBWrite(db)
	version := s.nextVersion()
	if t.ClusterVersion < feature.PreciseSwap {
		da.base, db.base = version, version
	} else {
		// An absent key keeps its version, so swap the creation buckets and base versions back.
		da.created, db.created = db.created, da.created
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
		for bucket := range uint64(buckets) {
			d.recordCreation(bucket, version)
		}
		return
	}
	d.keys.Ascend(0, func(pos uint64, r dict.Record) bool {
		if end := entryOf(r).expiry(d.space.wallOffset); end == 0 || end > now {
			d.recordCreation(pos%buckets, version)
		}
		return true
	})
}
