package datadir

import (
	"syscall"
	"testing"
)

// A node that changes clusters reopens its directory at once, while a detached check may still use the lock file.
func TestCloseUnlocksDespiteOtherUsers(t *testing.T) {
	path := t.TempDir()
	d, err := Open(path, "n1")
	if err != nil {
		t.Fatal(err)
	}
	other, err := syscall.Dup(int(d.lock.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(other)
	d.Close()
	if d, err = Open(path, "n1"); err != nil {
		t.Fatal(err)
	}
	d.Close()
}
