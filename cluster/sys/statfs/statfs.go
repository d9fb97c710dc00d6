// Package statfs computes the free space of a file system.
package statfs

import "golang.org/x/sys/unix"

// smallVolume is the size of a file system below which Scale takes effect.
const smallVolume = 1 << 30

// Space returns the bytes available to unprivileged users on the file system that contains path, and
// the size of that file system.
func Space(path string) (free, total int64, err error) {
	var s unix.Statfs_t
	err = unix.Statfs(path, &s)
	return Available(&s), Total(&s), err
}

// Scale reduces a default size in proportion for a file system of less than 1 GiB. A total of 0
// means that its size is unknown.
func Scale(size, total int64) int64 {
	if total <= 0 || total >= smallVolume {
		return size
	}
	return size * total / smallVolume
}

// Available returns the bytes available to unprivileged users.
func Available(s *unix.Statfs_t) int64 { return int64(s.Bavail) * blockSize(s) }

// Total returns the size of the file system in bytes.
func Total(s *unix.Statfs_t) int64 { return int64(s.Blocks) * blockSize(s) }
