// Package statfs computes the free space of a file system.
package statfs

import "golang.org/x/sys/unix"

// Free returns the bytes available to unprivileged users on the file system that contains path.
func Free(path string) (int64, error) {
	var s unix.Statfs_t
	err := unix.Statfs(path, &s)
	return Available(&s), err
}

// Available is like Free for an existing statfs result.
func Available(s *unix.Statfs_t) int64 { return int64(s.Bavail) * blockSize(s) }

// Total returns the size of the file system in bytes.
func Total(s *unix.Statfs_t) int64 { return int64(s.Blocks) * blockSize(s) }
