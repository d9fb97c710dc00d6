package dict

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Index describes a table that holds keys of a source table at other positions.
type Index struct {
	// Len is the expected number of records.
	Len int
	// Position returns the position of a source record in the index, or false to omit the record.
	Position func(r Record) (pos uint64, ok bool)
	// Data returns the data for the source record at pos. It may be nil, and may reuse its result.
	Data func(pos uint64, r Record) []byte
}

// Indexer builds indexes by sorting, which is several times faster than inserting in random order.
// It needs 16 bytes of temporary memory per record in a pass, and keeps them for the next index. The
// zero value is ready to use.
type Indexer struct {
	leaves  []*node
	entries []indexEntry
	builder Builder
	touched byte // keeps the compiler from removing the loads in touch
}

// indexEntry is a record's position in the index and its place in the source.
type indexEntry struct {
	pos        uint64
	leaf, slot uint32
}

// A large index is built in passes, each of which scans the source and sorts one range of the index.
// A single pass could take a quarter of the data's memory, which a full node lacks when it loads.
const (
	passRecords    = 1 << 20
	maxPasses      = 4
	samplesPerPass = 4096
)

// IndexMemory estimates the bytes that Build allocates for records whose keys and data have the given total length.
func IndexMemory(records, length int) int {
	const entrySize = 16
	return length + records*(slotSize+recordSize(0, 0)) + records*entrySize/passesFor(records)
}

func passesFor(records int) int { return min(1+records/passRecords, maxPasses) }

// Build returns an index of source. ok is false if a key would appear twice at one position.
func (x *Indexer) Build(source *Table, index Index) (t *Table, ok bool) {
	return x.build(source, index, passesFor(index.Len))
}

func (x *Indexer) build(source *Table, index Index, passes int) (t *Table, ok bool) {
	x.leaves = x.leaves[:0]
	source.root.eachLeaf(sortKey{}, func(n *node) bool {
		x.leaves = append(x.leaves, n)
		return true
	})
	defer clear(x.leaves)
	if n := min(index.Len, index.Len/passes*17/16); cap(x.entries) < n {
		x.entries = make([]indexEntry, 0, n)
	}
	bounds := x.split(index, passes)
	for i := range len(bounds) + 1 {
		x.collect(index, func(e indexEntry) bool {
			return (i == 0 || x.compare(e, bounds[i-1]) >= 0) && (i == len(bounds) || x.compare(e, bounds[i]) < 0)
		})
		if !x.addEntries(index) {
			x.builder = Builder{}
			return nil, false
		}
	}
	return x.builder.Table(), true
}

// split returns the entries that divide the index into n ranges of similar size.
func (x *Indexer) split(index Index, n int) (bounds []indexEntry) {
	if n == 1 {
		return nil
	}
	skip := 0
	x.collect(index, func(indexEntry) bool {
		if skip--; skip >= 0 {
			return false
		}
		skip = index.Len / (n * samplesPerPass)
		return true
	})
	for i := 1; i < n && len(x.entries) > 0; i++ {
		bounds = append(bounds, x.entries[i*len(x.entries)/n])
	}
	return bounds
}

// collect sets x.entries to the entries that keep accepts, in index order.
func (x *Indexer) collect(index Index, keep func(indexEntry) bool) {
	x.entries = x.entries[:0]
	for leaf, n := range x.leaves {
		for i := range n.n {
			pos, ok := index.Position(n.record(int(i)))
			if e := (indexEntry{pos, uint32(leaf), i}); ok && keep(e) {
				x.entries = append(x.entries, e)
			}
		}
	}
	x.sort(x.entries, 0)
}

// addEntries passes x.entries to the builder. It returns false at a duplicate.
func (x *Indexer) addEntries(index Index) bool {
	const batch = 32
	for entries := range slices.Chunk(x.entries, batch) {
		x.touch(entries)
		for _, e := range entries {
			n := x.leaves[e.leaf]
			r := n.record(int(e.slot))
			var data []byte
			if index.Data != nil {
				data = index.Data(n.pos(int(e.slot)), r)
			}
			if !x.builder.Add(e.pos, nil, Record{Key: r.Key, Data: data}) {
				return false
			}
		}
	}
	return true
}

// touch loads the entries' records in a tight loop, so that their cache misses overlap.
func (x *Indexer) touch(entries []indexEntry) {
	var sum byte
	for _, e := range entries {
		sum += byte(x.leaves[e.leaf].pos(int(e.slot)))
	}
	for _, e := range entries {
		sum += x.leaves[e.leaf].raw(int(e.slot))[0]
	}
	x.touched = sum
}

func (x *Indexer) key(e indexEntry) []byte { return x.leaves[e.leaf].key(int(e.slot)) }

// sort orders entries by pos and then by key, with an in-place radix sort. The keys of entries with
// equal pos are known to agree in their first depth bytes.
func (x *Indexer) sort(entries []indexEntry, depth int) {
	const few = 24
	if len(entries) <= few {
		x.insertionSort(entries)
		return
	}
	lo, hi := uint64(math.MaxUint64), uint64(0)
	for _, e := range entries {
		lo, hi = min(lo, e.pos), max(hi, e.pos)
	}
	if lo == hi {
		x.sortByKey(entries, depth)
		return
	}
	width := min(8, bits.Len(uint(len(entries)))-2)
	shift := uint(max(0, bits.Len64(hi-lo)-width)) & 63
	var next, end [256]int // of each bucket
	for _, e := range entries {
		end[byte((e.pos-lo)>>shift)]++
	}
	buckets := end[:1<<width]
	for b := 1; b < len(buckets); b++ {
		next[b] = end[b-1]
		end[b] += end[b-1]
	}
	from := 0
	for b, to := range buckets {
		for next[b] < to {
			// Each swap puts one entry into its bucket, and does not wait for the previous swap.
			for i := next[b]; i < to; i++ {
				at := &next[byte((entries[i].pos-lo)>>shift)]
				entries[i], entries[*at] = entries[*at], entries[i]
				*at++
			}
		}
		x.sort(entries[from:to], depth)
		from = to
	}
}

// sortByKey sorts entries with equal pos, by letting the next 8 bytes of each key stand in for it.
func (x *Indexer) sortByKey(entries []indexEntry, depth int) {
	const maxPrefix = 64 // ends the recursion for keys that differ late, or only in trailing zeros
	if depth >= maxPrefix {
		slices.SortFunc(entries, x.compare)
		return
	}
	pos := entries[0].pos
	for i, e := range entries {
		var word [8]byte
		key := x.key(e)
		copy(word[:], key[min(depth, len(key)):])
		entries[i].pos = binary.BigEndian.Uint64(word[:])
	}
	x.sort(entries, depth+8)
	for i := range entries {
		entries[i].pos = pos
	}
}

func (x *Indexer) insertionSort(entries []indexEntry) {
	for i := 1; i < len(entries); i++ {
		e, j := entries[i], i
		for ; j > 0 && (e.pos < entries[j-1].pos || e.pos == entries[j-1].pos && x.compare(e, entries[j-1]) < 0); j-- {
			entries[j] = entries[j-1]
		}
		entries[j] = e
	}
}

func (x *Indexer) compare(a, b indexEntry) int {
	if a.pos != b.pos {
		return cmp.Compare(a.pos, b.pos)
	}
	return bigcopy.Compare(x.key(a), x.key(b))
}
