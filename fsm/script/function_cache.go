package script

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

const (
	// maxLoadedBytes caps the memory of the libraries that a Runner keeps loaded.
	maxLoadedBytes = 32 << 20
	// interpreterSize and instanceSize approximate the memory of a fresh interpreter and of an empty library.
	interpreterSize = 64 << 10
	instanceSize    = 6 << 10
)

// instances caches the libraries that a Runner has loaded. It differs between replicas, and affects only speed.
//
// An interpreter takes far more memory than a typical library, so libraries share one. A function that modifies
// state spoils the interpreter for all of them, so from then on its library gets its own.
type instances struct {
	list   []cachedLibrary // sorted by name
	shared []*interpreter  // at most one for each API
	bytes  int             // the total size of list
	hand   int             // selects the next library to evict
}

type cachedLibrary struct {
	library  *Library
	instance *libraryInstance // nil if it must be loaded again
	alone    bool             // it does not share its interpreter
}

func (c *cachedLibrary) size() int {
	n := instanceSize + len(c.library.Code)
	if c.instance != nil {
		n += c.instance.allocated
	}
	if c.alone {
		n += interpreterSize
	}
	return n
}

// instance returns the loaded instance of lib, loading it if necessary.
func (r *Runner) instance(lib *Library) (l *libraryInstance, err error) {
	cache, entry := &r.loaded, cachedLibrary{library: lib}
	if i, found := cache.find(lib.Name); found {
		old := cache.list[i]
		if old.library == lib && old.instance != nil {
			return old.instance, nil
		}
		entry.alone = old.library == lib && old.alone
		cache.remove(i)
	}
	cache.dropIfShort(r.limits.Meter, lib.heapBytes)
	if lib.heapBytes > workmem.Ordinary && !r.limits.Meter.Allocate(lib.heapBytes) {
		return nil, resp.ErrWorkingMemory
	}
	var in *interpreter
	if i := slices.IndexFunc(cache.shared, func(in *interpreter) bool { return in.api == lib.API }); entry.alone {
		in = r.newInterpreter(lib.API)
	} else if i >= 0 {
		in = cache.shared[i]
	} else {
		in = r.newInterpreter(lib.API)
		cache.shared = append(cache.shared, in)
	}
	if entry.instance, err = r.load(lib, in, loadLimits); err != nil {
		cache.dropShared(in)
		return nil, err
	}
	cache.add(entry)
	return entry.instance, nil
}

// dropIfShort empties the cache if memory is short, that is, if the heap's free memory is less than the size of the
// cache plus n bytes.
func (c *instances) dropIfShort(m *workmem.Meter, n int) {
	if m == nil || c.bytes == 0 || c.bytes+n <= workmem.Ordinary {
		return
	}
	local := workmem.Meter{Heap: m.Heap}
	defer local.Finish()
	if !local.Allocate(c.bytes + n) {
		*c = instances{}
	}
}

func (c *instances) find(name string) (int, bool) {
	return slices.BinarySearchFunc(c.list, name, func(e cachedLibrary, name string) int { return cmp.Compare(e.library.Name, name) })
}

// add evicts arbitrary libraries, because evicting the oldest would make every call miss if they are called in turn.
func (c *instances) add(entry cachedLibrary) {
	const prime = 7919
	for c.bytes += entry.size(); c.bytes > maxLoadedBytes && len(c.list) > 0; {
		c.hand = (c.hand + prime) % len(c.list)
		c.remove(c.hand)
	}
	i, _ := c.find(entry.library.Name)
	c.list = slices.Insert(c.list, i, entry)
}

func (c *instances) remove(i int) {
	c.bytes -= c.list[i].size()
	c.list = slices.Delete(c.list, i, i+1)
}

// discard forgets a cached instance whose interpreter a function has modified.
func (c *instances) discard(l *libraryInstance) {
	i, _ := c.find(l.library.Name)
	entry := &c.list[i]
	c.bytes -= entry.size()
	entry.instance, entry.alone = nil, true
	c.bytes += entry.size()
	c.dropShared(l.in)
}

// dropShared forgets an interpreter and its libraries, if it is shared.
func (c *instances) dropShared(in *interpreter) {
	i := slices.Index(c.shared, in)
	if i < 0 {
		return
	}
	c.shared = slices.Delete(c.shared, i, i+1)
	c.list = slices.DeleteFunc(c.list, func(e cachedLibrary) bool {
		drop := e.instance != nil && e.instance.in == in
		if drop {
			c.bytes -= e.size()
		}
		return drop
	})
}
