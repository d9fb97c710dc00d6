package luahost

import (
	"slices"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm/script"
)

// Limits of Unlogged, which drops all its sources when it reaches either limit.
const (
	maxUnlogged      = 500
	maxUnloggedBytes = 2 * script.MaxSource
)

// Unlogged implements script.Unlogged for all the reads of a node. It is safe for concurrent use.
type Unlogged struct {
	mu      sync.Mutex
	sources []source // guarded by mu; sorted by name
	bytes   int      // guarded by mu; total length of the sources
	flushes uint64   // guarded by mu; Registry.Flushes when the sources were added
}

type source struct {
	name string
	text []byte
}

// Add implements script.Unlogged.
func (u *Unlogged) Add(k script.Registry, s *script.Script) {
	u.mu.Lock()
	defer u.mu.Unlock()
	at, found := u.search(s.Name)
	current := u.flushes == k.Flushes()
	if found && current {
		return
	}
	if !current || len(u.sources) >= maxUnlogged || u.bytes+len(s.Text) > maxUnloggedBytes {
		u.sources, u.bytes, u.flushes, at = nil, 0, k.Flushes(), 0
	}
	u.sources = slices.Insert(u.sources, at, source{s.Name, s.Text})
	u.bytes += len(s.Text)
}

// Find implements script.Unlogged.
func (u *Unlogged) Find(k script.Registry, name []byte) (text []byte, ok bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	at, found := u.search(strings.ToLower(string(name)))
	if !found || u.flushes != k.Flushes() {
		return nil, false
	}
	return u.sources[at].text, true
}

// search returns the position of a name in sources. The caller holds mu.
func (u *Unlogged) search(name string) (at int, found bool) {
	return slices.BinarySearchFunc(u.sources, name, func(s source, name string) int { return strings.Compare(s.name, name) })
}
