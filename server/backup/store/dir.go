package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/cluster/sys/statfs"
	"github.com/raftkv/raftkv/cluster/sys/uring"
)

// syncEvery is how many bytes are written between two syncs. A single one at the end would hold up
// the log's syncs on the same disk for long.
const syncEvery = 4 << 20

// Dir is a directory. Only their owner can read its files. Its file system may stall, so every call
// to it goes through uring.Isolate.
type Dir struct {
	Path string
	// Make says that Create makes the directory if it is missing.
	Make bool
	// Spare is how many bytes of the disk must stay free. A write that would take them fails.
	Spare int64
}

// Where implements Store.
func (d Dir) Where(name string) string { return filepath.Join(d.Path, name) }

// Create implements Store. It replaces an unfinished file of the same name, whose Commit then fails.
func (d Dir) Create(_ context.Context, name string, _ int64) (File, error) {
	return uring.Isolated(func() (File, error) { return d.create(name) })
}

func (d Dir) create(name string) (File, error) {
	if d.Make {
		if err := os.MkdirAll(d.Path, 0o700); err != nil {
			return nil, err
		}
	}
	path := d.Where(name)
	if err := remove(path + Unfinished); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path+Unfinished, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	return &dirFile{dir: d, file: f, path: path}, nil
}

// Open implements Store. Only raftkv restore reads backups, and it has no log to protect.
func (d Dir) Open(_ context.Context, name string) (io.ReadCloser, int64, error) {
	f, err := os.Open(d.Where(name))
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err == nil && info.IsDir() {
		err = fmt.Errorf("%s is a directory", f.Name())
	}
	if err != nil {
		f.Close()
		return nil, 0, err
	}
	return f, info.Size(), nil
}

// List implements Store. It shows only plain files.
func (d Dir) List(_ context.Context, prefix string) (names []string, err error) {
	files, err := uring.Isolated(func() ([]fs.DirEntry, error) { return os.ReadDir(d.Path) })
	if d.Make && errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, f := range files {
		if f.Type().IsRegular() && strings.HasPrefix(f.Name(), prefix) {
			names = append(names, f.Name())
		}
	}
	return names, err
}

// Remove implements Store.
func (d Dir) Remove(_ context.Context, name string) (err error) {
	uring.Isolate(func() { err = remove(d.Where(name)) })
	return err
}

func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

type dirFile struct {
	dir  Dir
	file *os.File
	path string
	left int // bytes until the next sync
}

func (f *dirFile) Write(b []byte) (int, error) {
	return uring.Isolated(func() (int, error) { return f.write(b) })
}

func (f *dirFile) write(b []byte) (int, error) {
	if len(b) > f.left {
		if err := f.file.Sync(); err != nil {
			return 0, err
		}
		f.left = max(syncEvery, len(b))
		if err := f.dir.room(int64(f.left)); err != nil {
			return 0, err
		}
	}
	f.left -= len(b)
	return f.file.Write(b)
}

// room returns an error if that many bytes would take of the Spare.
func (d Dir) room(bytes int64) error {
	if d.Spare == 0 {
		return nil
	}
	if free, err := statfs.Free(d.Path); err == nil && free-bytes < d.Spare { // otherwise the write reports the error
		return fmt.Errorf("%s has only %d bytes free, and %d must stay free for the log (--disk-reserve)", d.Path, free, d.Spare)
	}
	return nil
}

// ours says whether the unfinished name still leads to this file.
func (f *dirFile) ours() bool {
	open, err := f.file.Stat()
	named, _ := os.Lstat(f.file.Name())
	return err == nil && named != nil && os.SameFile(open, named)
}

func (f *dirFile) Commit() (err error) {
	uring.Isolate(func() { err = f.commit() })
	return err
}

func (f *dirFile) commit() error {
	if err := f.file.Sync(); err != nil {
		return err
	}
	if !f.ours() {
		return fmt.Errorf("%s was removed meanwhile, perhaps by another backup to the same file", f.file.Name())
	}
	if err := atomicfile.Rename(f.file.Name(), f.path); err != nil {
		return err
	}
	return f.file.Close()
}

func (f *dirFile) Abort() { uring.Isolate(f.abort) }

func (f *dirFile) abort() {
	if f.ours() {
		_ = os.Remove(f.file.Name()) // the next Create tries again
	}
	f.file.Close()
}
