package local

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// Hidden keys are of three kinds: arriving keys, kept copies, and garbage. From feature.KeptCopies on, they
// never cause an eviction or a refused write. Arriving keys do not count against maxmemory until the group
// takes their slots. When memory is short, the group deletes garbage first, then kept copies, and finally
// aborts an incoming move that is not sealed.

// How many bytes of garbage are purged at a time. Every replica must use the same numbers.
const (
	// purgePerEntry is twice what a move copies per entry, and at most 4,096 keys.
	purgePerEntry = 512 << 10
	// purgePerVictim takes the place of evicting one key.
	purgePerVictim = 1 << 10
)

// PurgeDue reports whether entries should delete garbage. They do not while clients wait for frozen or given
// slots, unless the group needs the deletion to finish its recovery.
func (g *Group) PurgeDue(s *shard.State) bool {
	return s != nil && g.keys.HasGarbage() && (s.Out == nil || s.Out.Phase == shard.Copying || len(s.Missing) > 0)
}

// EndEntry deletes one entry's share of the garbage. If memory is short and there is no garbage, it first
// releases a kept copy.
func (g *Group) EndEntry(s *system.State, shortOfMemory bool) *system.State {
	if shortOfMemory && len(s.Shards().Releasable()) > 0 && !g.keys.StoresGarbage() {
		s = g.releaseOldest(s)
	}
	if g.PurgeDue(s.Shards()) {
		g.keys.PurgeGarbage(purgePerEntry)
	}
	return s
}

// PurgeVictim deletes about as much garbage as evicting one key would free, and reports whether there was any.
func (g *Group) PurgeVictim() bool { return g.keys.PurgeGarbage(purgePerVictim) }

// Reclaim deletes garbage and kept copies until the keyspace is no larger than size. unfinished is true if it
// has left some of that work to a later entry.
func (g *Group) Reclaim(s *system.State, size int64) (next *system.State, unfinished bool) {
	if s.Shards() == nil || s.Effective() < feature.KeptCopies {
		return s, false
	}
	for ; g.keys.Bytes() > size; g.purged += purgePerVictim {
		switch {
		case g.purged >= purgePerEntry:
			return s, true
		case g.PurgeVictim():
		case len(s.Shards().Releasable()) > 0:
			s = g.releaseOldest(s)
		default:
			return s, false
		}
	}
	return s, false
}

// DropArriving is like Reclaim, but first aborts an incoming move if the keyspace is larger than size.
func (g *Group) DropArriving(s *system.State, size int64) (next *system.State, unfinished bool) {
	if shards := s.Shards(); shards != nil && shards.In != nil && shards.In.Stored > 0 && g.keys.Bytes() > size {
		s = g.set(s, shards.AbortMove())
	}
	return g.Reclaim(s, size)
}

// releaseOldest turns the oldest kept copy into garbage. There must be a releasable copy.
func (g *Group) releaseOldest(s *system.State) *system.State {
	shards := s.Shards()
	return g.set(s, shards.Release(shards.Releasable()[0].Slots))
}
