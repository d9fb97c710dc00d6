package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/raftkv/raftkv/cluster/logstore"
)

// flock is a variable so that tests can simulate other file systems.
var flock = logstore.Lock

// LockShared prevents a node from starting on dir until release is called. It fails if a node is
// already running there. It does not modify the directory.
func LockShared(dir string) (release func(), err error) { return lockStopped(dir, os.O_RDONLY) }

// LockExclusive is like LockShared but also excludes readers, for callers that modify the
// directory.
func LockExclusive(dir string) (release func(), err error) {
	return lockStopped(dir, os.O_RDWR|os.O_CREATE)
}

func lockStopped(dir string, flag int) (release func(), err error) {
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s does not exist: specify the data directory of a stopped node", dir)
	case err != nil:
		return nil, fmt.Errorf("data dir: %w", err)
	case !info.IsDir():
		return nil, fmt.Errorf("%s is not a directory", dir)
	}
	lock, err := os.OpenFile(filepath.Join(dir, LockFile), flag, 0o600)
	switch {
	case err == nil:
	case errors.Is(err, fs.ErrNotExist):
		return func() {}, nil // no node is running, or the lock file would exist
	case errors.Is(err, syscall.EROFS):
		return nil, fmt.Errorf("data dir %s is on a file system that is mounted read-only; remount it read-write; nothing was changed", dir)
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("data dir %s: %w; run this command as the node's user", dir, err)
	default:
		return nil, fmt.Errorf("data dir: %w", err)
	}
	if err := flock(lock, flag == os.O_RDONLY); err != nil {
		lock.Close()
		if errors.Is(err, logstore.ErrInUse) {
			return nil, fmt.Errorf("a node is running on data dir %s; stop it first", dir)
		}
		return nil, fmt.Errorf("data dir: %w", err)
	}
	return func() { lock.Close() }, nil
}
