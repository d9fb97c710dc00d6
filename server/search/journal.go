package search

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

const (
	// maxPendingBytes caps the names of an index's changed keys. An index that falls further behind is rebuilt.
	maxPendingBytes = 64 << 20
	// keyOverhead is the memory of a map entry besides its key.
	keyOverhead = 48
)

// A keySet is a bounded set of keys. The zero value is empty.
type keySet struct {
	keys  map[string]struct{}
	bytes int
	lost  bool // the set stands for all keys, and is otherwise empty
}

func (s *keySet) empty() bool { return len(s.keys) == 0 && !s.lost }

func (s *keySet) add(key []byte) {
	if _, has := s.keys[string(key)]; !has && !s.lost {
		s.insert(string(key))
	}
}

// insert adds a key that s lacks.
func (s *keySet) insert(key string) {
	// One long key is no sign of a backlog, and must not cause a rebuild whenever it changes.
	if s.bytes > maxPendingBytes && len(s.keys) > strideKeys {
		*s = keySet{lost: true}
		return
	}
	if s.keys == nil {
		s.keys = make(map[string]struct{})
	}
	s.keys[key] = struct{}{}
	s.bytes += len(key) + keyOverhead
}

// merge adds the keys of other, which must not be used afterwards.
func (s *keySet) merge(other keySet) {
	if s.empty() || other.lost {
		*s = other
		return
	}
	for key := range other.keys {
		if _, has := s.keys[key]; !has && !s.lost {
			s.insert(key)
		}
	}
}

// drain removes and yields keys in any order.
func (s *keySet) drain(yield func(key string) bool) {
	for key := range s.keys {
		delete(s.keys, key)
		s.bytes -= len(key) + keyOverhead
		if !yield(key) {
			break
		}
	}
	if len(s.keys) == 0 {
		s.keys = nil
	}
}

// A table holds the indexers of one catalog. It is immutable.
type table struct {
	catalog  *schema.Catalog
	byName   map[string]*indexer
	byPrefix map[string][]*indexer
	lengths  []int // of the prefixes, ascending
}

func newTable(catalog *schema.Catalog, byName map[string]*indexer) *table {
	t := &table{catalog: catalog, byName: byName, byPrefix: make(map[string][]*indexer)}
	for _, x := range byName {
		for _, prefix := range x.def.Prefixes {
			t.byPrefix[prefix] = append(t.byPrefix[prefix], x)
			t.lengths = append(t.lengths, len(prefix))
		}
	}
	slices.Sort(t.lengths)
	t.lengths = slices.Compact(t.lengths)
	return t
}

// watcher records changed keys in the journals of the indexes that cover them. It runs inside Apply, and takes no lock.
type watcher struct{ e *Engine }

// Changed implements keyspace.Watcher.
func (w watcher) Changed(key []byte) {
	if faults.On(faults.StaleIndex) && rand.IntN(4) == 0 {
		return
	}
	t := w.e.table.Load()
	for _, n := range t.lengths {
		if n > len(key) {
			return
		}
		for _, x := range t.byPrefix[string(key[:n])] {
			if x.failure.Load() != nil {
				continue
			}
			if x.journal.empty() {
				notify(x.wake)
			}
			x.journal.add(key)
		}
	}
}

// Replaced implements keyspace.Watcher.
func (w watcher) Replaced() {
	for _, x := range w.e.table.Load().byName {
		x.journal = keySet{lost: true}
		notify(x.wake)
	}
}

// covers is like Definition.Covers, but does not allocate.
func covers(def *schema.Definition, key []byte) bool {
	return slices.ContainsFunc(def.Prefixes, func(p string) bool { return len(key) >= len(p) && string(key[:len(p)]) == p })
}

func compareNames(a, b *indexer) int { return strings.Compare(a.def.Name, b.def.Name) }

// notify signals a channel of capacity 1 without blocking.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
