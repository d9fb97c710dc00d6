// Package tmpdir gives a real disk to the tests that need one.
//
// The Makefile points TMPDIR at a file system in memory, if the machine has a large one. There a sync costs nothing, and
// never waits for the writes of another test. A test needs a disk if it is about the disk or the page cache, if its
// files must not count as its node's memory, or if it writes gigabytes.
package tmpdir

import (
	"os"
	"testing"
)

// disk is on a disk even where /tmp is in memory.
const disk = "/var/tmp"

// diskEnv names another directory to use instead.
const diskEnv = "RAFTKV_TEST_DISK"

func onDisk() string {
	if dir := os.Getenv(diskEnv); dir != "" {
		return dir
	}
	return disk
}

// UseDisk puts all temporary directories of this process and its children on a disk. TestMain calls it.
func UseDisk() {
	if err := os.Setenv("TMPDIR", onDisk()); err != nil {
		panic(err)
	}
}

// OnDisk is like tb.TempDir, but the directory is on a disk.
func OnDisk(tb testing.TB) string {
	tb.Helper()
	dir, err := os.MkdirTemp(onDisk(), "raftkv-test-")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			tb.Error(err)
		}
	})
	return dir
}
