package logstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// files is the segmented log's interface to its disk. Tests replace it by one that loses
// data, tears writes and fails.
type files interface {
	// open opens an existing file.
	open(path string, write bool) (file, error)
	// create makes an empty file, or empties an existing one.
	create(path string) (file, error)
	mkdir(path string) error
	rename(from, to string) error
	remove(path string) error
	removeAll(path string) error
	// list returns the names in a directory.
	list(dir string) ([]string, error)
	// syncDir makes created, renamed and removed names durable.
	syncDir(dir string) error
	// lock locks the file until it is closed, for shared or exclusive use. It returns
	// ErrInUse if another process has the lock.
	lock(f file, path string, shared bool) error
}

// file is an open file.
type file interface {
	io.ReaderAt
	io.WriterAt
	// reserve reserves disk space for a file of that size, if the system supports it.
	reserve(size int64) error
	// Sync returns once what was written, and the file's size, are on disk.
	Sync() error
	// fill writes zeroes from the beginning up to size, a multiple of segmentStep, and waits for the disk.
	fill(size int64) error
	// buffer returns empty memory for an append of that size at that position, from which it is
	// written without a copy. It may be the memory of the last append.
	buffer(at int64, size int) []byte
	// append writes b at that position, after which there must be only zeroes. It returns
	// once b is on disk.
	append(b []byte, at int64) error
	// post writes b at the file's beginning, and may return a moment before that is done. Then the
	// next post, Sync or Close waits for it, and returns its error.
	post(b []byte) error
	// full says that nothing more will be appended, so that what only append needs can be
	// freed.
	full()
	Size() (int64, error)
	// Truncate cuts the file to that size.
	Truncate(size int64) error
	Close() error
}

// osFiles are the operating system's files. With a root, they are the files of one open
// directory. If somebody puts another directory in its place, we still use the one that
// was opened, and do not touch the new one.
type osFiles struct{ root *os.Root }

// within opens a directory and returns osFiles for it.
func (osFiles) within(dir string) (osFiles, error) {
	root, err := os.OpenRoot(dir)
	return osFiles{root}, err
}

// release closes that directory.
func (o osFiles) release() error {
	if o.root == nil {
		return nil
	}
	return o.root.Close()
}

func (o osFiles) openFile(path string, flag int) (*os.File, error) {
	if o.root == nil {
		return os.OpenFile(path, flag, fileMode)
	}
	f, err := o.root.OpenFile(filepath.Base(path), flag, fileMode)
	return f, under(path, err)
}

// under puts the whole path into an error from a root.
func under(path string, err error) error {
	var on *os.PathError
	if errors.As(err, &on) {
		return &os.PathError{Op: on.Op, Path: path, Err: on.Err}
	}
	return err
}

func (o osFiles) open(path string, write bool) (file, error) {
	flag := os.O_RDONLY
	if write {
		flag = os.O_RDWR
	}
	f, err := o.openFile(path, flag)
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

func (o osFiles) create(path string) (file, error) {
	f, err := o.openFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

func (osFiles) mkdir(path string) error { return os.Mkdir(path, dirMode) }

func (o osFiles) rename(from, to string) error {
	if o.root == nil {
		return os.Rename(from, to)
	}
	return o.root.Rename(filepath.Base(from), filepath.Base(to))
}

func (o osFiles) remove(path string) error {
	if o.root == nil {
		return os.Remove(path)
	}
	return under(path, o.root.Remove(filepath.Base(path)))
}

func (osFiles) removeAll(path string) error { return os.RemoveAll(path) }

func (o osFiles) list(dir string) (names []string, err error) {
	d, err := o.openDir(dir)
	if err != nil {
		return nil, err
	}
	names, err = d.Readdirnames(-1)
	slices.Sort(names)
	return names, errors.Join(err, d.Close())
}

func (o osFiles) syncDir(dir string) error {
	d, err := o.openDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// openDir opens the directory itself.
func (o osFiles) openDir(dir string) (*os.File, error) {
	if o.root == nil {
		return os.Open(dir)
	}
	d, err := o.root.Open(".")
	return d, under(dir, err)
}

func (osFiles) lock(f file, _ string, shared bool) error {
	return await(lockTimeout, func() error { return Lock(f.(*osFile).File, shared) })
}

// await repeats fn while it returns ErrInUse, but no longer than limit.
func await(limit time.Duration, fn func() error) error {
	const pause = 20 * time.Millisecond
	for end := time.Now().Add(limit); ; time.Sleep(pause) {
		if err := fn(); !errors.Is(err, ErrInUse) || time.Now().After(end) {
			return err
		}
	}
}

// diskFull reports whether an error says that there is no space.
func diskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
