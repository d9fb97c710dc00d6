package cold

import "sync"

// A Value is a cold value that has been read. It is immutable.
type Value struct {
	Stored  []byte
	Decoded any // the result of a Decoder, or nil
	extra   int // the memory of Decoded, beyond Stored
}

// A Decoder returns the form of a value that commands use, and how much memory that adds. All Decoders of a value must
// be equivalent.
type Decoder func(stored []byte) (decoded any, extra int)

func (v *Value) lacks(decode Decoder) bool { return decode != nil && v.Decoded == nil }

// with returns v with the result of decode, which may be nil.
func (v *Value) with(decode Decoder) *Value {
	if !v.lacks(decode) {
		return v
	}
	decoded, extra := decode(v.Stored)
	return &Value{v.Stored, decoded, extra}
}

func (v *Value) size() int64 {
	const overhead = 160 // the Value and its map entry
	return int64(cap(v.Stored) + v.extra + overhead)
}

// minCache lets the cache hold the largest value while a command uses it.
const minCache = 8 * MaxSize

// cache holds the values that were read recently, in two generations. When the young one has half of the memory, the
// old one is dropped. That is nearly as good as LRU, and a hit in the young generation writes nothing.
type cache struct {
	limit int64

	mu                 sync.RWMutex
	young, old         map[Ref]*Value // guarded by mu
	youngSize, oldSize int64          // guarded by mu
}

func (c *cache) get(ref Ref) *Value {
	c.mu.RLock()
	v, old := c.young[ref], false
	if v == nil {
		v, old = c.old[ref], true
	}
	c.mu.RUnlock()
	if v != nil && old {
		c.put(ref, v)
	}
	return v
}

func (c *cache) put(ref Ref, v *Value) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if was := c.young[ref]; was != nil {
		if was.Decoded != nil || v.Decoded == nil {
			return
		}
		delete(c.young, ref)
		c.youngSize -= was.size()
	}
	if was := c.old[ref]; was != nil {
		delete(c.old, ref)
		c.oldSize -= was.size()
	}
	if c.young == nil || c.youngSize >= c.limit/2 {
		c.old, c.oldSize = c.young, c.youngSize
		c.young, c.youngSize = make(map[Ref]*Value, len(c.old)), 0
	}
	c.young[ref] = v
	c.youngSize += v.size()
}

// clear drops all values, and reports whether there were any.
func (c *cache) clear() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	size := c.youngSize + c.oldSize
	c.young, c.old, c.youngSize, c.oldSize = nil, nil, 0, 0
	return size > 0
}

func (c *cache) size() int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.youngSize + c.oldSize
}
