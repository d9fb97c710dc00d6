package logstore

import (
	"errors"
	"fmt"
)

// Sentinel errors. Every error about a file is a single line that starts with the path and wraps
// one of these.
var (
	// ErrMissing means that a required file does not exist.
	ErrMissing = errors.New("missing")
	// ErrInUse means that another process holds the file's lock.
	ErrInUse = errors.New("in use by another process")
	// ErrForeign means that the file is intact but is of the wrong kind or belongs to another
	// cluster.
	ErrForeign = errors.New("foreign")
	// ErrDamaged means that the file is corrupt.
	ErrDamaged = errors.New("damaged")
	// ErrNoKey means that the file is intact, but encrypted with a key that was not given.
	ErrNoKey = errors.New("encryption key not given")
	// ErrHasState means that the file to be created already exists and is not empty.
	ErrHasState = errors.New("already contains data")
	// ErrWriteFailed means that an earlier write or fsync failed, leaving the file in an unknown
	// state. All writes fail until the process restarts.
	ErrWriteFailed = errors.New("an earlier write failed")
	// ErrNoSpace means that the disk is full and nothing was written. A later write may succeed.
	ErrNoSpace = errors.New("no space left on the disk")
	// ErrNoStagedTerm means that LastVoteCand was set without a preceding LastVoteTerm.
	ErrNoStagedTerm = errors.New("vote candidate set before its term")
)

// FileError describes a problem with a file.
type FileError struct {
	Path   string
	Kind   error  // one of the sentinel errors
	Detail string // the cause and the remedy
}

// Error returns the path followed by the detail.
func (e *FileError) Error() string { return e.Path + ": " + e.Detail }

// Unwrap returns e.Kind.
func (e *FileError) Unwrap() error { return e.Kind }

// EntryError describes a corrupt or missing log entry. It wraps ErrDamaged.
type EntryError struct {
	Path   string
	Index  uint64
	Reason string
}

// Error returns a single line that includes the remedy.
func (e *EntryError) Error() string {
	return fmt.Sprintf("%s: log entry %d is damaged (%s); restore this node from its peers: remove it from the cluster, and join it again with an empty data directory and a new node id", e.Path, e.Index, e.Reason)
}

// Unwrap returns ErrDamaged.
func (e *EntryError) Unwrap() error { return ErrDamaged }

func missing(path string) error {
	return &FileError{path, ErrMissing, "is missing, but this node was already initialized; was it removed, or is this the wrong data directory?"}
}

func inUse(path string) error {
	return &FileError{path, ErrInUse, "in use by another process; stop that process, or choose another data directory"}
}

func foreign(path, detail string) error {
	return &FileError{path, ErrForeign, detail}
}

// misplaced returns the error for a RaftKV file that belongs elsewhere. A bit flip in a field
// without a checksum looks the same, so the message also gives the remedy for corruption.
func misplaced(path, detail string) error {
	return foreign(path, detail+"; put the correct file back, or restore this node from its peers")
}

func errHasState(path string) error {
	return &FileError{path, ErrHasState, "already contains data; refusing to replace it"}
}

func errGapAfterSnapshot(path string, snapshot uint64) error {
	return damaged(path, fmt.Sprintf("log is missing entry %d, which must follow the newest snapshot at entry %d", snapshot+1, snapshot))
}

func unknownFormat(path string, got, want any) error {
	return foreign(path, fmt.Sprintf("has format %v, but this version supports only format %v; use the version that wrote it", got, want))
}

func wrongCluster(path, found, want string) error {
	return misplaced(path, fmt.Sprintf("belongs to cluster %.50q, not to %q", found, want))
}

func damaged(path string, reason any) error {
	return &FileError{path, ErrDamaged, fmt.Sprintf("is damaged (%v); restore this node from its peers", reason)}
}

// errorDetail returns err's text without the path of a FileError.
func errorDetail(err error) string {
	if fileErr, ok := errors.AsType[*FileError](err); ok {
		return fileErr.Detail
	}
	return err.Error()
}
