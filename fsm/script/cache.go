package script

import (
	"bytes"
	"cmp"
	"crypto/sha1"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"slices"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

// Limits of the script cache.
const (
	// MaxSource is the maximum length of a script.
	MaxSource = 1 << 20
	// maxEvictable and maxEvictableBytes cap the scripts cached by EVAL. The least recently used is
	// evicted first.
	maxEvictable      = 500
	maxEvictableBytes = 16 << 20
	// MaxPinnedBytes caps the scripts added by SCRIPT LOAD.
	MaxPinnedBytes = 64 << 20
	// scriptOverhead is the accounted overhead of a script.
	scriptOverhead = 2048
)

// Script is a cached script.
type Script struct {
	// Name is the SHA-1 of Text, in hexadecimal.
	Name string
	Text []byte
	// Loaded is set if SCRIPT LOAD added the script, which pins it in the cache.
	Loaded bool
	// Used is the index of the last log entry that ran the script, or 0 if it is Loaded.
	Used uint64
	Flags

	// code is immutable, because reads run concurrently with log entries. It is nil for a script from
	// a snapshot, which the first log entry that runs it compiles into lateCode.
	code, lateCode *lua.Proto
	// compileBytes and codeBytes are the results of lua.CompileMemory.
	compileBytes, codeBytes int
	publishes               bool // see MayPublish
}

// New checks and compiles a script, if m has the memory.
func New(text []byte, m *workmem.Meter) (*Script, error) {
	if len(text) > MaxSource {
		return nil, resp.LimitError("ERR a script may have at most 1 MB of source")
	}
	s, source, err := parse(bytes.Clone(text))
	if err != nil {
		return nil, err
	}
	if !m.CanParse(s.compileBytes) {
		return nil, resp.ErrWorkingMemory
	}
	s.code, err = compile(source)
	return s, err
}

// parse returns an uncompiled script, and its source without the shebang line.
func parse(text []byte) (s *Script, source []byte, err error) {
	flags, source, err := parseShebang(text)
	if err != nil {
		return nil, nil, err
	}
	sum := sha1.Sum(text)
	s = &Script{Name: hex.EncodeToString(sum[:]), Text: text, Flags: flags, publishes: MentionsPublish(text)}
	s.compileBytes, s.codeBytes = lua.CompileMemory(source)
	return s, source, nil
}

func compile(source []byte) (*lua.Proto, error) {
	code, err := lua.Compile(chunkName, source)
	if err != nil {
		return nil, resp.Error("ERR Error compiling script (new function): " + err.Error())
	}
	return code, nil
}

// OnlyReads reports whether s has the no-writes flag. It returns false if s is nil.
func (s *Script) OnlyReads() bool { return s != nil && s.Flags&NoWrites != 0 }

func (s *Script) cost() int { return len(s.Text) + scriptOverhead }

// memory returns the size of s once it is compiled.
func (s *Script) memory() int64 { return int64(s.cost() + s.codeBytes) }

// Registry is an immutable index of the cached scripts and the function libraries.
type Registry struct {
	byName, byText *index
	count          int
	flushes        uint64 // see Flushes
	Libraries      Libraries
}

// NameLen is the length of a script's name.
const NameLen = 2 * sha1.Size

// nameKey returns the index key for a hexadecimal SHA-1, ignoring case. ok is false if name is
// malformed.
func nameKey(name []byte) (key uint64, ok bool) {
	if len(name) != NameLen {
		return 0, false
	}
	var sum [8]byte
	_, err := hex.Decode(sum[:], name[:16])
	return binary.BigEndian.Uint64(sum[:]), err == nil
}

// textKey is a fast hash of a script's source, so that EVAL of a cached script needs no SHA-1.
func textKey(text []byte) uint64 {
	h := uint64(len(text)) * 0x9e3779b97f4a7c15
	mix := func(x uint64) {
		hi, lo := bits.Mul64(x^0xa0761d6478bd642f, h^0xe7037ed1a0b428db)
		h = hi ^ lo
	}
	for ; len(text) >= 8; text = text[8:] {
		mix(binary.LittleEndian.Uint64(text))
	}
	var rest [8]byte
	copy(rest[:], text)
	mix(binary.LittleEndian.Uint64(rest[:]))
	return h
}

// Find returns the script with the given SHA-1, or nil.
func (k Registry) Find(name []byte) *Script {
	key, ok := nameKey(name)
	if !ok {
		return nil
	}
	for _, s := range k.byName.find(key) {
		if string(name) == s.script.Name || compareFold(s.script.Name, name) == 0 {
			return s.script
		}
	}
	return nil
}

// FindText returns the script with the given source, or nil.
func (k Registry) FindText(text []byte) *Script {
	for _, s := range k.byText.find(textKey(text)) {
		if bytes.Equal(text, s.script.Text) {
			return s.script
		}
	}
	return nil
}

// Cache is the replicated script cache. The size of the keyspace does not include it, so each command that adds a script
// checks that the memory is free.
type Cache struct {
	Registry
	evictable                     []*Script // scripts that are not Loaded
	evictableBytes, pinnedBytes   int
	evictableMemory, pinnedMemory int64
	evicted                       int64 // evictions since the process started
	lastTime                      int64
	onUndo                        func(undo func()) // see Track
}

// Save returns a function that restores the cache and the libraries, apart from what Track covers.
func (k *Cache) Save() (restore func()) {
	before := *k
	before.evictable, before.onUndo = slices.Clone(k.evictable), nil
	return func() { *k = before }
}

// Track passes onUndo a function that reverts each later change to a Script.
func (k *Cache) Track(onUndo func(undo func())) { k.onUndo = onUndo }

// Untrack ends Track.
func (k *Cache) Untrack() { k.onUndo = nil }

// Load adds a script and pins it until SCRIPT FLUSH.
func (k *Cache) Load(text []byte, m *workmem.Meter) (*Script, error) {
	s := k.FindText(text)
	if s != nil && s.Loaded {
		return s, nil
	}
	cached, err := s != nil, error(nil)
	if !cached {
		s, err = New(text, m)
	}
	if err == nil && k.pinnedBytes+s.cost() > MaxPinnedBytes {
		err = resp.LimitError("ERR the loaded scripts would take more than 64 MB: SCRIPT FLUSH forgets them")
	}
	if err == nil && !m.MayDefine(s.memory(), k.pinnedMemory+s.memory()) {
		err = resp.LimitError("OOM the loaded scripts would take more memory than a node has free: SCRIPT FLUSH forgets them")
	}
	if err != nil {
		return nil, err
	}
	if cached {
		k.drop(s)
	}
	k.setUsage(s, true, 0)
	k.add(s)
	return s, nil
}

// Add caches a script for EVAL, evicting the least recently used scripts if necessary. at is the
// log index.
func (k *Cache) Add(text []byte, at uint64, m *workmem.Meter) (*Script, error) {
	if s := k.FindText(text); s != nil {
		k.use(s, at)
		return s, nil
	}
	s, err := New(text, m)
	if err != nil {
		return nil, err
	}
	for len(k.evictable) > 0 && !k.hasSpaceFor(s, m) {
		k.drop(k.oldest())
		k.evicted++
	}
	s.Used = at
	k.add(s)
	return s, nil
}

func (k *Cache) hasSpaceFor(s *Script, m *workmem.Meter) bool {
	return len(k.evictable) < maxEvictable && k.evictableBytes+s.cost() <= maxEvictableBytes && k.evictableMemory+s.memory() <= m.Parsing().Allowance()
}

// use records that the entry at the given index ran s.
func (k *Cache) use(s *Script, at uint64) {
	if !s.Loaded && s.Used != at {
		k.setUsage(s, false, at)
	}
}

func (k *Cache) setUsage(s *Script, loaded bool, used uint64) {
	if k.onUndo != nil {
		loaded, used := s.Loaded, s.Used
		k.onUndo(func() { s.Loaded, s.Used = loaded, used })
	}
	s.Loaded, s.Used = loaded, used
}

// oldest returns the next script to evict.
func (k *Cache) oldest() *Script {
	return slices.MinFunc(k.evictable, func(a, b *Script) int {
		// Break ties by name, because a restored replica lists the scripts in another order.
		return cmp.Or(cmp.Compare(a.Used, b.Used), cmp.Compare(a.Name, b.Name))
	})
}

func (k *Cache) add(s *Script) {
	key, _ := nameKey([]byte(s.Name))
	k.byName, k.byText = k.byName.with(key, s), k.byText.with(textKey(s.Text), s)
	k.count++
	if s.Loaded {
		k.pinnedBytes += s.cost()
		k.pinnedMemory += s.memory()
		return
	}
	k.evictable = append(k.evictable, s)
	k.evictableBytes += s.cost()
	k.evictableMemory += s.memory()
}

// Remove removes the scripts for which match returns true.
func (k *Cache) Remove(match func(*Script) bool) {
	k.Each(func(s *Script) {
		if match(s) {
			k.drop(s)
		}
	})
}

func (k *Cache) drop(s *Script) {
	key, _ := nameKey([]byte(s.Name))
	k.byName, k.byText = k.byName.without(key, s), k.byText.without(textKey(s.Text), s)
	k.count--
	if s.Loaded {
		k.pinnedBytes -= s.cost()
		k.pinnedMemory -= s.memory()
		return
	}
	k.evictable = slices.DeleteFunc(k.evictable, func(other *Script) bool { return other == s })
	k.evictableBytes -= s.cost()
	k.evictableMemory -= s.memory()
}

// Flush removes all scripts.
func (k *Cache) Flush() {
	*k = Cache{Registry: Registry{Libraries: k.Libraries, flushes: k.flushes + 1}, evicted: k.evicted, lastTime: k.lastTime}
}

// NextTime returns the result of TIME for the next script, in microseconds, given the entry's time.
// Applications derive unique names from TIME, so the result is strictly increasing unless the clock
// moves back by more than a second.
func (k *Cache) NextTime(now int64) int64 {
	const second = 1_000_000
	if k.lastTime++; k.lastTime < now || k.lastTime > now+second {
		k.lastTime = now
	}
	return k.lastTime
}

// LastTime returns the last result of NextTime.
func (k *Cache) LastTime() int64 { return k.lastTime }

// Len returns the number of cached scripts.
func (k Registry) Len() int { return k.count }

// Flushes returns how often this node has flushed the cache since it loaded its state. It is not replicated.
func (k Registry) Flushes() uint64 { return k.flushes }

// Bytes returns the accounted size of the cached scripts.
func (k *Cache) Bytes() int { return k.evictableBytes + k.pinnedBytes }

// Memory estimates the size of the scripts and libraries once they are all compiled.
func (k *Cache) Memory() int64 {
	return k.evictableMemory + k.pinnedMemory + k.Libraries.memory
}

// PinnedBytes returns the accounted size of the Loaded scripts.
func (k *Cache) PinnedBytes() int { return k.pinnedBytes }

// Evicted returns the number of scripts evicted since the process started.
func (k *Cache) Evicted() int64 { return k.evicted }

// Each calls fn for all scripts, in an order that is the same on all replicas.
func (k *Cache) Each(fn func(*Script)) { k.byName.each(fn) }

// SetLastTime restores LastTime from a snapshot.
func (k *Cache) SetLastTime(last int64) { k.lastTime = last }

// Restore adds a script from a snapshot, to be compiled on first use. ok is false if it is a
// duplicate or invalid.
func (k *Cache) Restore(text []byte, loaded bool, used uint64) (ok bool) {
	s, _, err := parse(text)
	if err != nil || k.FindText(text) != nil {
		return false
	}
	s.Loaded, s.Used = loaded, used
	k.add(s)
	return true
}
