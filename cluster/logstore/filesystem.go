package logstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// fileSystem abstracts the disk, so that tests can inject errors, torn writes and data loss.
type fileSystem interface {
	open(path string, write bool) (file, error)
	// create creates or truncates a file.
	create(path string) (file, error)
	mkdir(path string) error
	rename(from, to string) error
	remove(path string) error
	removeAll(path string) error
	// list returns the sorted names in dir.
	list(dir string) ([]string, error)
	syncDir(dir string) error
	// lock locks f until it is closed. It returns ErrInUse if another process holds the lock.
	lock(f file, path string, shared bool) error
}

// file is an open file of a fileSystem.
type file interface {
	io.ReaderAt
	io.WriterAt
	// reserve preallocates size bytes, if the file system supports it.
	reserve(size int64) error
	// Sync makes the file's data and size durable.
	Sync() error
	// fill durably writes size zero bytes at offset 0. size is a multiple of segmentAlign.
	fill(size int64) error
	// buffer returns an empty slice with capacity size, which the append method can write at the
	// given offset without copying. It may reuse the previous append's memory.
	buffer(at int64, size int) []byte
	// append durably writes b at the given offset. The rest of the file must be zeros.
	append(b []byte, at int64) error
	// writeAsync starts writing b at offset 0. The next writeAsync, Sync or Close waits for the
	// write and returns its error.
	writeAsync(b []byte) error
	// finishAppends releases the resources that only append needs.
	finishAppends()
	Size() (int64, error)
	Truncate(size int64) error
	Close() error
}

// osFS implements fileSystem on the real file system. If root is set, all operations are relative
// to that open directory, so a directory that later takes over its path is never touched.
type osFS struct{ root *os.Root }

// openRoot returns an osFS rooted at dir.
func (osFS) openRoot(dir string) (osFS, error) {
	root, err := os.OpenRoot(dir)
	return osFS{root}, err
}

// release closes the root, if any.
func (o osFS) release() error {
	if o.root == nil {
		return nil
	}
	return o.root.Close()
}

func (o osFS) openFile(path string, flag int) (*os.File, error) {
	if o.root == nil {
		return os.OpenFile(path, flag, fileMode)
	}
	f, err := o.root.OpenFile(filepath.Base(path), flag, fileMode)
	return f, withPath(path, err)
}

// withPath replaces the root-relative path in err with the full path.
func withPath(path string, err error) error {
	if pathErr, ok := errors.AsType[*os.PathError](err); ok {
		return &os.PathError{Op: pathErr.Op, Path: path, Err: pathErr.Err}
	}
	return err
}

func (o osFS) open(path string, write bool) (file, error) {
	if write {
		return asFile(o.openFile(path, os.O_RDWR))
	}
	return asFile(o.openFile(path, os.O_RDONLY))
}

func (o osFS) create(path string) (file, error) {
	return asFile(o.openFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC))
}

func asFile(f *os.File, err error) (file, error) {
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

func (osFS) mkdir(path string) error { return os.Mkdir(path, dirMode) }

func (o osFS) rename(from, to string) error {
	if o.root == nil {
		return os.Rename(from, to)
	}
	return o.root.Rename(filepath.Base(from), filepath.Base(to))
}

func (o osFS) remove(path string) error {
	if o.root == nil {
		return os.Remove(path)
	}
	return withPath(path, o.root.Remove(filepath.Base(path)))
}

func (osFS) removeAll(path string) error { return os.RemoveAll(path) }

func (o osFS) list(dir string) (names []string, err error) {
	var d *os.File
	if o.root == nil {
		d, err = os.Open(dir)
	} else {
		d, err = o.root.Open(".")
	}
	if err != nil {
		return nil, withPath(dir, err)
	}
	names, err = d.Readdirnames(-1)
	slices.Sort(names)
	return names, errors.Join(err, d.Close())
}

func (o osFS) syncDir(dir string) error {
	if o.root == nil {
		return atomicfile.SyncDir(dir)
	}
	return withPath(dir, atomicfile.SyncRoot(o.root))
}

func (osFS) lock(f file, _ string, shared bool) error {
	return retryInUse(lockTimeout, func() error { return Lock(f.(*osFile).File, shared) })
}

// retryInUse retries fn while it returns ErrInUse, for at most timeout.
func retryInUse(timeout time.Duration, fn func() error) error {
	const interval = 20 * time.Millisecond
	for deadline := time.Now().Add(timeout); ; time.Sleep(interval) {
		if err := fn(); !errors.Is(err, ErrInUse) || time.Now().After(deadline) {
			return err
		}
	}
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
