package fsm

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/dedup"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/keyspace"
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

	revocations uint64 // m.revocations when the snapshot was taken
	released    bool   // guarded by m.mu
	failure     error  // set by revoke; guarded by m.status.mu
}

// ErrRevoked is returned when writing a snapshot after RevokeSnapshots.
var ErrRevoked = errors.New("this node is replacing its state with the leader's")

// Snapshot returns an immutable snapshot of the current state, in time independent of the number of
// keys.
func (m *Machine) Snapshot() *Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.snapshotLocked()
}

func (m *Machine) snapshotLocked() *Snapshot {
	s := m.status.load()
	m.status.addSnapshots(1)
	snap := &Snapshot{m: m, revocations: m.revocations, state: snapshot.Frozen{
		Meta:      snapshot.Meta{Index: s.at.Index, Term: s.at.Term, Now: s.now},
		System:    s.system,
		Keys:      m.keys.SnapshotWith(m.mu.RLocker()),
		Arriving:  m.receiver.Unfinished(),
		Pending:   m.chunks.Parts(),
		Scripts:   m.scripts.freeze(),
		Libraries: m.scripts.cache.Libraries.Codes(),
		APIs:      m.scripts.cache.Libraries.APIs(),
		Dedup:     m.dedup.Freeze(),
	}}
	if m.heap != nil {
		m.abandonable = append(m.abandonable, snap)
	}
	return snap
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
	if !s.released {
		s.released = true
		s.m.status.addSnapshots(-1)
		s.m.abandonable = slices.DeleteFunc(s.m.abandonable, func(other *Snapshot) bool { return other == s })
	}
}

// Position returns the log position of the snapshot.
func (s *Snapshot) Position() Position {
	return Position{Index: s.state.Index, Term: s.state.Term}
}

// WriteTo serializes the snapshot. Every replica writes the same bytes.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	return snapshot.Write(revocableWriter{s, w}, &s.state)
}

// revocableWriter fails once the snapshot is revoked.
type revocableWriter struct {
	s *Snapshot
	w io.Writer
}

func (r revocableWriter) Write(b []byte) (int, error) {
	if err := r.s.err(); err != nil {
		return 0, err
	}
	r.s.m.PaceAllocations()
	return r.w.Write(b)
}

// err returns why s can no longer be written, or nil. It does not wait for Apply, so that a writer lets go of
// the value that it is at.
func (s *Snapshot) err() error {
	s.m.status.mu.Lock()
	defer s.m.status.mu.Unlock()
	if s.m.revocations != s.revocations {
		return ErrRevoked
	}
	return s.failure
}

func (s *Snapshot) revoke(reason error) {
	s.m.status.mu.Lock()
	defer s.m.status.mu.Unlock()
	s.failure = reason
}

// RevokeSnapshots makes every open snapshot of m fail with ErrRevoked when it is written, so that
// its owner releases it. It returns the number of snapshots that are still open.
func (m *Machine) RevokeSnapshots() (open int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status.mu.Lock()
	m.revocations++
	m.status.mu.Unlock()
	return m.OpenSnapshots()
}

// OpenSnapshots returns the number of m's snapshots that are not yet released, without waiting for Apply.
func (m *Machine) OpenSnapshots() int { return m.status.addSnapshots(0) }

// Digest returns the SHA-256 of the serialized snapshot, which covers all replicated state.
func (s *Snapshot) Digest() [32]byte {
	h := sha256.New()
	if _, err := snapshot.Write(h, &s.state); err != nil {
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
	m.chunks, m.receiver = chunk.Load(loaded.Pending), loaded.Receiver
	m.scripts.cache, m.dedup = cache, cmp.Or(loaded.Dedup, new(dedup.Store))
	m.changes.reset(loaded.Index)
	m.publish(Position{Index: loaded.Index, Term: loaded.Term}, loaded.Now, loaded.System)
	return nil
}

// ValidateSnapshot runs Restore's checks on the snapshot in r without building the state, and
// returns the snapshot's position.
func ValidateSnapshot(r io.Reader) (Position, error) {
	loaded, err := snapshot.Validate(r)
	if err != nil {
		return Position{}, err
	}
	_, err = loadScripts(loaded)
	return Position{Index: loaded.Index, Term: loaded.Term}, err
}

// Reload is like Replace, but drops m's data before it calls load for the new state, so that only
// one state is in memory. An open snapshot keeps the old data alive; see RevokeSnapshots.
//
// Meanwhile m acts as it does during a long Apply: methods that need the data wait, and the others
// report the old position, users and settings. If load fails, m stays locked forever, because it
// has no state to serve, and the process must exit.
func (m *Machine) Reload(load func() (*Machine, error)) error {
	m.mu.lockDrained()
	empty := keyspace.New([16]byte{})
	empty.SetCounter(m.keys.Counter()) // so that replace notifies the listeners
	m.keys, m.chunks, m.dedup, m.receiver = empty, chunk.Buffer{}, new(dedup.Store), nil
	fresh, err := load()
	if err != nil {
		return err
	}
	m.replaceLocked(fresh)
	m.mu.Unlock()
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
	m.receiver = other.receiver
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

// ErrUnloadable means that Restore would reject a snapshot that was just written. It indicates a
// bug, because every state that Apply can reach must be loadable.
var ErrUnloadable = errors.New("this state would not load from its snapshot")

// WriteValidated writes the snapshot for storage: compressed, if the cluster version allows it, so
// replicas may write different bytes. n is the size before compression.
//
// It runs Restore's checks on the bytes as they are written, without building a second state. If a
// check fails, the error wraps ErrUnloadable. After any error, the caller must discard the output.
func (s *Snapshot) WriteValidated(w io.Writer) (n int64, err error) {
	compressed := s.state
	compressed.Compress = true
	// The writer is a coroutine of the loader, so validation needs no extra CPU core and is
	// throttled by w.
	next, stop := iter.Pull(func(yield func([]byte) bool) { n, err = snapshot.Write(revocableWriter{s, tee{w, yield}}, &compressed) })
	defer stop()
	loaded, invalid := snapshot.ValidateSerially(&pullReader{next: next})
	if invalid == nil {
		_, invalid = loadScripts(loaded)
	}
	stop()
	if invalid != nil && (err == nil || errors.Is(err, errValidationStopped)) {
		return n, fmt.Errorf("%w: %w", ErrUnloadable, invalid)
	}
	return n, err
}

var errValidationStopped = errors.New("snapshot validation stopped early")

// tee writes to w, and then yields the same bytes.
type tee struct {
	w     io.Writer
	yield func([]byte) bool
}

func (t tee) Write(b []byte) (int, error) {
	n, err := t.w.Write(b)
	if err == nil && !t.yield(b) {
		err = errValidationStopped
	}
	return n, err
}

// pullReader reads the slices that next returns.
type pullReader struct {
	next func() ([]byte, bool)
	rest []byte
}

func (r *pullReader) Read(b []byte) (int, error) {
	if len(r.rest) == 0 {
		var ok bool
		if r.rest, ok = r.next(); !ok {
			return 0, io.EOF
		}
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
