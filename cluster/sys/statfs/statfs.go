// Package statfs computes the free space of a file system.
package statfs

import "golang.org/x/sys/unix"

// Free returns how many bytes an unprivileged user may still write to the file system of a path.
func Free(path string) (int64, error) {
	var s unix.Statfs_t
	err := unix.Statfs(path, &s)
	return Available(&s), err
}

// Available is Free for a result of statfs.
func Available(s *unix.Statfs_t) int64 { return int64(s.Bavail) * blockSize(s) }
