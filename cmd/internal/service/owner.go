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
	// foreign names the entries of a directory that held no node's data. It may be someone's home, named by mistake.
	foreign map[string]bool
}

// FindOwner returns the owner of dataDir or, if that does not exist, of its parent, provided that the parent
// is private. It returns nil unless the process runs as root and the owner is another user. marker is the name of
// a file that every data directory has.
func FindOwner(dataDir, marker string) *Owner {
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
	o := &Owner{ID: ownerOf(info), root: root, name: name, foreign: make(map[string]bool)}
	if _, err := root.Lstat(marker); name == "" && err != nil {
		entries, err := fs.ReadDir(root.FS(), ".")
		if err != nil {
			root.Close()
			return nil
		}
		for _, e := range entries {
			o.foreign[e.Name()] = true
		}
	}
	return o
}

// Restore gives the data directory and the node's files to the owner. It must be called exactly once.
func (o *Owner) Restore() error {
	defer o.root.Close()
	return giveRoot(o.root, o.ID, func(name string) bool { return o.name == "" && !o.foreign[name] || name == o.name })
}
