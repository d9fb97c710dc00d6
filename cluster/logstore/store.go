// Package logstore stores Raft's persistent state: the log (segment files or raft-boltdb), the term
// and vote (raft-boltdb), and snapshots. It implements hashicorp/raft's LogStore, StableStore and
// SnapshotStore.
//
// Every entry, value and snapshot block is checksummed, and the log and vote files record their
// cluster, so corrupt or misplaced files are detected. Segments and snapshots can be encrypted. The
// package does not interpret entries, choose paths, or decide how a node reacts to an error.
// DESIGN.md describes the formats and crash guarantees.
package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// Store is a raft.LogStore with integrity checks. Every implementation guarantees that:
//
//   - StoreLogs and DeleteRange are durable on return. The caller must not modify entries
//     after passing them in.
//   - GetLog returns the stored entry, raft.ErrLogNotFound or an *EntryError.
//   - After a failed write, all writes return ErrWriteFailed; the process must restart and
//     recover from disk. ErrNoSpace is the exception: nothing was written, and a later write
//     may succeed.
type Store interface {
	raft.LogStore
	// Verify checks that no entry is corrupt and that none is missing after the newest snapshot.
	// The argument is that snapshot's index. Call Verify before raft.NewRaft, which panics on a bad
	// entry.
	Verify(after uint64) error
	// Each is like Verify but also calls fn for each entry in order, stopping at the first error.
	// The log must not be modified until Each returns.
	Each(after uint64, fn func(*raft.Log) error) error
	// CheckFiles returns an error if the log's open files were removed or replaced. See
	// CheckSameFile.
	CheckFiles() error
	// Bytes returns the log's size on disk.
	Bytes() (int64, error)
	// Unused returns how much of that size is ready for new entries. It does not access the disk.
	Unused() int64
	// FinishDeletes removes the files of deleted entries now, instead of gradually.
	FinishDeletes()
	Close() error
}

// EarlyStore is a Store that can notify the caller as soon as an append is sure to have disk space,
// before the append is durable.
type EarlyStore interface {
	// StoresEarly reports whether StoreLogsEarly may be called.
	StoresEarly() bool
	// StoreLogsEarly is like StoreLogs but calls started as soon as the append can no longer fail
	// with ErrNoSpace. If it fails before that point, started is not called. The entries are not
	// readable until StoreLogsEarly returns.
	StoreLogsEarly(logs []*raft.Log, started func()) error
}

// Kind is an on-disk log format.
type Kind string

const (
	// Bolt is a single raft-boltdb file. See BoltLog.
	Bolt Kind = "bolt"
	// Segmented is a directory of append-only files. See Segments.
	Segmented Kind = "segments"
)

// DefaultKind is the format for new data directories.
const DefaultKind = Segmented

// Kinds lists the supported formats.
var Kinds = []Kind{Bolt, Segmented}

// Name returns the log's file or directory name.
func (k Kind) Name() string {
	if k == Segmented {
		return "log"
	}
	return "log.db"
}

// Path returns the log's path within dir.
func (k Kind) Path(dir string) string { return filepath.Join(dir, k.Name()) }

// CheckKind returns an error if k is not a supported format.
func CheckKind(k Kind) error {
	if slices.Contains(Kinds, k) {
		return nil
	}
	return fmt.Errorf("unknown log store %q: choose one of %q", string(k), Kinds)
}

// Find returns the kinds of log that exist in dir.
func Find(dir string) (found []Kind, err error) {
	for _, k := range Kinds {
		exists, statErr := Exists(k.Path(dir))
		err = errors.Join(err, statErr)
		if exists {
			found = append(found, k)
		}
	}
	return found, err
}

// Create atomically creates an empty log in dir for the given cluster and opens it. It replaces an
// existing empty log and returns ErrHasState for a log with entries.
func (k Kind) Create(dir, uuid string, opts ...Option) (Store, error) {
	if k == Segmented {
		return asStore(CreateSegments(k.Path(dir), uuid, opts...))
	}
	if newSegmentOptions(opts...).keys != nil {
		return nil, fmt.Errorf("%s: the bolt log cannot be encrypted; use --log-store segments", k.Path(dir))
	}
	return asStore(CreateLog(k.Path(dir), uuid))
}

// Open opens an existing log. Errors wrap ErrMissing, ErrInUse, ErrForeign, ErrNoKey or ErrDamaged.
func (k Kind) Open(dir, uuid string, opts ...Option) (Store, error) {
	if k == Segmented {
		return asStore(OpenSegments(k.Path(dir), uuid, opts...))
	}
	return asStore(OpenLog(k.Path(dir), uuid))
}

// Read is like Open but read-only. It locks out writers until the log is closed.
func (k Kind) Read(dir, uuid string, opts ...Option) (Store, error) {
	if k == Segmented {
		return asStore(ReadSegments(k.Path(dir), uuid, opts...))
	}
	return asStore(ReadLog(k.Path(dir), uuid))
}

// Remove durably deletes the log in dir.
func (k Kind) Remove(dir string) error {
	if err := os.RemoveAll(k.Path(dir)); err != nil {
		return err
	}
	return atomicfile.SyncDir(dir)
}

// asStore avoids wrapping a nil pointer in a non-nil Store.
func asStore[S Store](s S, err error) (Store, error) {
	if err != nil {
		return nil, err
	}
	return s, nil
}
