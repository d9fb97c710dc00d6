package snapshot

import (
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// A Target is where a snapshot is loaded. Its fields may be nil.
type Target struct {
	// Tiering, if set, makes the load write values to disk as it reads them, once its budget is used up.
	Tiering *keyspace.Tiering
	// Scratch applies the budget of Tiering even to a snapshot from before feature.ColdValues; see deferSpilling.
	Scratch bool
	Memory  Memory
}

// Memory is the memory of the process that loads a snapshot.
type Memory interface {
	// Spare returns the bytes that can be allocated without a garbage collection. It may be negative.
	Spare() int64
	// Crowded reports whether n more bytes would leave too little for serving clients.
	Crowded(n int64) bool
	// Reserve reports whether n more bytes fit. It may collect garbage, and wait for others to release memory.
	Reserve(n int64) bool
	// Shortage returns the error to report after Reserve(n) has failed. fraction is the part of the input that was
	// loaded, and remaining is the size of the rest in bytes. The error must wrap ErrNoMemory.
	Shortage(n int64, fraction float64, remaining int64) error
}

// ErrNoMemory means that the state is too large for this process.
var ErrNoMemory = errors.New("the data does not fit into this node's memory")

const (
	// A load reserves stepMemory for each stepBytes of input.
	stepBytes, stepMemory = 256 << 10, 2 << 20
	// parallelMemory is what the blocks that are decoded concurrently may allocate. With less memory to spare, blocks
	// are decoded one at a time.
	parallelMemory = 48 << 20
	// spillMemory is the memory that spilling the loaded values needs before it starts to free memory.
	spillMemory = 4 * stepMemory
)

// reserve makes room for n bytes and the next step of the input. It runs on the goroutine that reads the input, and
// returns l.err.
func (l *loader) reserve(n int64) error {
	n += stepMemory
	memory := l.target.Memory
	if memory != nil && memory.Spare() < n+parallelMemory {
		l.jobs.Wait()
	}
	if l.mustSpill(n) {
		l.spill()
	}
	if l.err == nil && memory != nil && !memory.Reserve(n) {
		l.jobs.Wait()
		n += int64(l.keys.indexMemory())
		loaded := l.frames.plain
		total := l.frames.skipAll()
		l.fail(memory.Shortage(n, float64(loaded)/float64(total), total-loaded))
	}
	return l.err
}

// deferSpilling lifts the tiering budget for a snapshot from before feature.ColdValues, because that cluster may still
// roll back to a binary without tiering. Values still go cold if the load would otherwise run out of memory. Failing
// would be wrong, because the log after the snapshot may raise the cluster version.
func (l *loader) deferSpilling() {
	if l.target.Tiering != nil && !l.target.Scratch && l.version != 0 && l.version < feature.ColdValues {
		l.deferred = math.MaxInt64 / 4
		l.Space.Tier().Loaded.Add(-l.deferred)
	}
}

// mustSpill reports whether the values that were loaded into memory must now move to disk, to free memory for data
// that cannot go cold.
func (l *loader) mustSpill(n int64) bool {
	t, memory := l.target.Tiering, l.target.Memory
	if t == nil || l.Space == nil || l.spilled {
		return false
	}
	if l.deferred != 0 {
		return memory != nil && !memory.Reserve(n+spillMemory)
	}
	return l.Space.Tier().Loaded.Load()-t.Budget > t.Budget/3 || memory != nil && memory.Crowded(n)
}

// spill makes all values cold, both those that are loaded and those that follow.
func (l *loader) spill() {
	if l.jobs.Wait(); l.err != nil {
		return
	}
	l.spilled = true
	l.Space.Tier().Loaded.Add(l.target.Tiering.Budget + l.deferred)
	l.Space.SpillLoaded(l.keys.run, l.keys.db, func() bool { return l.target.Memory == nil || l.target.Memory.Reserve(0) })
}

// reserveLarge reserves memory for an allocation of n bytes, if n is too large for the regular reservation per
// stepBytes of input. It reports whether the allocation may proceed. The blocks that other goroutines decode are too
// short to need it.
func (c *chunkReader) reserveLarge(n int) bool {
	if n > stepBytes && c.err == nil && c.frames != nil && c.frames.reserve != nil {
		if err := c.frames.reserve(int64(n)); err != nil {
			c.fail(err)
		}
	}
	return c.err == nil
}

// indexMemory estimates the memory that the indexes of the keys and members read so far will take. It returns 0 while
// the run is being finished, because the pending reservation then includes that memory.
func (d *keyDecoder) indexMemory() int {
	if d.finishing {
		return 0
	}
	return keyspace.IndexMemory(d.run) + keyspace.IndexMemory(d.loading)
}
