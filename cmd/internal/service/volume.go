package service

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Volume describes a service's files in a directory that may hold other files too.
type Volume struct {
	Dir      string
	Prefixes []string // the entries of Dir that belong to the service start with one of these
	DataDir  string   // the service's own directory, which may be elsewhere, or missing
}

// GiveTo makes id the owner of Dir and of the service's files. It changes nothing else, because Dir
// may be a project's directory on the host, and it follows no symbolic link below Dir or DataDir. It
// continues after an error and returns the first.
func (v Volume) GiveTo(id int) error {
	isOwn := func(name string) bool {
		return slices.ContainsFunc(v.Prefixes, func(prefix string) bool { return prefix != "" && strings.HasPrefix(name, prefix) })
	}
	err := giveTree(v.Dir, id, isOwn)
	// The service's user controls what is inside Dir, so DataDir must not lead root through a link.
	if inside, relErr := filepath.Rel(absolute(v.Dir), absolute(v.DataDir)); relErr == nil && filepath.IsLocal(inside) {
		first, _, _ := strings.Cut(inside, string(filepath.Separator))
		return cmp.Or(err, giveTree(v.Dir, id, func(name string) bool { return first == "." || name == first }))
	}
	return cmp.Or(err, giveTree(v.DataDir, id, func(string) bool { return true }))
}

// giveTree changes the owner of dir, of the entries that selects accepts, and of all below those.
func giveTree(dir string, id int, selects func(name string) bool) error {
	root, err := os.OpenRoot(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer root.Close()
	return giveRoot(root, id, selects)
}

// giveRoot is like giveTree for an open directory.
func giveRoot(root *os.Root, id int, selects func(name string) bool) (first error) {
	_ = fs.WalkDir(root.FS(), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case path == "." || strings.Contains(path, "/") || selects(path):
			err = give(root, path, id)
		case d.IsDir():
			return fs.SkipDir
		}
		first = cmp.Or(first, err)
		return nil
	})
	return first
}

func give(root *os.Root, path string, id int) error {
	info, err := root.Lstat(path)
	if err != nil {
		return err
	}
	isShared := info.Mode()&fs.ModeSticky != 0 && info.Mode().Perm() == 0o777 // such as /tmp
	if isShared || ownerOf(info) == id {
		return nil
	}
	if err := root.Lchown(path, id, -1); !errors.Is(err, syscall.EROFS) { // a read-only mount is deliberate
		return err
	}
	return nil
}

// IsOwnedBy reports whether a file exists and belongs to the user id.
func IsOwnedBy(path string, id int) bool {
	info, err := os.Stat(path)
	return err == nil && ownerOf(info) == id
}

func absolute(path string) string {
	full, _ := filepath.Abs(path) // empty without a working directory, and Rel then fails
	return full
}
