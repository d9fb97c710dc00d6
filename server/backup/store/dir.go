package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/cluster/sys/statfs"
	"github.com/raftkv/raftkv/cluster/sys/uring"
)

// syncBytes is the number of bytes written between syncs. One large sync at the end would stall the
// log's syncs on the same disk.
const syncBytes = 4 << 20

// Dir is a Store in a local directory. Files are readable only by their owner. The file system may
// stall, so calls go through uring.Isolate.
type Dir struct {
	Path string
	// AutoCreate makes Create create a missing directory.
	AutoCreate bool
	// Reserve, if set, returns the number of bytes that must stay free on a volume of total bytes.
	// Writes that would use them fail.
	Reserve func(total int64) int64
}

// Location implements Store.
func (d Dir) Location(name string) string { return filepath.Join(d.Path, name) }

// Create implements Store. If another writer has an unfinished file of the same name, Create
// replaces that file and the other writer's Commit fails.
func (d Dir) Create(_ context.Context, name string, _ int64) (File, error) {
	return uring.Isolated(func() (File, error) {
		f, err := d.create(name)
		if err != nil {
			return nil, err
		}
		return f, nil
	})
}

func (d Dir) create(name string) (*dirFile, error) {
	if d.AutoCreate {
		if err := os.MkdirAll(d.Path, 0o700); err != nil {
			return nil, err
		}
	}
	path := d.Location(name)
	if err := remove(path + Unfinished); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path+Unfinished, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	return &dirFile{dir: d, file: f, path: path}, nil
}

// Put implements Store.
func (d Dir) Put(_ context.Context, name string, content []byte) (err error) {
	uring.Isolate(func() { err = d.put(name, content) })
	return err
}

func (d Dir) put(name string, content []byte) error {
	f, err := d.create(name)
	if err != nil {
		return err
	}
	defer f.abort()
	if err := d.checkSpace(int64(len(content))); err != nil {
		return err
	}
	f.untilSync = syncBytes
	for part := range slices.Chunk(content, syncBytes) {
		if _, err := f.write(part); err != nil {
			return err
		}
	}
	return f.commit()
}

// Open implements Store. The file is an io.Seeker.
func (d Dir) Open(_ context.Context, name string) (in io.ReadCloser, size int64, err error) {
	uring.Isolate(func() { in, size, err = d.open(name) })
	return in, size, err
}

type isolatedFile struct{ file *os.File }

func (f isolatedFile) Read(b []byte) (int, error) {
	return uring.Isolated(func() (int, error) { return f.file.Read(b) })
}

func (f isolatedFile) Seek(offset int64, whence int) (int64, error) {
	return f.file.Seek(offset, whence)
}

func (f isolatedFile) Close() (err error) {
	uring.Isolate(func() { err = f.file.Close() })
	return err
}

func (d Dir) open(name string) (io.ReadCloser, int64, error) {
	f, err := os.Open(d.Location(name))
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
	return isolatedFile{f}, info.Size(), nil
}

// Size implements Store.
func (d Dir) Size(_ context.Context, name string) (int64, error) {
	info, err := uring.Isolated(func() (fs.FileInfo, error) { return os.Stat(d.Location(name)) })
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// List implements Store. It returns only regular files.
func (d Dir) List(_ context.Context, prefix string) (names []string, err error) {
	files, err := uring.Isolated(func() ([]fs.DirEntry, error) { return os.ReadDir(d.Path) })
	if d.AutoCreate && errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, f := range files {
		if f.Type().IsRegular() && strings.HasPrefix(f.Name(), prefix) {
			names = append(names, f.Name())
		}
	}
	return names, err
}

// Scan implements Store.
func (d Dir) Scan(ctx context.Context, prefix string) ([]Info, error) {
	names, err := d.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	return uring.Isolated(func() (files []Info, _ error) {
		for _, name := range names {
			if info, err := os.Stat(d.Location(name)); err == nil {
				files = append(files, Info{name, info.Size(), info.ModTime()})
			} else if !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
		}
		return files, nil
	})
}

// RemoveAll implements Store.
func (d Dir) RemoveAll(ctx context.Context, names []string) (err error) {
	for _, name := range names {
		if err = cmp.Or(err, d.Remove(ctx, name)); ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return err
}

// Remove implements Store.
func (d Dir) Remove(_ context.Context, name string) (err error) {
	uring.Isolate(func() { err = remove(d.Location(name)) })
	return err
}

func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

type dirFile struct {
	dir       Dir
	file      *os.File
	path      string
	untilSync int // bytes until the next sync
}

func (f *dirFile) Write(b []byte) (int, error) {
	return uring.Isolated(func() (int, error) { return f.write(b) })
}

func (f *dirFile) write(b []byte) (int, error) {
	if len(b) > f.untilSync {
		if err := f.file.Sync(); err != nil {
			return 0, err
		}
		f.untilSync = max(syncBytes, len(b))
		if err := f.dir.checkSpace(int64(f.untilSync)); err != nil {
			return 0, err
		}
	}
	f.untilSync -= len(b)
	return f.file.Write(b)
}

// checkSpace returns an error if writing the given number of bytes would eat into the reserve.
func (d Dir) checkSpace(bytes int64) error {
	if d.Reserve == nil {
		return nil
	}
	free, total, err := statfs.Space(d.Path)
	if reserve := d.Reserve(total); err == nil && free-bytes < reserve { // if statfs fails, let the write report the problem
		return fmt.Errorf("%s has only %d bytes free, and %d must stay free for the log (--disk-reserve)", d.Path, free, reserve)
	}
	return nil
}

// ownsName reports whether the temporary name still refers to this file.
func (f *dirFile) ownsName() bool {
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
	if !f.ownsName() {
		return fmt.Errorf("%s was removed during the write, perhaps by another backup to the same file", f.file.Name())
	}
	if err := atomicfile.Rename(f.file.Name(), f.path); err != nil {
		return err
	}
	return f.file.Close()
}

func (f *dirFile) Abort() { uring.Isolate(f.abort) }

func (f *dirFile) abort() {
	if f.ownsName() {
		_ = os.Remove(f.file.Name()) // if this fails, the next Create removes the file
	}
	f.file.Close()
}
