// Package atomicfile replaces files atomically and durably: after a crash, a file has either
// its old or its new content. It does no locking, so callers must serialize writes to a file.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
)

// TempSuffix is appended to a file's name while the file is being written.
const TempSuffix = ".tmp"

// Write replaces the file at path with data. The new file has mode 0600.
func Write(path string, data []byte) error {
	dir, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(WriteIn(dir, filepath.Base(path), data), dir.Close())
}

// WriteIn is like Write for a file in an open directory.
func WriteIn(dir *os.Root, name string, data []byte) error {
	tmp := name + TempSuffix
	f, err := dir.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.Write(data); err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = dir.Rename(tmp, name)
	}
	if err != nil {
		_ = dir.Remove(tmp) // best effort; the next write truncates a leftover file
		return err
	}
	return SyncRoot(dir)
}

// Rename durably renames a file within its directory. The caller must have synced the file.
func Rename(oldpath, newpath string) error {
	if err := os.Rename(oldpath, newpath); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(newpath))
}

// SyncDir makes the creation, renaming and removal of a directory's entries durable.
func SyncDir(path string) error { return syncAndClose(os.Open(path)) }

// SyncRoot is like SyncDir for an open directory.
func SyncRoot(dir *os.Root) error { return syncAndClose(dir.Open(".")) }

func syncAndClose(dir *os.File, err error) error {
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
