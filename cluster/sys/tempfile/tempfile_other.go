//go:build !linux

package tempfile

import "os"

// Create returns a new file without a name on the file system of dir, for reading and writing.
func Create(dir string) (*os.File, error) { return createAndUnlink(dir) }

// InMemory reports whether the files in dir are known to take memory instead of disk space.
func InMemory(string) bool { return false }
