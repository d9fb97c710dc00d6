package tempfile

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Create returns a new file without a name on the file system of dir, for reading and writing.
func Create(dir string) (*os.File, error) {
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_EXCL|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err != nil { // as on NFS
		return createAndUnlink(dir)
	}
	return os.NewFile(uintptr(fd), filepath.Join(dir, "(temporary file)")), nil
}

// InMemory reports whether the files in dir take memory instead of disk space.
func InMemory(dir string) bool {
	var s unix.Statfs_t
	return unix.Statfs(dir, &s) == nil && (uint32(s.Type) == unix.TMPFS_MAGIC || uint32(s.Type) == unix.RAMFS_MAGIC)
}
