// Package umask changes the mode of a file within the limits of the process's umask, which chmod itself ignores.
package umask

import (
	"io/fs"
	"os"
	"syscall"
)

// mask is read during initialization, because reading the umask changes it for a moment.
var mask = func() fs.FileMode {
	current := syscall.Umask(0o077)
	syscall.Umask(current)
	return fs.FileMode(current)
}()

// Chmod gives a file the mode that it would have if it had been created with perm.
func Chmod(path string, perm fs.FileMode) error { return os.Chmod(path, perm&^mask) }
