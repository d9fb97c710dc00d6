package logstore

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// Lock takes a shared or exclusive flock on f, held until f is closed. It does not block: if
// another process holds the lock, it returns ErrInUse. NFS requires f to be open for writing to
// take an exclusive lock.
func Lock(f *os.File, shared bool) error {
	how := syscall.LOCK_EX
	if shared {
		how = syscall.LOCK_SH
	}
	for {
		err := syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EINTR) { // possible on network file systems
			return lockError(f.Name(), err)
		}
	}
}

// lockError adds a remedy to an error from flock.
func lockError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.EWOULDBLOCK):
		return inUse(path)
	case errors.Is(err, syscall.ENOLCK):
		return fmt.Errorf("%s cannot be locked: %w; on NFS, start the lock services (rpc.statd here, lockd on the server), or mount it with local_lock=flock if no other machine uses it", path, err)
	case errors.Is(err, syscall.ENOTSUP), errors.Is(err, syscall.EOPNOTSUPP), errors.Is(err, syscall.ENOSYS), errors.Is(err, syscall.EINVAL):
		return fmt.Errorf("%s cannot be locked: its file system does not support locks (%w); use a data directory on a local disk", path, err)
	case errors.Is(err, syscall.EBADF):
		return fmt.Errorf("%s cannot be locked: its file system requires write access for locking (%w); make it writable for this user", path, err)
	}
	return fmt.Errorf("%s cannot be locked: %w; check the system log for disk errors", path, err)
}
