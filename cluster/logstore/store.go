package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
)

// Store is Raft's log, with what a node needs besides raft.LogStore. Both kinds keep the
// same promises:
//
//   - StoreLogs and DeleteRange return once their changes are on disk. The caller must not
//     change entries after it has passed them.
//   - GetLog returns what was stored, raft.ErrLogNotFound, or an *EntryError.
//   - After a failed write, all later writes return ErrWriteFailed. The process must end,
//     and read from disk what was written. The exception is ErrNoSpace: then nothing was
//     written, and a later write may succeed.
type Store interface {
	raft.LogStore
	// Verify checks that all entries that raft will need are there and undamaged. after is
	// the index of the newest snapshot. Call it before raft.NewRaft, which panics if an
	// entry is bad.
	Verify(after uint64) error
	// Each does what Verify does and calls fn with each entry, in order, until fn
	// returns an error. fn must not write to the log.
	Each(after uint64, fn func(*raft.Log) error) error
	// Present returns an error if the log's files were removed or replaced while they are
	// open; see LeadsTo.
	Present() error
	// Bytes returns the log's size on disk.
	Bytes() (int64, error)
	Close() error
}

// Early is a Store that may know before an append is durable that there is room for it.
type Early interface {
	// StoresEarly reports whether it does.
	StoresEarly() bool
	// StoreLogsEarly is StoreLogs, and calls begun once no ErrNoSpace can come any more. It does not
	// call it if it fails before. Until it returns, the entries cannot be read.
	StoreLogsEarly(logs []*raft.Log, begun func()) error
}

// Kind is a format of the log on disk.
type Kind string

const (
	// Bolt is one bbolt file: see Log.
	Bolt Kind = "bolt"
	// Segmented is a directory of files that are written front to back: see Segments.
	Segmented Kind = "segments"
)

// DefaultKind is the kind for a new data directory, if nobody chose one.
const DefaultKind = Segmented

// Kinds lists all kinds.
var Kinds = []Kind{Bolt, Segmented}

// Name is the name of such a log in the directory of Raft's stores.
func (k Kind) Name() string {
	if k == Segmented {
		return "log"
	}
	return "log.db"
}

// Path is the path of such a log, for a directory of Raft's stores.
func (k Kind) Path(dir string) string { return filepath.Join(dir, k.Name()) }

// CheckKind returns an error if there is no such kind.
func CheckKind(k Kind) error {
	if slices.Contains(Kinds, k) {
		return nil
	}
	return fmt.Errorf("there is no log store %q: choose one of %q", string(k), Kinds)
}

// Find returns the kinds of log that are in a directory of Raft's stores.
func Find(dir string) (found []Kind, err error) {
	for _, k := range Kinds {
		there, statErr := Exists(k.Path(dir))
		err = errors.Join(err, statErr)
		if there {
			found = append(found, k)
		}
	}
	return found, err
}

// Create makes a new, empty log in dir for the cluster with this UUID, and opens it. After
// a crash there is either no log or a complete one. An existing log without entries is
// replaced. For one with entries, Create returns ErrHasState.
func (k Kind) Create(dir, uuid string, opts ...Option) (Store, error) {
	if k == Segmented {
		return opened(CreateSegments(k.Path(dir), uuid, opts...))
	}
	return opened(CreateLog(k.Path(dir), uuid))
}

// Open opens the log that Create made. Errors wrap ErrMissing, ErrInUse,
// ErrForeign or ErrDamaged.
func (k Kind) Open(dir, uuid string, opts ...Option) (Store, error) {
	if k == Segmented {
		return opened(OpenSegments(k.Path(dir), uuid, opts...))
	}
	return opened(OpenLog(k.Path(dir), uuid))
}

// Read opens the log for reading only. It changes nothing, and nobody can open the log for
// writing meanwhile.
func (k Kind) Read(dir, uuid string) (Store, error) {
	if k == Segmented {
		return opened(ReadSegments(k.Path(dir), uuid))
	}
	return opened(ReadLog(k.Path(dir), uuid))
}

// Remove removes a log of this kind for good.
func (k Kind) Remove(dir string) error {
	if err := os.RemoveAll(k.Path(dir)); err != nil {
		return err
	}
	return syncDir(dir)
}

// opened prevents that a nil pointer becomes a Store that is not nil.
func opened[S Store](s S, err error) (Store, error) {
	if err != nil {
		return nil, err
	}
	return s, nil
}
