package logstore

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

const (
	fileMode      = 0o600
	lockTimeout   = time.Second
	tmpSuffix     = atomicfile.TempSuffix
	formatVersion = "1"
)

// sentinelKey is the key of a value that identifies the file: "kind/format/cluster UUID". Without
// it, an empty or misplaced file could be mistaken for the file of a new node.
var sentinelKey = []byte("raftkv.file")

// errNotFound has the exact text that hashicorp/raft expects from a stable store.
var errNotFound = raftboltdb.ErrKeyNotFound

// boltFile wraps a raft-boltdb store. It validates the file on open, turns bbolt's panics into
// errors, and makes write errors sticky.
type boltFile struct {
	store  *raftboltdb.BoltStore
	handle *os.File // the open file underlying store
	path   string

	mu     sync.Mutex // serializes writes
	failed error      // first write error; guarded by mu
}

// fileSpec describes how to create and validate one kind of boltFile.
type fileSpec struct {
	kind     string // "log" or "vote"
	uuid     string // cluster UUID; empty matches any
	mmap     int    // address space to reserve, in bytes
	minSize  int    // disk space to preallocate, in bytes
	readOnly bool

	initial  map[string][]byte             // keys and values of a new file
	check    func(*boltFile) error         // validates the content on open; may be nil
	hasState func(*boltFile) (bool, error) // reports whether the file must not be replaced
}

// createFile creates a file atomically. An existing file that holds no state is left over from a
// crash during initialization, so it is replaced even if it belongs to another cluster.
func createFile(path string, spec fileSpec) error {
	if err := checkReplaceable(path, spec); err != nil {
		return err
	}
	tmp := path + tmpSuffix
	if err := ignoreNotExist(os.Remove(tmp)); err != nil {
		return err
	}
	f, err := openBoltStore(tmp, 0, false)
	if err != nil {
		return err
	}
	err = f.store.Set(sentinelKey, []byte(spec.kind+"/"+formatVersion+"/"+spec.uuid))
	for key, val := range spec.initial {
		if err == nil {
			err = f.store.Set([]byte(key), val)
		}
	}
	if err == nil {
		err = preallocate(f.handle, int64(spec.minSize))
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return atomicfile.Rename(tmp, path)
}

// preallocate durably extends file with zeros to at least size bytes.
func preallocate(file *os.File, size int64) error {
	info, err := file.Stat()
	if err != nil || info.Size() >= size {
		return err
	}
	if _, err := file.WriteAt(make([]byte, size-info.Size()), info.Size()); err != nil {
		return err
	}
	return file.Sync()
}

// checkReplaceable returns nil if path does not exist or is a file of this kind without state.
func checkReplaceable(path string, spec fileSpec) error {
	if exists, err := Exists(path); err != nil || !exists {
		return err
	}
	spec.uuid, spec.readOnly, spec.check = "", true, nil
	f, err := openFile(path, spec)
	if err != nil {
		return err
	}
	hasState, err := spec.hasState(f)
	if err == nil && hasState {
		err = errHasState(path)
	}
	return errors.Join(err, f.Close())
}

// openFile opens an existing file. It validates the file read-only first, because opening it for
// writing recreates missing buckets and walks all pages in a goroutine whose panic cannot be
// recovered.
func openFile(path string, spec fileSpec) (*boltFile, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, missing(path)
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, foreign(path, "is not a regular file")
	case info.Size() == 0:
		return nil, damaged(path, "file is empty")
	}
	f, err := openBoltStore(path, 0, true)
	if err != nil {
		return nil, err
	}
	if err := catchPanic(path, func() error { return f.validate(spec) }); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if spec.readOnly {
		return f, nil
	}
	if err := f.Close(); err != nil {
		return nil, err
	}
	if f, err = openBoltStore(path, spec.mmap, false); err != nil {
		return nil, err
	}
	// A process killed before its sync leaves its last write only in the page cache. Sync it now,
	// because Raft would acknowledge those entries, or repeat that vote, without writing them
	// again.
	if err := f.store.Sync(); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	return f, nil
}

func openBoltStore(path string, mmap int, readOnly bool) (*boltFile, error) {
	f := &boltFile{path: path}
	opts := &bbolt.Options{
		Timeout:         lockTimeout,
		NoFreelistSync:  true, // the freelist is rebuilt on open instead of written on every commit
		FreelistType:    bbolt.FreelistMapType,
		InitialMmapSize: mmap,
		ReadOnly:        readOnly,
		OpenFile: func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
			f.handle, err = os.OpenFile(name, flag, mode)
			return f.handle, err
		},
	}
	err := catchPanic(path, func() (err error) {
		f.store, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: opts})
		return err
	})
	if err != nil {
		f.handle.Close() // still open only if bbolt panicked
		return nil, openError(path, err)
	}
	return f, nil
}

func openError(path string, err error) error {
	var fileErr *FileError
	var pathErr *os.PathError
	var errno syscall.Errno
	switch {
	case errors.As(err, &fileErr):
		return err
	case errors.Is(err, bolterrors.ErrTimeout):
		return inUse(path)
	case errors.As(err, &pathErr):
		return fmt.Errorf("cannot open %s: %w", path, pathErr.Err)
	case errors.As(err, &errno):
		return fmt.Errorf("%s: %w", path, err) // out of memory or disk space
	default:
		return damaged(path, err)
	}
}

// Close closes the file.
func (f *boltFile) Close() error { return f.store.Close() }

// validate checks the file's pages, buckets, sentinel and content.
func (f *boltFile) validate(spec fileSpec) error {
	buckets, err := checkPages(f.handle, f.path)
	if err != nil {
		return err
	}
	hasLogs, hasConf := buckets[string(bucketLogs)], buckets[string(bucketConf)]
	var sentinel []byte
	if hasConf {
		sentinel, err = f.store.Get(sentinelKey)
	}
	parts := strings.SplitN(string(sentinel), "/", 3)
	switch {
	case !hasLogs && !hasConf, errors.Is(err, errNotFound):
		return foreign(f.path, "was not created by raftkv; choose another data dir")
	case err != nil:
		return err
	case !hasLogs || !hasConf:
		return damaged(f.path, "missing bbolt bucket")
	case len(parts) != 3:
		return damaged(f.path, "invalid file identifier")
	case parts[0] != spec.kind:
		return misplaced(f.path, fmt.Sprintf("is a %.20q file, not a %q file", parts[0], spec.kind))
	case parts[1] != formatVersion:
		return unknownFormat(f.path, fmt.Sprintf("%.20q", parts[1]), formatVersion)
	case spec.uuid != "" && parts[2] != spec.uuid:
		return wrongCluster(f.path, parts[2], spec.uuid)
	case spec.check != nil:
		return spec.check(f)
	}
	return nil
}

// get returns the value of a stable store key, or errNotFound.
func (f *boltFile) get(key []byte) (val []byte, err error) {
	err = catchPanic(f.path, func() error {
		val, err = f.store.Get(key)
		return err
	})
	return val, err
}

// bounds returns the first and last log index, or zeros if the log is empty.
func (f *boltFile) bounds() (first, last uint64, err error) {
	err = catchPanic(f.path, func() error {
		if first, err = f.store.FirstIndex(); err == nil {
			last, err = f.store.LastIndex()
		}
		return err
	})
	return first, last, err
}

// write runs fn, which commits a transaction. After a failure it rejects all later writes: the
// kernel may drop dirty pages when fsync fails, so a later success would prove nothing.
func (f *boltFile) write(fn func() error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed != nil {
		return fmt.Errorf("%s: %w: %v", f.path, ErrWriteFailed, f.failed)
	}
	maxprocs.WillBlock()
	err := catchPanic(f.path, fn)
	if err == nil {
		return nil
	}
	// bbolt writes to free pages first and rolls back if that fails, so ENOSPC from a write
	// changes nothing. The same error from a sync leaves the file in an unknown state.
	if pathErr, ok := errors.AsType[*os.PathError](err); ok && pathErr.Op == "write" && isDiskFull(pathErr) {
		return fmt.Errorf("%s: %w", f.path, ErrNoSpace)
	}
	f.failed = err
	return fmt.Errorf("%s: %w", f.path, err)
}

// catchPanic runs fn and converts a panic to ErrDamaged. That includes faults in bbolt's memory
// map, which a truncated file or an unreadable sector can cause.
func catchPanic(path string, fn func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = damaged(path, r)
		}
	}()
	return fn()
}
