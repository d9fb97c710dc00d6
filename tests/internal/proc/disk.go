//go:build linux

package proc

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// SmallDisk mounts a tmpfs on n's data directory, with options such as size=1000000 or
// nr_inodes=60. It requires root.
func SmallDisk(t testing.TB, n *Node, options string) {
	t.Helper()
	if err := os.MkdirAll(n.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	err := syscall.Mount("tmpfs", n.Dir, "tmpfs", 0, "mode=0700,"+options)
	if errors.Is(err, syscall.EPERM) {
		t.Fatalf("mounting a small disk needs root: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n.Kill()
		if err := syscall.Unmount(n.Dir, 0); err != nil {
			t.Error(err)
		}
	})
}
