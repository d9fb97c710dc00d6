package search

import (
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// A stride is the work that an indexer does with one view. It takes about a millisecond.
const (
	strideKeys   = 128
	strideBytes  = 1 << 20
	strideVisits = 4096 // keys of any prefix that a walk may pass
)

// A staleSet lists where an index may differ from the view that advance last received. Everywhere else, the two agree.
type staleSet struct {
	keySet
	walks  []walk
	times  keyspace.Times // of that view
	shards *shard.State   // of that view
}

// A walk is a range of positions [from, to) whose keys have yet to be visited.
type walk struct{ from, to uint64 }

func walkOf(r shard.Range) walk {
	return walk{uint64(r.First) * keyspace.PositionsPerSlot, uint64(r.Last+1) * keyspace.PositionsPerSlot}
}

func (b *staleSet) empty() bool { return b.keySet.empty() && len(b.walks) == 0 }

// walking reports whether the stale set has keys that it cannot name yet.
func (b *staleSet) walking() bool { return b.lost || len(b.walks) > 0 }

// advance adds what differs between the previous view and v: the keys in changed, the keys and fields that have
// expired since, and the slots that have arrived or left. If b.lost is set afterwards, the caller must call restart.
func (b *staleSet) advance(def *schema.Definition, v *fsm.PinnedState, changed keySet) {
	b.merge(changed)
	times, shards := v.Keys.Times(v.Now), v.System.Shards()
	if !b.lost {
		v.Keys.EachExpiring(b.times, times, func(key []byte) bool {
			if covers(def, key) {
				b.add(key)
			}
			return !b.lost
		})
	}
	if shards != b.shards {
		for _, r := range differingSlots(b.shards.Held(), shards.Held()) {
			b.walks = append(b.walks, walkOf(r))
		}
	}
	b.times, b.shards = times, shards
}

// restart makes b the stale set of an empty index.
func (b *staleSet) restart() { b.keySet, b.walks = keySet{}, []walk{walkOf(shard.All())} }

// walk moves the next covered keys from the walks into the set, which it fills up to about one stride.
func (b *staleSet) walk(def *schema.Definition, v *fsm.PinnedState) {
	const step = 32
	for visits := 0; len(b.walks) > 0 && (visits == 0 || visits < strideVisits && len(b.keys) < strideKeys); visits += step {
		w := &b.walks[0]
		w.from = v.Keys.EachCollection(w.from, w.to, step, func(key []byte) {
			if covers(def, key) {
				b.add(key)
			}
		})
		if w.from == w.to {
			b.walks = b.walks[1:]
		}
	}
}

// progress estimates the fraction of the keyspace that needs no walk.
func (b *staleSet) progress() float64 {
	if b.lost {
		return 0
	}
	left := 0.0
	for _, w := range b.walks {
		left += float64(w.to - w.from)
	}
	return max(1-left/(resp.Slots*keyspace.PositionsPerSlot), 0)
}

// differingSlots returns the slots that are in exactly one of the tables.
func differingSlots(a, b shard.Table) (ranges []shard.Range) {
	var toggles [resp.Slots + 1]bool
	for _, t := range [...]shard.Table{a, b} {
		for _, s := range t.Ranges() {
			toggles[s.First], toggles[s.Last+1] = !toggles[s.First], !toggles[s.Last+1]
		}
	}
	first := -1
	for slot, toggle := range toggles[:] {
		switch {
		case !toggle:
		case first < 0:
			first = slot
		default:
			ranges, first = append(ranges, shard.Range{First: first, Last: slot - 1}), -1
		}
	}
	return ranges
}
