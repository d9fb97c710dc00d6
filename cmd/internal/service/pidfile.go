package service

import (
	"os"
	"strconv"
)

// WritePID writes the process ID to path. remove deletes the file, unless another process has
// overwritten it.
func WritePID(path string) (remove func(), err error) {
	text := strconv.Itoa(os.Getpid()) + "\n"
	return func() {
		if current, err := os.ReadFile(path); err == nil && string(current) == text {
			_ = os.Remove(path) // a stale PID file is harmless
		}
	}, os.WriteFile(path, []byte(text), 0o644)
}
