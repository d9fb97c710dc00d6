package search

import (
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// A stride is the work that an indexer or the walker does with one view. It takes about a millisecond.
const (
	strideKeys   = 128
	strideBytes  = 1 << 20
	strideVisits = 4096 // keys of any prefix that a walk may pass
)

// maxWalkSurplus is about how many keys a stride takes from the walker and the journal beyond its usual length.
const maxWalkSurplus = 2 * maxFound

// keyOverhead is the memory of a map entry besides its key.
const keyOverhead = 48

// A keySet is a set of keys. The zero value is empty.
type keySet map[string]struct{}

func (s *keySet) add(key string) {
	if *s == nil {
		*s = make(keySet)
	}
	(*s)[key] = struct{}{}
}

// drain removes and yields keys in any order.
func (s *keySet) drain(yield func(key string) bool) {
	for key := range *s {
		if delete(*s, key); !yield(key) {
			break
		}
	}
	if len(*s) == 0 {
		*s = nil
	}
}

// A staleSet lists where an index may differ from its latest view. Everywhere else, the two agree. It holds only the keys
// that are about to be indexed. It takes further changed keys from the journal, and further existing keys from the
// walker's scan of the keyspace. All indexes share the journal and the walker.
type staleSet struct {
	journal *journal
	walker  *walker
	scan    scan
	changes *subscription // nil if lost is set

	keys      keySet
	journaled int          // about how many keys were left in the journal
	scanning  bool         // the walker has more keys
	lost      bool         // any key may differ, and the caller must restart
	shards    *shard.State // of the latest view
}

// len estimates the number of keys that are known to differ.
func (b *staleSet) len() int { return len(b.keys) + b.journaled }

func (b *staleSet) empty() bool { return b.len() == 0 && !b.walking() }

// walking reports whether the stale set has keys that it cannot name yet.
func (b *staleSet) walking() bool { return b.lost || b.scanning }

// restart makes b the stale set of an empty index.
func (b *staleSet) restart() {
	b.abandon()
	b.changes, b.lost, b.scanning = b.journal.subscribe(b.scan.prefixes, b.scan.wake), false, true
	b.walker.request(&b.scan, walkOf(shard.All()))
}

// abandon stops following the keyspace.
func (b *staleSet) abandon() {
	b.journal.unsubscribe(b.changes)
	b.walker.cancel(&b.scan)
	b.changes, b.keys, b.journaled, b.scanning, b.lost = nil, nil, 0, false, true
	b.scan.progress.Store(0)
}

// takeFound adds keys from the walker. It must precede the view, which could otherwise have a key that the walker's
// later view lacks.
func (b *staleSet) takeFound() {
	if b.scanning && len(b.keys) < strideKeys {
		b.scanning = b.walker.take(&b.scan, &b.keys)
	}
}

// takeChanged adds up to limit changed keys; see journal.take. Apply must not pass the view meanwhile.
func (b *staleSet) takeChanged(limit int, whole bool) {
	var ok bool
	b.journaled, ok = b.journal.take(b.changes, &b.keys, limit, whole)
	b.lost = !ok
}

// appetite returns how many changed keys the worker takes for a stride. During a walk they get as much time as the
// found keys.
func (b *staleSet) appetite(stride int) int {
	switch {
	case len(b.keys) >= stride:
		return 0
	case b.scanning:
		return max(maxFound, stride-len(b.keys))
	}
	return stride - len(b.keys)
}

// followSlots adds the slots that have arrived or left between the previous view and the one with the given state.
func (b *staleSet) followSlots(shards *shard.State) {
	if shards != b.shards && !b.lost && !shards.SameHolders(b.shards) {
		for _, r := range differingSlots(b.shards.Held(), shards.Held()) {
			b.scanning = true
			b.walker.request(&b.scan, walkOf(r))
		}
	}
	b.shards = shards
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
