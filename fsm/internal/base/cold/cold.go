// Package cold reads and caches the values that a node keeps on disk. All its state is local to the node. It does not
// know what a value means, or which key it belongs to.
package cold

import (
	"runtime"
	"sync/atomic"
)

// The sizes of the values that may go cold. Replicas charge for such values, so changing these numbers requires a new
// cluster version.
const (
	// MinSize is well above the size of a stub.
	MinSize = 128
	// MaxSize limits what one command loads, and what a write brings back into memory.
	MaxSize = 1 << 20
)

// A Ref locates a value in a Files.
type Ref struct{ File, Offset, Len uint32 }

// Usage holds a total length of values for each file.
type Usage map[uint32]int64

// Add changes the total of a file. u may point to nil.
func (u *Usage) Add(file uint32, bytes int64) {
	if *u == nil {
		*u = make(Usage)
	}
	if (*u)[file] += bytes; (*u)[file] == 0 {
		delete(*u, file)
	}
}

// Merge adds the totals of other.
func (u *Usage) Merge(other Usage) {
	for file, bytes := range other {
		u.Add(file, bytes)
	}
}

// Files holds the cold values of one keyspace. Only a Checkpoint makes them outlast the process. It must be safe for
// concurrent use.
type Files interface {
	// Append stores values, and sets refs[i] to the location of values[i].
	Append(values [][]byte, refs []Ref) error
	// Read returns a value in new memory. It fails rather than return anything else.
	Read(Ref) ([]byte, error)
	// NewScanner returns a function like Read for one goroutine, which is faster if values are read in about the
	// order in which they were appended. Its result is valid until the next call.
	NewScanner() func(Ref) ([]byte, error)
	// Sealed returns the contents of the files that Append no longer uses.
	Sealed() Usage
	// Size returns the total size of the files.
	Size() int64
	// Seal makes Append start a new file.
	Seal()
	Remove(file uint32)
	// Close removes all files, except from their checkpoints.
	Close()

	// NewCheckpoint returns an empty Checkpoint in the directory dir, which must not exist.
	NewCheckpoint(dir string) Checkpoint
	// Restore adds the files of the checkpoint in dir, under their former numbers. It must precede Append. The files
	// can be read once finish has received the checkpoint's manifest.
	Restore(dir string) (finish func(manifest []byte) error)
}

// A Checkpoint keeps files for a snapshot that refers to them, whatever happens to the Files afterwards.
type Checkpoint interface {
	// Keep adds a file, unless it was added before. It reports whether the Checkpoint has the file.
	Keep(file uint32) bool
	// Finish makes the files durable. The manifest is needed to read them, and is as secret as their contents.
	Finish() (manifest []byte, err error)
}

// Config lets keyspaces keep values on disk. It must not be modified once it is in use.
type Config struct {
	NewFiles func() Files
	// Budget is the size of the data that should stay in memory. The cache gets an additional third of Budget, plus
	// whatever part of Budget the hot data leaves unused.
	Budget int64
	// Room, if set, returns the bytes by which the files may still grow. It must be cheap.
	Room func() int64
	// DiskLow, if set, reports whether the disk has too little space for clients' writes. It must be cheap.
	DiskLow func() bool
	// Fail is called if a value that a command needs cannot be read. It must not return: any reply would be wrong.
	Fail func(error)
	// Heap, if set, is asked before values enter the memory.
	Heap Heap
	// Exhausted must be set with Heap. It is called if the values that a log entry has brought back fit neither in memory
	// nor on disk, and should end the process.
	Exhausted func(error)
	// PageSize, if set, is a smaller size for full pages, so that tests reach them with short values.
	PageSize int

	hits, misses, decodedBytes atomic.Int64
}

// CacheStats returns how often a value was found in the cache, and how often it was read from disk.
func (c *Config) CacheStats() (hits, misses int64) { return c.hits.Load(), c.misses.Load() }

// DecodedBytes returns how many stored bytes have been decoded or searched.
func (c *Config) DecodedBytes() int64 { return c.decodedBytes.Load() }

// A Store holds the cold values of one keyspace. It is safe for concurrent use, except for Unused and Loan.
type Store struct {
	Files
	// Loaded is the size of the data that loading a snapshot has put in memory.
	Loaded atomic.Int64

	cfg      *Config
	cache    cache
	minCache int64 // the size that the cache may always have
	memory   memory
	pages    pageSet
	retired  map[uint32]uint64 // files without stubs, and the first epoch that has none

	loan, demand int64 // as of the last call of Loan
}

// NewStore returns an empty Store. Its files are removed once it is unreachable, because snapshots and reads may use a
// keyspace long after it was replaced.
func NewStore(cfg *Config) *Store {
	s := &Store{Files: cfg.NewFiles(), cfg: cfg, retired: make(map[uint32]uint64)}
	s.minCache = max(cfg.Budget/3, minCache)
	s.cache.init(s.minCache)
	s.memory.init(s.minCache)
	runtime.AddCleanup(s, Files.Close, s.Files)
	return s
}

// Full reports whether Loaded has reached the budget.
func (s *Store) Full() bool { return s.Loaded.Load() >= s.cfg.Budget }

// DropCache frees the values that were read recently.
func (s *Store) DropCache() { s.cache.clear(true) }

// CacheBytes returns the memory of the values that were read recently, and the part of it that hot data cannot take back.
func (s *Store) CacheBytes() (total, reserved int64) {
	total = s.cache.size.Load()
	return total, min(total, s.minCache)
}

// Scanner returns a function that reads values for a walk over the keys. It bypasses the cache.
func (s *Store) Scanner() func(Ref) []byte {
	var scan func(Ref) ([]byte, error)
	return func(ref Ref) []byte {
		if scan == nil {
			scan = s.NewScanner()
		}
		var stored []byte
		var err error
		s.Reserve(int(ref.Len), func() { stored, err = scan(ref) })
		if err != nil {
			s.fail(err)
		}
		return stored
	}
}

// Epochs tells which snapshots of a keyspace are still open. *dict.Epochs implements it.
type Epochs interface {
	Next()
	Now() uint64
	ReleasedBefore(epoch uint64) bool
}

// Unused returns the sealed files that are not in live, and that no open snapshot can refer to.
func (s *Store) Unused(live Usage, epochs Epochs) (unused []uint32) {
	for file := range s.Sealed() {
		since, retired := s.retired[file]
		if live[file] == 0 && !retired {
			epochs.Next()
			since, retired = epochs.Now(), true
			s.retired[file] = since
		}
		if retired && epochs.ReleasedBefore(since) {
			delete(s.retired, file)
			unused = append(unused, file)
		}
	}
	return unused
}
