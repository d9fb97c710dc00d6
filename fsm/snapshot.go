package fsm

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/base/memo"
	"github.com/raftkv/raftkv/fsm/internal/machine/luahost"
	"github.com/raftkv/raftkv/fsm/internal/machine/pressure"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/snapshot"
	"github.com/raftkv/raftkv/fsm/types"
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
	lease *pressure.Lease
	// libraries are those of state, already compiled.
	libraries script.Libraries
}

// Errors that end the writing of a snapshot.
var (
	// ErrRevoked follows RevokeSnapshots.
	ErrRevoked = pressure.ErrRevoked
	// ErrAbandoned means that the Machine gave up the snapshot to free memory.
	ErrAbandoned = keyspace.ErrAbandoned
)

// Snapshot returns an immutable snapshot of the current state, in time independent of the number of
// keys.
func (m *Machine) Snapshot() *Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.snapshotLocked()
}

func (m *Machine) snapshotLocked() *Snapshot {
	s := m.status.load()
	snap := &Snapshot{m: m, libraries: m.scripts.Cache.Libraries, state: snapshot.Frozen{
		Meta:       snapshot.Meta{Index: s.at.Index, Term: s.at.Term, Now: s.now},
		System:     s.system,
		Keys:       m.keys.SnapshotWith(m.mu.RLocker()),
		Arriving:   m.group.Receiver.Unfinished(),
		Pending:    m.chunks.Parts(),
		Scripts:    luahost.Freeze(m.scripts.Cache),
		Libraries:  m.scripts.Cache.Libraries.Codes(),
		APIs:       m.scripts.Cache.Libraries.APIs(),
		ReplyCache: m.replies.Freeze(),
	}}
	snap.lease = m.pressure.Lease(snap.state.Keys)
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
	s.state.ReplyCache.Release()
	s.lease.Release()
}

// Position returns the log position of the snapshot.
func (s *Snapshot) Position() Position {
	return Position{Index: s.state.Index, Term: s.state.Term}
}

// WriteTo serializes the snapshot. Every replica writes the same bytes.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	return snapshot.Write(s.lease.Writer(w), &s.state)
}

// RDB prepares an RDB file of the snapshot; see rdbfile.New.
func (s *Snapshot) RDB(o rdbfile.Options) (*rdbfile.File, error) {
	return rdbfile.New(&s.state, s.lease, o)
}

// Extras returns the state that an RDB file cannot hold; see rdbfile.ExtrasOf.
func (s *Snapshot) Extras(withUsers bool) rdbfile.Extras {
	return rdbfile.ExtrasOf(&s.state, withUsers)
}

// RevokeSnapshots makes every open snapshot fail with ErrRevoked when it is written, so that
// its owner releases it. It returns the number of snapshots that are still open.
func (m *Machine) RevokeSnapshots() (open int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pressure.Revoke()
	return m.OpenSnapshots()
}

// OpenSnapshots returns the number of snapshots that are not yet released, without waiting for Apply.
func (m *Machine) OpenSnapshots() int { return m.pressure.Leases() }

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
	return m.adopt(snapshot.ReadInto(r, m.types.Storage(), m.loadTarget()))
}

// adopt replaces the state with the result of reading a snapshot.
func (m *Machine) adopt(loaded *snapshot.Loaded, err error) error {
	if err != nil {
		return err
	}
	cache, err := luahost.Load(loaded, script.Libraries{})
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replace(loaded.Space, loaded.System)
	m.chunks, m.group.Receiver = chunk.Load(loaded.Pending), loaded.Receiver
	m.scripts.Cache, m.replies = cache, cmp.Or(loaded.ReplyCache, new(replycache.Store))
	m.changes.Reset(loaded.Index)
	m.publish(Position{Index: loaded.Index, Term: loaded.Term}, loaded.Now, loaded.System)
	return nil
}

// ValidateSnapshot runs Restore's checks on the snapshot in r without building the state, and
// returns the snapshot's position.
func ValidateSnapshot(r io.Reader) (Position, error) {
	loaded, err := snapshot.Validate(r, types.Table().Storage())
	if err != nil {
		return Position{}, err
	}
	_, err = luahost.Load(loaded, script.Libraries{})
	return Position{Index: loaded.Index, Term: loaded.Term}, err
}

// Reload is like Replace, but drops m's data before it calls load for the new state, so that only
// one state is in memory and in cold files. An open snapshot keeps the old data and its files alive; see
// RevokeSnapshots.
//
// Meanwhile m acts as it does during a long Apply: methods that need the data wait, and the others
// report the old position, users and settings. If load fails, m stays locked forever, because it
// has no state to serve, and the process must exit.
func (m *Machine) Reload(load func() (*Machine, error)) error {
	if m.spiller != nil {
		defer m.spiller.Pause()()
	}
	m.mu.LockDrained()
	// Closing is safe during a read that has no view: such a read only fills the cache, and ignores errors.
	if tier := m.keys.Tier(); tier != nil && m.OpenSnapshots() == 0 {
		tier.Close()
	}
	m.keys.Unload()
	empty := keyspace.New(m.types.Storage(), [16]byte{})
	empty.SetCounter(m.keys.Counter()) // so that replace notifies the listeners
	m.keys, m.chunks, m.replies = empty, chunk.Buffer{}, new(replycache.Store)
	m.group.Attach(empty, nil)
	if m.cache = new(memo.Cache); m.observers.OnUnload != nil {
		m.observers.OnUnload()
	}
	fresh, err := load()
	if err != nil {
		return err
	}
	m.replaceLocked(fresh)
	m.mu.Unlock()
	return nil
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
	m.chunks, m.scripts.Cache, m.replies = other.chunks, other.scripts.Cache, other.replies
	m.group.Receiver = other.group.Receiver
	m.changes.Reset(s.at.Index)
	m.publish(s.at, s.now, s.system)
}

// ErrUnloadable means that Restore would reject a snapshot that was just written. It indicates a
// bug, because every state that Apply can reach must be loadable.
var ErrUnloadable = errors.New("this state would not load from its snapshot")

// WriteValidated writes the snapshot for storage: compressed, if the cluster version allows it, so
// replicas may write different bytes. n is the size before compression.
//
// It runs Restore's checks on the bytes as they are written, without building a second state. If a
// check fails, the error wraps ErrUnloadable. After any error, the caller must discard the output. The
// checks cost 0.1 to 0.2 µs per key or member (BenchmarkValidate).
func (s *Snapshot) WriteValidated(w io.Writer) (n int64, err error) { return s.writeValidated(w, nil) }

func (s *Snapshot) writeValidated(w io.Writer, kept ColdCheckpoint) (n int64, err error) {
	compressed := s.state
	compressed.Compress, compressed.Kept = true, kept
	// The writer is a coroutine of the loader, so validation needs no extra CPU core and is
	// throttled by w.
	next, stop := iter.Pull(func(yield func([]byte) bool) { n, err = snapshot.Write(s.lease.Writer(tee{w, yield}), &compressed) })
	defer stop()
	loaded, invalid := snapshot.ValidateSerially(&pullReader{next: next}, s.m.types.Storage())
	if invalid == nil {
		_, invalid = luahost.Load(loaded, s.libraries)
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
