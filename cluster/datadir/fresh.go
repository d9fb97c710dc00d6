package datadir

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// mountsHave are the names that file systems, file servers and desktops put by themselves
// into the top of a volume, in lower case: patterns of path.Match. A fresh volume with
// nothing else is an empty data directory.
var mountsHave = []string{
	"lost+found", ".journal", "aquota.user", "aquota.group", // ext4
	".snapshot", ".snapshots", ".snap", ".zfs", "#snapshot", "@recently-snapshot", // snapshots that a volume shows
	".nfs[0-9a-f]*", ".fuse_hidden*", // removed files that somebody still has open
	".glusterfs", ".trashcan", "@eadir", "#recycle", "@recycle", // file servers
	".trash", ".trash-*", ".trashes", ".ds_store", "._*", ".fseventsd", ".spotlight-v100", ".temporaryitems", // desktops
	"system volume information", "$recycle.bin", "thumbs.db", "desktop.ini",
}

// RestoredPrefix and the cluster's UUID name the directory that holds a restored node's stores.
const RestoredPrefix = "restored-"

// mustBeEmpty returns an error if a directory without identity.json holds somebody's data.
func mustBeEmpty(dir string) error {
	names, err := Strangers(dir)
	switch {
	case err != nil || len(names) == 0:
		return err
	case slices.Contains(names, IdentityFile):
		return nil // another process has just made it a data directory, and has it locked
	case slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, RestoredPrefix) }):
		return fmt.Errorf("data dir %s holds a restore but no %s: raftkv restore has not come to its end, or that file was removed; run it again, or choose another --data-dir", dir, IdentityFile)
	case len(names) == 1 && path.Ext(names[0]) == ".rdb":
		return fmt.Errorf("data dir %s holds %q but no %s: a node does not load an RDB file by itself; use raftkv restore", dir, names[0], IdentityFile)
	}
	return fmt.Errorf("data dir %s holds %q but no %s: it is not a RaftKV data dir, or that file was removed; restore it from a backup, or choose another --data-dir", dir, names[0], IdentityFile)
}

// Strangers returns the names in a directory that a fresh data directory does not have.
func Strangers(dir string) (names []string, err error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("data dir: %w", err)
	}
	for _, f := range files {
		if f.Name() != LockFile && f.Name() != IdentityFile+atomicfile.TempSuffix && !nobodys(f.Name()) {
			names = append(names, f.Name())
		}
	}
	return names, nil
}

// nobodys reports whether a name in a directory is nobody's data.
func nobodys(name string) bool {
	name = strings.ToLower(name)
	for _, pattern := range mountsHave {
		if ok, err := path.Match(pattern, name); ok && err == nil {
			return true
		}
	}
	return false
}
