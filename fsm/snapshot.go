package fsm

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/dedup"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/snapshot"
)

// DigestForm is the version of the serialization that Digest hashes. Increment it whenever the same
// state would serialize to different bytes. Members compare digests only if their versions match.
const DigestForm = 2

// Snapshot is the state at one log position. Until it is released, any goroutine may write it, any
// number of times, concurrently with Apply. Writing holds the read lock for tens of microseconds at
// a time, and never while calling the io.Writer.
type Snapshot struct {
	m     *Machine
	state snapshot.Frozen
}

// Snapshot returns an immutable snapshot of the current state, in time independent of the number of
// keys.
func (m *Machine) Snapshot() *Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.snapshotLocked()
}

func (m *Machine) snapshotLocked() *Snapshot {
	s := m.status.load()
	return &Snapshot{m, snapshot.Frozen{
		Meta:      snapshot.Meta{Index: s.at.Index, Term: s.at.Term, Now: s.now},
		System:    s.system,
		Keys:      m.keys.SnapshotWith(m.mu.RLocker()),
		Pending:   m.chunks.Parts(),
		Scripts:   m.scripts.freeze(),
		Libraries: m.scripts.cache.Libraries.Codes(),
		APIs:      m.scripts.cache.Libraries.APIs(),
		Dedup:     m.dedup.Freeze(),
	}}
}

// SinglePass declares that the snapshot, or an RDB already created from it, will be written only
// once more. The Machine can then discard old values as soon as they are written. It must not be
// called concurrently with a write. A second write panics.
func (s *Snapshot) SinglePass() { s.state.Keys.SinglePass() }

// Release frees the snapshot; writing it afterwards panics. Until then, the Machine copies shared
// data before modifying it.
func (s *Snapshot) Release() {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	s.state.Keys.Release()
	s.state.Dedup.Release()
}

// Position returns the log position of the snapshot.
func (s *Snapshot) Position() Position {
	return Position{Index: s.state.Index, Term: s.state.Term}
}

// WriteTo serializes the snapshot. Every replica writes the same bytes.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) { return snapshot.Write(w, &s.state) }

// Digest returns the SHA-256 of the serialized snapshot, which covers all replicated state.
func (s *Snapshot) Digest() [32]byte {
	h := sha256.New()
	if _, err := s.WriteTo(h); err != nil {
		panic("fsm: digest: " + err.Error()) // hashing cannot fail, so the state is corrupt
	}
	return [32]byte(h.Sum(nil))
}

// Digest returns the digest of the current state. It is the same on all replicas at the
// same position.
func (m *Machine) Digest() [32]byte {
	s := m.Snapshot()
	defer s.Release()
	s.SinglePass()
	return s.Digest()
}

// Restore replaces the state, including position and clock, with the snapshot in r. The old state
// stays in use until the whole snapshot has been read and verified.
func (m *Machine) Restore(r io.Reader) error {
	loaded, err := snapshot.Read(r)
	if err != nil {
		return err
	}
	cache, err := loadScripts(loaded)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replace(loaded.Space, loaded.System)
	m.chunks = chunk.Load(loaded.Pending)
	m.scripts.cache, m.dedup = cache, cmp.Or(loaded.Dedup, new(dedup.Store))
	m.changes.reset(loaded.Index)
	m.publish(Position{Index: loaded.Index, Term: loaded.Term}, loaded.Now, loaded.System)
	return nil
}

// loadScripts rebuilds the script cache and the function libraries of a snapshot.
func loadScripts(loaded *snapshot.Loaded) (*script.Cache, error) {
	cache := new(script.Cache)
	cache.SetLastTime(loaded.Scripts.LastTime)
	for _, s := range loaded.Scripts.List {
		if !cache.Restore(s.Text, s.Loaded, s.Used) {
			return nil, fmt.Errorf("%w: duplicate or invalid script", snapshot.ErrCorrupt)
		}
	}
	for i, code := range loaded.Libraries {
		api := script.Redis72
		if loaded.APIs != nil {
			api = script.API(loaded.APIs[i])
		}
		if api > script.APIOf(loaded.System.Effective()) {
			return nil, fmt.Errorf("%w: function library has unsupported API version %d", snapshot.ErrCorrupt, api)
		}
		if _, err := cache.Libraries.Load(code, api, false); err != nil {
			return nil, fmt.Errorf("%w: function library: %v", snapshot.ErrCorrupt, err)
		}
	}
	return cache, nil
}

// IsNewerVersion reports whether an error from Restore or entry.Decode means that a newer binary
// wrote the data.
func IsNewerVersion(err error) bool {
	return errors.Is(err, snapshot.ErrVersion) || errors.Is(err, entry.ErrVersion)
}

// Replace atomically adopts the state of other, including position and clock. other must have no
// unreleased snapshots and must not be modified afterwards.
func (m *Machine) Replace(other *Machine) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replaceLocked(other)
}

// ReplaceAt calls Replace if m is at the given position, and reports whether it did.
func (m *Machine) ReplaceAt(other *Machine, at Position) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.status.load().at != at {
		return false
	}
	m.replaceLocked(other)
	return true
}

func (m *Machine) replaceLocked(other *Machine) {
	s := other.status.load()
	m.replace(other.keys, s.system)
	m.chunks, m.scripts.cache, m.dedup = other.chunks, other.scripts.cache, other.dedup
	m.changes.reset(s.at.Index)
	m.publish(s.at, s.now, s.system)
}

// freeze returns the cached scripts in snapshot form.
func (s *scripting) freeze() snapshot.Scripts {
	frozen := snapshot.Scripts{LastTime: s.cache.LastTime(), List: make([]snapshot.Script, 0, s.cache.Len())}
	s.cache.Each(func(sc *script.Script) {
		frozen.List = append(frozen.List, snapshot.Script{Text: sc.Text, Loaded: sc.Loaded, Used: sc.Used})
	})
	return frozen
}
