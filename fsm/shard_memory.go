package fsm

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// From feature.KeptCopies, hidden keys cost clients no eviction and no write. Arriving keys do not count against
// maxmemory until they are taken. When memory is short, garbage goes first, then the kept copies, and an
// unsealed copy is dropped before a write would be refused.

// ArrivingBytes returns the part of m.Bytes that does not count against maxmemory. It never waits for Apply.
func (m *Machine) ArrivingBytes() int64 {
	if s := m.Shards(); s != nil && s.In != nil {
		return s.In.Stored
	}
	return 0
}

// OwnBytes estimates m.Bytes without arriving keys and kept copies. It never waits for Apply.
func (m *Machine) OwnBytes() int64 {
	bytes := m.Bytes() - m.ArrivingBytes()
	for _, k := range m.Shards().Releasable() {
		bytes -= k.Bytes
	}
	return max(bytes, 0)
}

// HasGarbage reports whether log entries are still deleting hidden keys. It never waits for Apply.
func (m *Machine) HasGarbage() bool { return m.status.load().hasGarbage }

// HidesKeys reports whether m.Bytes includes hidden keys that give way to writes, so that only Apply can tell
// whether a write fits. It never waits for Apply.
func (m *Machine) HidesKeys() bool {
	p := m.status.load()
	s := p.system.Shards()
	return s != nil && p.system.Effective() >= feature.KeptCopies && (p.hasGarbage || len(s.Kept) > 0 || s.In != nil)
}

// exempt raises the entry's memory limits by keys that arrived after the leader had set them.
func (b *budget) exempt(bytes int64) {
	if b.MaxMemory > 0 && bytes > 0 {
		b.MaxMemory = max(b.MaxMemory, b.MaxMemory+bytes) // unless it overflows
		b.Threshold = max(b.Threshold, b.Threshold+bytes)
	}
}

// reclaim deletes garbage and kept copies until the keyspace is no larger than size. It reports whether it has
// left some of that work to a later entry.
func (a shardApplier) reclaim(size int64) (unfinished bool) {
	b := &a.budget
	if a.system.Shards() == nil || a.version() < feature.KeptCopies {
		return false
	}
	for b.bytes > size {
		if b.purged >= purgePerEntry {
			return true
		}
		if !keyspace.SlotsOf(a.m.keys).Purge(purgePerVictim) && !a.releaseOldest() {
			break
		}
		b.purged += purgePerVictim
		a.m.evictedBytes += b.bytes - a.m.keys.Bytes()
		b.bytes = a.m.keys.Bytes()
	}
	return false
}

// dropArriving is like reclaim, but first aborts an incoming move if the keyspace is too large.
func (a shardApplier) dropArriving(size int64) (unfinished bool) {
	if s := a.system.Shards(); s != nil && s.In != nil && s.In.Stored > 0 && a.budget.bytes > size {
		a.abortMove()
	}
	return a.reclaim(size)
}

// releaseIfShort releases a kept copy if the keyspace exceeds maxmemory, or leaves less than a quarter of the
// capacity to large commands.
func (a shardApplier) releaseIfShort() {
	b, size := &a.budget, a.m.keys.Bytes()
	short := b.MaxMemory > 0 && size > b.Threshold || b.Capacity > 0 && size > b.Capacity/4*3
	if s := a.system.Shards(); short && len(s.Releasable()) > 0 && !keyspace.SlotsOf(a.m.keys).StoresGarbage() {
		a.releaseOldest()
	}
}

// releaseOldest reports whether there was a kept copy to release.
func (a shardApplier) releaseOldest() bool {
	s := a.system.Shards()
	copies := s.Releasable()
	if len(copies) > 0 {
		a.set(s.Release(copies[0].Slots))
	}
	return len(copies) > 0
}
