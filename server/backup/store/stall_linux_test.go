//go:build integration

package store

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/uring"
)

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v: %s", name, args, err, out)
	}
}

// mountImage returns the root of a new file system. It needs root.
func mountImage(t *testing.T) string {
	image, root := filepath.Join(t.TempDir(), "image"), t.TempDir()
	run(t, "mkfs.ext4", "-q", image, "32M")
	run(t, "mount", "-o", "loop", image, root)
	t.Cleanup(func() { run(t, "umount", root) })
	return root
}

// The thread that submitted a direct log write then calls into a frozen backup directory.
func TestStalledDirectoryDoesNotDelayTheLog(t *testing.T) {
	data, backups := mountImage(t), Dir{Path: mountImage(t)}
	ring, err := uring.Open()
	must(t, err)
	defer ring.Close()
	log, err := os.OpenFile(filepath.Join(data, "log"), os.O_CREATE|os.O_WRONLY|syscall.O_DIRECT|syscall.O_DSYNC, 0o600)
	must(t, err)
	defer log.Close()
	block, err := syscall.Mmap(-1, 0, 1<<20, syscall.PROT_READ, syscall.MAP_ANON|syscall.MAP_PRIVATE) // aligned
	must(t, err)
	defer syscall.Munmap(block)
	_, err = log.Write(block) // a write that extends the file would complete synchronously
	must(t, err)
	file := begin(t.Context(), t, backups, "a.rdb", []byte("first"))
	defer file.Abort()

	var calls sync.WaitGroup
	defer calls.Wait()
	run(t, "fsfreeze", "--freeze", backups.Path)
	defer run(t, "fsfreeze", "--unfreeze", backups.Path)
	for name, call := range map[string]func(){
		"Write":  func() { _, _ = file.Write([]byte("more")) },
		"Create": func() { begin(t.Context(), t, backups, "b.rdb", nil).Abort() },
		"Remove": func() { _ = backups.Remove(t.Context(), "c.rdb") },
	} {
		written := make(chan error, 1)
		calls.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			ring.Start(uring.Op{FD: log.Fd(), Data: block})
			calls.Go(func() { written <- ring.Wait() })
			call()
		})
		select {
		case err := <-written:
			must(t, err)
		case <-time.After(30 * time.Second):
			t.Fatalf("the log waits for %s in the frozen directory", name)
		}
	}
}
