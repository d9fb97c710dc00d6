package fsm

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"io"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/dedup"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/snapshot"
)

// DigestForm must be raised whenever a program writes the same state as different bytes.
// Digests of different forms cannot be compared, so they are not while the members run
// different programs.
const DigestForm = 2

// Snapshot is the state at one position. Any goroutine may write it out while the Machine
// goes on, any number of times, until it is released. Writing takes the readers' lock for some
// ten microseconds at a time, and never while it calls the io.Writer.
type Snapshot struct {
	m     *Machine
	state snapshot.Frozen
}

// Snapshot returns the current state. Later entries do not change it. The time this takes
// does not depend on the number of keys.
func (m *Machine) Snapshot() *Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.snapshotLocked()
}

func (m *Machine) snapshotLocked() *Snapshot {
	s := m.look()
	return &Snapshot{m, snapshot.Frozen{
		Meta:      snapshot.Meta{Index: s.at.Index, Term: s.at.Term, Now: s.now},
		System:    s.system,
		Keys:      m.keys.SnapshotWith(m.mu.RLocker()),
		Pieces:    m.shelf.Parts(),
		Scripts:   m.scripts.freeze(),
		Libraries: m.scripts.known.Libraries.Codes(),
		Once:      m.once.Freeze(),
	}}
}

// Once says that the snapshot will be written out only once more, as itself or as an RDB file that
// was already made. Then the Machine need not keep the old values of keys that have been written.
// Nobody may be reading the snapshot during the call. Writing it a second time panics.
func (s *Snapshot) Once() { s.state.Keys.Once() }

// Release says that the snapshot is no longer needed. Writing it out after that panics.
// Until the release, the Machine must copy what the snapshot shows before it changes it.
// Without a release it does so for ever.
func (s *Snapshot) Release() {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	s.state.Keys.Release()
	s.state.Once.Release()
}

// Position returns the position that the snapshot was taken at.
func (s *Snapshot) Position() Position {
	return Position{Index: s.state.Index, Term: s.state.Term}
}

// WriteTo writes the snapshot's binary form: the same bytes on every replica.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) { return snapshot.Write(w, &s.state) }

// Digest is the SHA-256 of the binary form, and so of everything that must be the same on
// all replicas.
func (s *Snapshot) Digest() [32]byte {
	h := sha256.New()
	if _, err := s.WriteTo(h); err != nil {
		panic("fsm: digest: " + err.Error()) // writing to a hash cannot fail, so the state itself is broken
	}
	return [32]byte(h.Sum(nil))
}

// Digest returns the digest of the current state. It is the same on all replicas at the
// same position.
func (m *Machine) Digest() [32]byte {
	s := m.Snapshot()
	defer s.Release()
	s.Once()
	return s.Digest()
}

// Restore replaces the state, with its position and clock, by the one in r. Until all of
// it has been read and checked, the Machine goes on with the old state. The error has one
// line.
func (m *Machine) Restore(r io.Reader) error {
	loaded, err := snapshot.Read(r)
	if err != nil {
		return err
	}
	known, err := thawCode(loaded)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replace(loaded.Space, loaded.System)
	m.shelf = chunk.Load(loaded.Pieces)
	m.scripts.known, m.once = known, cmp.Or(loaded.Once, new(dedup.Memory))
	m.changes.gap(loaded.Index)
	m.publish(Position{Index: loaded.Index, Term: loaded.Term}, loaded.Now, loaded.System)
	return nil
}

// thawCode returns the scripts and the libraries of a snapshot.
func thawCode(loaded *snapshot.Loaded) (*script.Known, error) {
	known, err := thaw(loaded.Scripts)
	if err == nil {
		known.Libraries, err = thawLibraries(loaded.Libraries)
	}
	return known, err
}

// Newer says whether an error, from Restore or from decoding an entry, means that a newer
// program wrote the data.
func Newer(err error) bool {
	return errors.Is(err, snapshot.ErrVersion) || errors.Is(err, entry.ErrVersion)
}

// Become replaces the state, with its position and clock, by that of another Machine, in
// one step. The other Machine must not be changed any more, and its snapshots must have been
// released.
func (m *Machine) Become(other *Machine) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.becomeLocked(other)
}

// BecomeAt does the same, but only if this Machine is at this position, and says whether
// it was.
func (m *Machine) BecomeAt(other *Machine, at Position) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.look().at != at {
		return false
	}
	m.becomeLocked(other)
	return true
}

// becomeLocked is Become for callers that hold mu.
func (m *Machine) becomeLocked(other *Machine) {
	s := other.look()
	m.replace(other.keys, s.system)
	m.shelf, m.scripts.known, m.once = other.shelf, other.scripts.known, other.once
	m.changes.gap(s.at.Index)
	m.publish(s.at, s.now, s.system)
}
