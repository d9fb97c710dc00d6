package cold

import (
	"sync"
	"sync/atomic"
)

// Reads follows the cold values of some commands. It first collects those that they are going to use, so that they can be
// read in parallel and without a lock. It then limits how many readers use values at once. The zero value is empty.
type Reads struct {
	// InPlace makes Add collect nothing, for commands that will not run again.
	InPlace bool

	store *Store
	refs  []Ref
	bytes int64 // of refs

	used     int    // bytes since Release
	admitted *Store // whose memory.users r has a share of, or nil
}

// Add reports whether the use of a value should wait for Load, and notes the value unless there are too many.
func (r *Reads) Add(s *Store, ref Ref) bool {
	switch {
	case r.InPlace:
		return false
	case s.cache.get(ref) != nil:
		s.cfg.hits.Add(1)
		return false
	case r.bytes <= s.cache.limit/4: // more would push the first values out of the cache
		r.store, r.refs, r.bytes = s, append(r.refs, ref), r.bytes+int64(ref.Len)
	}
	return true
}

// Empty reports whether there is nothing to read.
func (r *Reads) Empty() bool { return len(r.refs) == 0 }

// Load waits for the earlier calls of other clients, reads the values into the cache, and empties r. It ignores errors,
// because a value may have been deleted since. A command that still needs it reads it again.
func (r *Reads) Load() {
	if r.bytes > smallRead {
		ahead := &r.store.memory.ahead
		ahead.acquire(r.bytes)
		defer ahead.release(r.bytes)
	}
	r.LoadNow()
}

// LoadNow is like Load for the keyspace's writer, which must not queue behind all clients.
func (r *Reads) LoadNow() {
	const maxParallel = 16
	var next atomic.Int64
	work := func() {
		for i := next.Add(1) - 1; i < int64(len(r.refs)); i = next.Add(1) - 1 {
			_, _ = r.store.load(r.refs[i], true, 0, nil)
		}
	}
	var wg sync.WaitGroup
	for range min(len(r.refs), maxParallel) - 1 {
		wg.Go(work)
	}
	work()
	wg.Wait()
	r.store, r.refs, r.bytes = nil, r.refs[:0], 0
}

// Use precedes the use of a value of the given size. A command keeps its values alive while it waits for the next one, or
// for a core, so Use waits while too many others are running. It waits at most once until Release.
func (r *Reads) Use(s *Store, size int) {
	if r.used += size; r.used > smallRead && r.admitted == nil {
		s.memory.users.acquire(MaxSize)
		r.admitted = s
	}
}

// Release ends all uses. It must precede any wait for the lock of the keyspace.
func (r *Reads) Release() {
	if r.used = 0; r.admitted != nil {
		r.admitted.memory.users.release(MaxSize)
		r.admitted = nil
	}
}
