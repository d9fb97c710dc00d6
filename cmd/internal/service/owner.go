package service

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// An Owner is the user who runs the service on a data directory in which root is about to write.
type Owner struct {
	ID int

	// root is the data directory, or its parent if name is set. It stays open so that the user cannot
	// redirect Restore with a symbolic link.
	root *os.Root
	name string
}

// FindOwner returns the owner of dataDir or, if that does not exist, of its parent, provided that the parent
// is private. It returns nil unless the process runs as root and the owner is another user.
func FindOwner(dataDir string) *Owner {
	if os.Geteuid() != 0 {
		return nil
	}
	root, err := os.OpenRoot(dataDir)
	name := ""
	if path := absolute(dataDir); errors.Is(err, fs.ErrNotExist) {
		name = filepath.Base(path)
		root, err = os.OpenRoot(filepath.Dir(path))
	}
	if err != nil {
		return nil
	}
	info, err := root.Stat(".")
	if err != nil || ownerOf(info) <= 0 || name != "" && info.Mode().Perm() != 0o700 {
		root.Close()
		return nil
	}
	return &Owner{ID: ownerOf(info), root: root, name: name}
}

// Restore gives the data directory and all its files to the owner. It must be called exactly once.
func (o *Owner) Restore() error {
	defer o.root.Close()
	return giveRoot(o.root, o.ID, func(name string) bool { return o.name == "" || name == o.name })
}
