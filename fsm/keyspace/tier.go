package keyspace

import (
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// This file keeps the totals of a Space's cold values. They differ between replicas, and no command depends on them.

// Tiering lets Spaces keep values on disk.
type Tiering = cold.Config

// tierState is a Space's part in data tiering.
type tierState struct {
	tier           *cold.Store // nil unless values may go cold on this node
	coldCharges    bool        // see View.ChargesForCold
	spillsExpiring bool        // see SetSpillsExpiring

	// Only the writer uses these. The first two sum the coldTotals of the databases, unless coldOutdated is set.
	coldKeys     int64
	coldFreed    usage
	coldOutdated bool
	touched      []*database // those that have touched keys
	thawed       thawedKeys
	keepsFields  bool // see KeepExpiredFields
}

// EnableTiering lets the values of s go cold. It does nothing if t is nil or s has cold values already.
func (s *Space) EnableTiering(t *Tiering) {
	if t != nil && s.tier == nil {
		s.tier = cold.NewStore(t)
	}
}

// SetSpillsExpiring selects whether a collection whose members have deadlines may go cold; see feature.ReservedMemory.
func (s *Space) SetSpillsExpiring(on bool) { s.spillsExpiring = on }

// Tier returns the cold values of s, or nil without tiering. After Unload, the result does not keep the keys alive.
func (s *Space) Tier() *cold.Store { return s.tier }

// Unload must be called before s is dropped. Cold values may stay in use for a while, and they share a workspace with
// the keys. Unload clears that workspace and the cache, so that the keys can be garbage collected.
func (s *Space) Unload() {
	if s.workspace.Forget(); s.tier != nil {
		s.tier.DropCache()
	}
}

// coldTotals sums the cold values of a database. It is not part of the undo log; see touch.
type coldTotals struct {
	keys    int64
	freed   usage       // how much less the stubs and pages take than their contents
	files   cold.Usage  // the bytes that stubs refer to
	paged   cold.Tally  // the share of freed for each value that has pages
	touched *dict.Table // since Begin; may be nil
}

// add adds a record if it is cold or has cold pages, or subtracts it if sign is -1. It reports whether it did.
func (c *coldTotals) add(key int, data []byte, obj *object, sign int64) bool {
	ref, isCold := coldRef(data, obj)
	if !isCold {
		return obj != nil && c.addPages(obj, sign)
	}
	var freed usage
	if obj != nil {
		freed.full = int64(obj.Size)
	} else {
		freed = hotUsage(key, data).minus(usage{full: recordSize(key, len(data))})
	}
	c.keys, c.freed = c.keys+sign, c.freed.plus(usage{sign * freed.full, sign * freed.saved})
	c.files.Add(ref.File, sign*int64(ref.Len))
	return true
}

func (c *coldTotals) merge(other *coldTotals) {
	c.keys, c.freed = c.keys+other.keys, c.freed.plus(other.freed)
	c.files.Merge(other.files)
	c.paged.Merge(&other.paged)
}

func (d *database) forgetCold(key, data []byte, obj *object) { d.countCold(key, data, obj, -1) }

// countCold is like coldTotals.add, and also updates the totals of the Space.
func (d *database) countCold(key, data []byte, obj *object, sign int64) {
	s, before := d.space, d.cold.freed
	if !d.cold.add(len(key), data, obj, sign) {
		return
	}
	s.coldKeys, s.coldFreed = s.coldKeys+sign, s.coldFreed.plus(d.cold.freed.minus(before))
	if s.log.Active() {
		d.touch(key)
	}
}

// touch notes a key whose stub appears or disappears between Begin and Undo. The undo log must not learn of stubs, so
// Undo counts such keys again.
func (d *database) touch(key []byte) {
	if d.cold.touched == nil {
		d.cold.touched, d.space.touched = new(dict.Table), append(d.space.touched, d)
	}
	if c := new(dict.Cursor); !c.Seek(d.cold.touched, d.space.position(key), key, nil) {
		c.Put(key, nil, nil, nil)
	}
}

// undoCold rolls back the undo log, and corrects the totals for the stubs that this restores or removes.
func (s *Space) undoCold() {
	count := func(sign int64) {
		for _, d := range s.touched {
			d.cold.touched.Ascend(0, func(pos uint64, touched dict.Record) bool {
				if r, ok := d.keys.Get(pos, touched.Key); ok {
					d.cold.add(len(r.Key), r.Data, r.Ref, sign)
				}
				return true
			})
		}
	}
	count(-1)
	s.log.Undo()
	count(1)
	s.forgetTouched()
	s.coldOutdated = true
}

func (s *Space) forgetTouched() {
	for _, d := range s.touched {
		d.cold.touched = nil
	}
	s.touched = nil
}

// ColdStats describes the cold values of a Space.
type ColdStats struct {
	Keys  int64 // whose value is cold or has cold pages
	Bytes int64 // the part of Space.Bytes that is not in memory
}

// ColdStats returns the current totals. Only the writer may call it.
func (s *Space) ColdStats() ColdStats {
	if s.coldOutdated {
		s.coldKeys, s.coldFreed, s.coldOutdated = 0, usage{}, false
		for _, d := range s.dbs {
			s.coldKeys, s.coldFreed = s.coldKeys+d.cold.keys, s.coldFreed.plus(d.cold.freed)
		}
	}
	return ColdStats{s.coldKeys, s.bytesOf(s.coldFreed)}
}

// LiveColdBytes returns the values that stubs refer to, and the pages that are in use.
func (s *Space) LiveColdBytes() cold.Usage {
	live := s.tier.PageUsage()
	for _, d := range s.dbs {
		live.Merge(d.cold.files)
	}
	return live
}

// UnusedColdFiles returns the sealed files that neither s nor any of its snapshots and pinned Mirrors refers to. It
// counts as a write to s. No Spill may be between Store and Swap.
func (s *Space) UnusedColdFiles() []uint32 { return s.tier.Unused(s.LiveColdBytes(), &s.epochs) }

// WillRead adds the value of a key to reads, if it is cold. If onlyInline is set, it skips a value that is not inline.
func (s *Space) WillRead(reads *cold.Reads, db int, key []byte, onlyInline bool) {
	if r, ok := s.db(db).keys.Get(s.position(key), key); ok && (r.Ref == nil || !onlyInline) {
		s.defers(reads, r.Data, r.Ref)
	}
}

// defers adds a record's value to reads if it has to be loaded from disk first, and reports whether it did.
func (s *Space) defers(reads *cold.Reads, data []byte, obj *object) bool {
	ref, isCold := coldRef(data, obj)
	if !isCold || !reads.Lacks(s.tier, ref, obj != nil || typeOf(data) != String) {
		return false
	}
	reads.Add(s.tier, s.request(data, obj))
	return true
}

// admitCold is called before a View that has Cold uses a record. It reports false if the value has to be loaded first,
// or if the command is refused the memory for that value.
func (v *View) admitCold(r dict.Record) bool {
	s := v.space
	switch {
	case s.defers(v.Cold, r.Data, r.Ref):
		return false
	case r.Data[0]&isCold != 0:
		v.Cold.Use(s.tier, hotDataLen(r.Data))
		return v.Memory.Reserve(hotDataLen(r.Data))
	case r.Ref == nil:
	case isStub(r.Ref):
		v.Cold.Use(s.tier, r.Ref.Size)
		return v.Memory.Reserve(r.Ref.Size)
	default:
		v.Cold.Use(s.tier, coldSizeOf(r.Ref))
	}
	return true
}
