package cold

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Reads tracks the cold values of some commands. It first collects the values that the commands are going to use, so
// that they can be read and decoded in parallel and without a lock. It then limits how many readers use values at
// once. The zero value is empty.
type Reads struct {
	// InPlace makes Lacks report false, for commands that will not run again.
	InPlace bool
	// All makes Lacks report true even for a cached value, so that a Hold can keep it.
	All bool

	store    *Store
	requests []Request
	bytes    int64 // the memory of requests
	answers  int64 // the memory that ExpectAnswer has announced

	used     int    // bytes since Release
	admitted *Store // the Store whose memory.users semaphore r holds, or nil
}

// Lacks reports whether the use of a value should wait for Load. isDecoded is set if its Request has a Decoder.
func (r *Reads) Lacks(s *Store, ref Ref, isDecoded bool) bool {
	k := key{ref, stored}
	if isDecoded {
		k.form = decoded
	}
	return (!s.hit(k) || r.All) && !r.InPlace
}

// Add notes a value for Load, unless there are too many.
func (r *Reads) Add(s *Store, q Request) {
	const recent = 16 // the commands of a pipeline often repeat a key
	repeated := slices.ContainsFunc(r.requests[max(len(r.requests)-recent, 0):], func(other Request) bool { return other.Ref == q.Ref })
	if !repeated && !r.Full() {
		r.store, r.requests, r.bytes = s, append(r.requests, q), r.bytes+q.memory()
	}
}

// ExpectAnswer notes that the Hold of r may keep an answer about p.
func (r *Reads) ExpectAnswer(p *Page) { r.store, r.answers = p.store, r.answers+itemOverhead }

// Full reports whether Add takes no more values, because they could push the first ones out of the cache.
func (r *Reads) Full() bool { return r.store != nil && r.bytes > r.store.minCache/2 }

// Empty reports whether there is nothing to read.
func (r *Reads) Empty() bool { return len(r.requests) == 0 }

// Load waits for the earlier calls of other clients, reads the values into the cache, and empties r. It ignores errors,
// because a value may have been deleted since. A command that still needs it reads it again.
func (r *Reads) Load() {
	if r.bytes > smallRead {
		ahead := &r.store.memory.ahead
		ahead.acquire(r.bytes)
		defer ahead.release(r.bytes)
	}
	r.load()
}

// load reads the values, and empties r. An item is nil after an error.
func (r *Reads) load() []*item {
	const maxParallel = 16
	items := make([]*item, len(r.requests))
	var missing []int
	for i := range r.requests {
		if items[i] = r.store.cache.get(r.requests[i].key()); items[i] == nil {
			missing = append(missing, i)
		}
	}
	var next atomic.Int64
	work := func() {
		for n := next.Add(1) - 1; n < int64(len(missing)); n = next.Add(1) - 1 {
			q := &r.requests[missing[n]]
			items[missing[n]], _ = r.store.load(q.key(), true, q.Size, q.Decode)
		}
	}
	var wg sync.WaitGroup
	for range min(len(missing), maxParallel) - 1 {
		wg.Go(work)
	}
	work()
	wg.Wait()
	r.reset()
	return items
}

func (r *Reads) reset() {
	clear(r.requests)
	r.store, r.requests, r.bytes, r.answers = nil, r.requests[:0], 0, 0
}

// Use must be called before a command uses a value of the given size. A command keeps its values in memory while it
// waits for the next value or for a CPU, so Use blocks while too many other commands hold values. It blocks at most
// once until Release.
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
