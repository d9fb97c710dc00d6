package realredis

import (
	"errors"
	"os/exec"
	"path/filepath"

	"github.com/raftkv/raftkv/tests/support/repo"
)

// findValkey locates valkey-server or valkey-check-rdb, which is the same binary, in PATH or where
// make deps unpacks it.
func findValkey() (string, error) {
	for _, name := range []string{"valkey-server", "valkey-check-rdb"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	root, err := repo.Root()
	if err != nil {
		return "", err
	}
	path, err := exec.LookPath(filepath.Join(root, ".build", "valkey", "usr", "bin", "valkey-check-rdb"))
	if err != nil {
		return "", errors.New("run make deps")
	}
	return path, nil
}
