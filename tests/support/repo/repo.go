// Package repo locates the repository that a test or a benchmark runs in. It works from every
// module of the repository.
package repo

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
)

// Root returns the directory of the main module, which is the working directory or one of its
// parents.
func Root() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for !isRoot(dir) {
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("the working directory is not inside the RaftKV repository")
		}
		dir = parent
	}
	return dir, nil
}

func isRoot(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	words := bytes.Fields(text)
	return err == nil && len(words) > 1 && string(words[1]) == "github.com/raftkv/raftkv"
}
