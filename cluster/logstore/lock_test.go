package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestLock(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	open := func() *os.File {
		f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return f
	}
	a, b, c := open(), open(), open()
	if err := errors.Join(Lock(a, true), Lock(b, true)); err != nil {
		t.Errorf("two that share: %v", err)
	}
	if err := Lock(c, false); !errors.Is(err, ErrInUse) || !strings.HasPrefix(err.Error(), path+": ") {
		t.Errorf("one more that does not: %v, want ErrInUse and the path", err)
	}
	a.Close()
	b.Close()
	if err := Lock(c, false); err != nil {
		t.Errorf("when they are gone: %v", err)
	}
}

// Only EWOULDBLOCK means that the file is in use. Other errors must name a cause and a remedy.
func TestLockErrors(t *testing.T) {
	for errno, words := range map[syscall.Errno]string{
		syscall.EWOULDBLOCK: "in use by another process; stop",
		syscall.ENOLCK:      "rpc.statd here",
		syscall.ENOTSUP:     "use a data directory on a local disk",
		syscall.ENOSYS:      "use a data directory on a local disk",
		syscall.EBADF:       "make it writable",
		syscall.EIO:         "check the system log",
	} {
		err := lockError("/d/lock", errno)
		if !strings.HasPrefix(err.Error(), "/d/lock") || !strings.Contains(err.Error(), words) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%v: %q, want one line with the path and %q", errno, err, words)
		}
		if inUse := errors.Is(err, ErrInUse); inUse != (errno == syscall.EWOULDBLOCK) {
			t.Errorf("%v: in use is %v", errno, inUse)
		}
	}
}

// A locked segment indicates a write that has outlived its process.
func TestOpenWaitsForInFlightWrite(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log")
	s, err := CreateSegments(path, "a-cluster")
	if err == nil {
		err = s.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	old, err := os.Open(filepath.Join(path, segmentName(1)))
	if err == nil {
		err = Lock(old, true)
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := OpenSegments(path, "a-cluster"); !errors.Is(err, ErrInUse) {
		t.Errorf("while the write is in flight: got %v, want ErrInUse", err)
	}
	old.Close()
	if s, err = OpenSegments(path, "a-cluster"); err != nil {
		t.Fatalf("after the write: %v", err)
	}
	s.Close()
}
