package datadir

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// ignoredNames are lower-case path.Match patterns for entries that file systems, file servers and
// desktops create at the root of a volume. A directory with nothing else counts as empty.
var ignoredNames = []string{
	"lost+found", ".journal", "aquota.user", "aquota.group", // ext4
	".snapshot", ".snapshots", ".snap", ".zfs", "#snapshot", "@recently-snapshot", // snapshot directories
	".nfs[0-9a-f]*", ".fuse_hidden*", // deleted files that are still open
	".glusterfs", ".trashcan", "@eadir", "#recycle", "@recycle", // file servers
	".trash", ".trash-*", ".trashes", ".ds_store", "._*", ".fseventsd", ".spotlight-v100", ".temporaryitems", // desktops
	"system volume information", "$recycle.bin", "thumbs.db", "desktop.ini",
}

// RestoredPrefix is the name prefix of the subdirectory that holds a restored node's stores. The
// cluster UUID follows it.
const RestoredPrefix = "restored-"

// checkEmpty returns an error if a directory without identity.json contains data.
func checkEmpty(dir string) error {
	names, err := UnexpectedNames(dir)
	switch {
	case err != nil || len(names) == 0:
		return err
	case slices.Contains(names, IdentityFile):
		return nil // another process has just initialized and locked the directory
	case slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, RestoredPrefix) }):
		return fmt.Errorf("data dir %s contains restored data but no %s: raftkv restore did not finish, or that file was removed; run it again, or choose another --data-dir", dir, IdentityFile)
	case len(names) == 1 && path.Ext(names[0]) == ".rdb":
		return fmt.Errorf("data dir %s contains %q but no %s: a node does not load RDB files on startup; use raftkv restore", dir, names[0], IdentityFile)
	}
	return fmt.Errorf("data dir %s contains %q but no %s: it is not a RaftKV data dir, or that file was removed; restore it from a backup, or choose another --data-dir", dir, names[0], IdentityFile)
}

// UnexpectedNames returns the entries of dir that keep it from counting as empty.
func UnexpectedNames(dir string) (names []string, err error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("data dir: %w", err)
	}
	for _, f := range files {
		if f.Name() != LockFile && f.Name() != IdentityFile+atomicfile.TempSuffix && !isIgnored(f.Name()) {
			names = append(names, f.Name())
		}
	}
	return names, nil
}

// isIgnored reports whether name matches ignoredNames.
func isIgnored(name string) bool {
	name = strings.ToLower(name)
	for _, pattern := range ignoredNames {
		if ok, err := path.Match(pattern, name); ok && err == nil {
			return true
		}
	}
	return false
}
