// Package tempfile creates temporary files that have no name, so that they disappear with the process, however it ends.
package tempfile

import (
	"os"

	"golang.org/x/sys/unix"
)

// Dir returns the directory for large temporary files: TMPDIR if it is set, or else the first of preferred, /var/tmp and
// /tmp that is writable and not held in memory. preferred may be empty.
func Dir(preferred string) string {
	if dir := os.Getenv("TMPDIR"); dir != "" {
		return dir
	}
	for _, dir := range []string{preferred, "/var/tmp"} {
		if unix.Access(dir, unix.W_OK|unix.X_OK) == nil && !InMemory(dir) {
			return dir
		}
	}
	return os.TempDir()
}

// createAndUnlink is Create for any file system. The file has a name for a moment.
func createAndUnlink(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, "raftkv-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}
