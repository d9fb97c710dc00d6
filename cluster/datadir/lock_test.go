package datadir

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/cluster/logstore"
)

// withLocks replaces flock with fn for the duration of the test.
func withLocks(t *testing.T, fn func(f *os.File, shared bool) error) {
	t.Helper()
	was := flock
	flock = fn
	t.Cleanup(func() { flock = was })
}

// On NFS, only a file that is open for writing can be locked exclusively.
func TestLocksOnNFS(t *testing.T) {
	withLocks(t, func(f *os.File, shared bool) error {
		mode, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
		if err == nil && !shared && mode&unix.O_ACCMODE == unix.O_RDONLY {
			err = syscall.EBADF
		}
		return errors.Join(err, logstore.Lock(f, shared))
	})
	dir := t.TempDir()
	for range 2 { // the lock file exists on the second pass
		for name, hold := range map[string]func(string) (func(), error){"read": LockShared, "change": LockExclusive} {
			release, err := hold(dir)
			if err != nil {
				t.Fatalf("hold to %s: %v", name, err)
			}
			release()
		}
	}
	d, err := Open(dir, "n1")
	must(t, err)
	d.Close()
}

// Only a held lock is reported as "in use".
func TestLockErrors(t *testing.T) {
	dir := t.TempDir()
	d, err := Open(dir, "n1")
	must(t, err)
	all := map[string]func() error{
		"start":          func() error { _, err := Open(dir, "n1"); return err },
		"hold to read":   func() error { _, err := LockShared(dir); return err },
		"hold to change": func() error { _, err := LockExclusive(dir); return err },
	}
	for name, fn := range all {
		if err := fn(); err == nil || !strings.Contains(err.Error(), "stop it") {
			t.Errorf("%s while a node is running: %v", name, err)
		}
	}
	d.Close()
	withLocks(t, func(f *os.File, _ bool) error { return fmt.Errorf("%s: %w", f.Name(), syscall.ENOLCK) })
	for name, fn := range all {
		if err := fn(); !errors.Is(err, syscall.ENOLCK) || strings.Contains(err.Error(), "stop it") {
			t.Errorf("%s without locks: %v", name, err)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
