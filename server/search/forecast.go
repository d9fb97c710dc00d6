package search

import (
	"cmp"
	"slices"
	"sync"
)

const (
	// An index of fewer than smallIndex documents is mostly fixed overhead, so a document is expected to cost at most
	// smallBaseCost bytes plus smallCostFactor times its size.
	smallIndex, smallBaseCost, smallCostFactor = 1024, 1 << 10, 4
	// One write is expected to add at most this many average keys.
	maxKeysPerWrite = 4
)

// firstGuess applies until some index has a document.
var firstGuess = model{keyBytes: 4 << 10, indexBytes: 12 << 10}

// A forecaster predicts the size at which each index will have caught up. Writers can outpace the indexes by far, and
// the names in the journal may be dropped, so it only counts the writes to each prefix. It divides the growth of the
// keyspace between two views evenly among the writes. Updates and rollbacks add no data, and thus reserve nothing. It is
// safe for concurrent use.
type forecaster struct {
	dataSize func() int64 // of the keyspace, without the entry that is being applied

	mu      sync.Mutex // Apply takes it, so its holder must not wait
	tallies prefixMap[*tally]
	latest  model // of the documents of any index, for the indexes that have read no key
	// The open period began with the first write to a prefix after the latest view.
	open       []*tally // those with writes in it
	openSize   int64    // of the keyspace when it began
	openWrites int64    // to any collection
}

// A volume is a number of writes, and the bytes that they have added to the keyspace.
type volume struct{ writes, bytes int64 }

func (v volume) plus(w volume) volume  { return volume{v.writes + w.writes, v.bytes + w.bytes} }
func (v volume) minus(w volume) volume { return volume{v.writes - w.writes, v.bytes - w.bytes} }

// A tally sums up the writes to one prefix.
type tally struct {
	prefix     string
	indexes    int64
	closed     volume
	openWrites int64
}

// A forecast is the state of one index. The forecaster's lock guards it.
type forecast struct {
	tallies  []*tally // nil while the index has failed
	filtered bool

	// The index had the given size when it had last caught up, which was with the volume indexed.
	size    int64
	indexed volume
	viewed  volume // as of its latest view
	started volume // when the node had replayed its log

	// Until an index of unknown size first catches up, it is expected to read the keys that a census has counted.
	unknown bool
	counted int64

	read  keySample
	model model // of the keys in read
}

// A model is the average size of a key, and what it adds to an index.
type model struct{ keyBytes, indexBytes float64 }

// A keySample describes the stored keys that an index has read.
type keySample struct{ keys, covered, bytes int64 }

// follow begins to count the writes to the prefixes of an index, which is expected to reach size without them.
func (f *forecaster) follow(c *forecast, prefixes []string, size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, prefix := range prefixes {
		t := f.tallies.values[prefix]
		if t == nil {
			t = &tally{prefix: prefix}
			f.tallies.set(prefix, t)
		}
		t.indexes, c.tallies = t.indexes+1, append(c.tallies, t)
	}
	now := f.volume(c, f.dataSize())
	c.size, c.indexed, c.viewed, c.started = size, now, now, now
}

// forget undoes follow, and may be repeated.
func (f *forecaster) forget(c *forecast) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range c.tallies {
		if t.indexes--; t.indexes == 0 {
			f.tallies.remove(t.prefix)
			f.open = slices.DeleteFunc(f.open, func(other *tally) bool { return other == t })
		}
	}
	*c = forecast{filtered: c.filtered}
}

// count records a write to a collection.
func (f *forecaster) count(key []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tallies.each(key, func(t *tally) {
		if len(f.open) == 0 {
			f.openSize, f.openWrites = f.dataSize(), 0
		}
		if t.openWrites++; t.openWrites == 1 {
			f.open = append(f.open, t)
		}
	})
	f.openWrites++
}

// view closes the open period at a view of the given size, which the indexers take. Apply must not be running.
func (f *forecaster) view(dataSize int64, list []*indexer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range f.open {
		t.closed, t.openWrites = f.total(t, dataSize), 0
	}
	f.open = f.open[:0]
	for _, x := range list {
		x.memory.forecast.viewed = f.volume(&x.memory.forecast, dataSize)
	}
}

// learn records the keys that an index has just read, and what it holds as a result.
func (f *forecaster) learn(c *forecast, changes []change, documents int, bytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range changes {
		if size := int64(changes[i].size); size > 0 {
			c.read.keys, c.read.bytes = c.read.keys+1, c.read.bytes+size
		}
		if changes[i].covered {
			c.read.covered++
		}
	}
	if c.read.keys == 0 {
		return
	}
	c.model.keyBytes = float64(c.read.bytes) / float64(c.read.keys)
	if documents == 0 {
		return
	}
	perDocument := float64(bytes) / float64(documents)
	if documents < smallIndex {
		perDocument = min(perDocument, smallBaseCost+smallCostFactor*c.model.keyBytes)
	}
	c.model.indexBytes = perDocument * float64(c.read.covered) / float64(c.read.keys)
	f.latest = model{c.model.keyBytes, perDocument}
}

// catchUp records the size of an index that agrees with its latest view.
func (f *forecaster) catchUp(c *forecast, size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c.size, c.indexed, c.unknown, c.counted = size, c.viewed, false, 0
}

// awaitCount reports whether the size of a new index is unknown, and if so prepares for setCount.
func (f *forecaster) awaitCount(c *forecast) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	c.unknown = c.size == 0
	return c.unknown
}

// setCount records how many keys have a prefix of an index, unless it has caught up or failed meanwhile.
func (f *forecaster) setCount(c *forecast, keys int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.unknown {
		c.counted = keys
	}
}

// markStart records that the node has replayed its log.
func (f *forecaster) markStart(c *forecast) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c.started = f.volume(c, f.dataSize())
}

// predict returns the size at which an index will have caught up, and how much of it is for the writes since markStart.
func (f *forecaster) predict(c *forecast) (size, sinceStart int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.volume(c, f.dataSize())
	size = c.size + int64(c.model.indexBytes*float64(c.counted))
	return size + f.growth(c, now.minus(c.indexed)), f.growth(c, now.minus(c.started))
}

// volume returns all writes to the prefixes of an index, given the size of the keyspace.
func (f *forecaster) volume(c *forecast, dataSize int64) (v volume) {
	for _, t := range c.tallies {
		v = v.plus(f.total(t, dataSize))
	}
	return v
}

func (f *forecaster) total(t *tally, dataSize int64) volume {
	if t.openWrites == 0 {
		return t.closed
	}
	share := float64(t.openWrites) / float64(f.openWrites)
	return t.closed.plus(volume{t.openWrites, int64(share * float64(dataSize-f.openSize))})
}

// growth returns what some writes add to an index. Their bytes are capped, because they include the strings that were
// written at the same time.
func (f *forecaster) growth(c *forecast, v volume) int64 {
	if v.bytes <= 0 || c.tallies == nil {
		return 0
	}
	m := c.model
	if c.read.keys == 0 {
		if m = cmp.Or(f.latest, firstGuess); c.filtered { // the indexes of one prefix probably divide its keys
			m.indexBytes /= float64(c.tallies[0].indexes)
		}
	}
	return int64(m.indexBytes * min(float64(v.bytes)/m.keyBytes, float64(v.writes)*maxKeysPerWrite))
}
