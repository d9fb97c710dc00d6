package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

const (
	fileMode    = 0o600
	lockTimeout = time.Second
	tmpSuffix   = ".tmp"
)

// sentinelKey, in the conf bucket, holds "kind/format/uuid". It says that we made this
// file, for which use, and for which cluster. Without it, an empty or wrong file would
// look like that of a new node.
var sentinelKey = []byte("raftkv.file")

// boltFile is one open bbolt file with its sentinel.
type boltFile struct {
	db   *bbolt.DB
	held *os.File // the file that db has open; see Present
	path string

	mu     sync.Mutex
	failed error // the first failed write; guarded by mu
}

func boltOptions(mmap int) *bbolt.Options {
	return &bbolt.Options{
		Timeout:         lockTimeout,
		NoFreelistSync:  true, // it is rebuilt when the file is opened, and need not be written at each commit
		FreelistType:    bbolt.FreelistMapType,
		InitialMmapSize: mmap,
	}
}

// fileSpec says how a file of one kind is made and recognised.
type fileSpec struct {
	kind     string // "log" or "vote"
	uuid     string // of the cluster; "" for any
	mmap     int    // address space to reserve, in bytes
	room     int    // disk space that a new file takes at once, in bytes, so that it can be written even if the disk is full
	readOnly bool
	fill     func(conf *bbolt.Bucket) error // writes the first content; may be nil
	used     func(*boltFile) (bool, error)  // reports whether the file holds state
}

const formatVersion = "1"

func (k fileSpec) sentinel() string { return k.kind + "/" + formatVersion + "/" + k.uuid }

// createFile makes a file in one step, so a crash leaves either nothing or a complete
// file. An existing file without state comes from such a crash. It is replaced, whatever
// its cluster.
func createFile(path string, k fileSpec) error {
	if err := replaceable(path, k); err != nil {
		return err
	}
	tmp := path + tmpSuffix
	if err := os.Remove(tmp); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := writeFresh(tmp, k); err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

func writeFresh(path string, k fileSpec) error {
	db, err := bbolt.Open(path, fileMode, boltOptions(0))
	if err != nil {
		return openError(path, err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		if _, err := tx.CreateBucket(bucketLogs); err != nil {
			return err
		}
		conf, err := tx.CreateBucket(bucketConf)
		if err == nil {
			err = conf.Put(sentinelKey, []byte(k.sentinel()))
		}
		if err == nil && k.fill != nil {
			err = k.fill(conf)
		}
		return err
	})
	return errors.Join(err, db.Close(), takeRoom(path, k.room))
}

// takeRoom extends a file to that size with zeroes, and waits until they are on disk.
func takeRoom(path string, room int) error {
	file, err := os.OpenFile(path, os.O_WRONLY, fileMode)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err == nil && int64(room) > info.Size() {
		if _, err = file.WriteAt(make([]byte, int64(room)-info.Size()), info.Size()); err == nil {
			err = file.Sync()
		}
	}
	return errors.Join(err, file.Close())
}

// replaceable returns nil if there is no file, or one of this kind without state.
func replaceable(path string, k fileSpec) error {
	exists, err := Exists(path)
	if err != nil || !exists {
		return err
	}
	k.uuid = "" // any
	f, err := openFile(path, k)
	if err != nil {
		return err
	}
	used, err := k.used(f)
	if err == nil && used {
		err = &FileError{path, ErrHasState, "already holds state; it is not replaced"}
	}
	return errors.Join(err, f.Close())
}

// openFile opens a file. It must exist, be undamaged and not in use, and be of this kind and
// cluster. All pages are checked before bbolt opens the file for writing, because bbolt then
// reads them in its own goroutine, where we could not recover a panic.
func openFile(path string, k fileSpec) (*boltFile, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, missing(path)
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, foreign(path, "is not a regular file")
	case info.Size() == 0:
		return nil, damaged(path, "it is empty")
	}
	if err := inspect(path, k); err != nil {
		return nil, err
	}
	f := &boltFile{path: path}
	opts := boltOptions(k.mmap)
	opts.ReadOnly = k.readOnly
	opts.OpenFile = func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		f.held, err = os.OpenFile(name, flag, mode)
		return f.held, err
	}
	err = catchPanic(path, func() (err error) {
		f.db, err = bbolt.Open(path, fileMode, opts)
		return err
	})
	if err != nil {
		return nil, openError(path, err)
	}
	// A process that was killed before its sync has left its last write in the system's cache. Raft
	// would acknowledge those entries, or repeat that vote, without writing them again.
	if !k.readOnly {
		if err := f.db.Sync(); err != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
		}
	}
	return f, nil
}

// Close closes the file.
func (f *boltFile) Close() error { return f.db.Close() }

// inspect checks pages and sentinel under bbolt's own shared lock. It does not change the
// file.
func inspect(path string, k fileSpec) error {
	var file *os.File
	opts := boltOptions(0)
	opts.ReadOnly = true
	opts.OpenFile = func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		file, err = os.OpenFile(name, flag, mode)
		return file, err
	}
	return catchPanic(path, func() error {
		whole := false
		defer func() {
			if !whole && file != nil {
				file.Close() // bbolt panicked; if it has closed the file already, this does no harm
			}
		}()
		db, err := bbolt.Open(path, fileMode, opts)
		if err != nil {
			return openError(path, err)
		}
		err = checkPages(file, path)
		if err == nil {
			err = checkSentinel(db, path, k)
		}
		whole = true
		return errors.Join(err, db.Close())
	})
}

func openError(path string, err error) error {
	var already *FileError
	var denied *os.PathError
	var errno syscall.Errno
	switch {
	case errors.As(err, &already):
		return err
	case errors.Is(err, bolterrors.ErrTimeout):
		return inUse(path)
	case errors.As(err, &denied):
		return fmt.Errorf("%s: cannot be opened: %w", path, denied.Err) // permissions
	case errors.As(err, &errno):
		return fmt.Errorf("%s: %w", path, err) // no memory to map it, no space
	default:
		return damaged(path, err)
	}
}

// checkSentinel checks that both buckets exist, and compares the sentinel.
func checkSentinel(db *bbolt.DB, path string, k fileSpec) error {
	return db.View(func(tx *bbolt.Tx) error {
		logs, conf := tx.Bucket(bucketLogs), tx.Bucket(bucketConf)
		if logs == nil && conf == nil || conf != nil && conf.Get(sentinelKey) == nil {
			return foreign(path, "was not made by raftkv; choose another data dir")
		}
		if logs == nil || conf == nil {
			return damaged(path, "one of its buckets is missing")
		}
		return k.compare(path, string(conf.Get(sentinelKey)))
	})
}

// compare returns an error that says how the sentinel differs from the expected one.
func (k fileSpec) compare(path, found string) error {
	part := strings.SplitN(found, "/", 3)
	switch {
	case len(part) != 3:
		return damaged(path, "its sentinel is unreadable")
	case part[0] != k.kind:
		return misplaced(path, fmt.Sprintf("is a %.20q file, not a %q file", part[0], k.kind))
	case part[1] != formatVersion:
		return foreign(path, fmt.Sprintf("has format %.20q, and this raftkv knows %q; use the version that wrote it", part[1], formatVersion))
	case k.uuid != "" && part[2] != k.uuid:
		return wrongCluster(path, part[2], k.uuid)
	}
	return nil
}

// write runs fn, which changes the file. After a failed write it refuses all later ones:
// the kernel may have dropped pages when an fsync failed, and a later success would prove
// nothing about them.
func (f *boltFile) write(fn func() error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed != nil {
		return fmt.Errorf("%s: %w: %v", f.path, ErrWriteFailed, f.failed)
	}
	err := catchPanic(f.path, fn)
	if err == nil {
		return nil
	}
	if noSpace(err) {
		return fmt.Errorf("%s: %w", f.path, ErrNoSpace)
	}
	f.failed = err
	return fmt.Errorf("%s: %w", f.path, err)
}

// noSpace reports whether a commit failed because the disk is full, and changed nothing.
// bbolt first writes pages that nothing refers to yet, and rolls back if that fails. The
// error must come from a write. If a sync returns the same error, nobody knows what is on
// disk.
func noSpace(err error) bool {
	var write *os.PathError
	return errors.As(err, &write) && write.Op == "write" &&
		(errors.Is(write.Err, syscall.ENOSPC) || errors.Is(write.Err, syscall.EDQUOT))
}

// catchPanic turns a panic in bbolt into an error, and also a fault in its memory map, as a
// truncated file or an unreadable sector causes.
func catchPanic(path string, fn func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = damaged(path, r)
		}
	}()
	return fn()
}

// syncDir makes created, renamed and removed names in dir durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
