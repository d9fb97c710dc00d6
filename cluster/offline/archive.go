package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

const (
	// archivePrefix is the name prefix of the subdirectory that preserves a recovered node's old
	// stores. The old cluster's UUID follows it.
	archivePrefix = "before-recover-"
	// replacedFile holds the node's old identity. It stays next to the new stores until the old
	// stores are archived.
	replacedFile = "replaced.json"
)

// markFiles lists the files besides the stores that describe a node's state in one cluster.
var markFiles = []string{datadir.PeersFile, datadir.DivergedFile, datadir.UsersFile, datadir.UsersFile + ".changes", datadir.DumpFile}

// archiveDir returns the directory for the old stores.
func (r *Recovery) archiveDir() string { return filepath.Join(r.dir, archivePrefix+r.old.Cluster) }

// saveOldIdentity writes replacedFile, because switching to the new cluster overwrites
// identity.json.
func (r *Recovery) saveOldIdentity(storesIn string) error {
	return datadir.WriteIdentity(filepath.Join(r.dir, storesIn, replacedFile), r.old)
}

// detectUnfinished sets r.Unfinished if an earlier recovery was interrupted after switching the
// directory to the new cluster.
func (r *Recovery) detectUnfinished() error {
	r.old = r.Report.id
	if r.Report.id.StoresIn != "" {
		path := filepath.Join(r.dir, r.Report.id.StoresIn, replacedFile)
		old, err := datadir.ReadIdentity(path)
		switch {
		case err == nil:
			r.old, r.Unfinished = old, old.Cluster
			return nil
		case !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("cannot read %s, which is needed to finish an interrupted recover; the node can run without it, so move this file and the old stores elsewhere; nothing was changed", path)
		}
	}
	if _, err := os.Lstat(r.archiveDir()); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s already exists, but recover needs that path for the old stores; move it elsewhere first; nothing was changed", r.archiveDir())
	}
	return nil
}

// archiveSteps returns the idempotent steps that run after the directory has switched to the new
// cluster. They move the old stores to archiveDir; the last step marks the recovery as complete.
func (r *Recovery) archiveSteps(id datadir.Identity) []step {
	return []step{
		{"addresses", func() error { return r.dropAddresses(id) }},
		{"crashes", func() error { return ignoreNotExist(os.Remove(filepath.Join(r.dir, datadir.CrashFile))) }},
		{"directory", func() error { return os.MkdirAll(r.archiveDir(), 0o700) }},
		{"keep vote", func() error { return r.archive(datadir.VoteFile) }},
		{"keep log", func() error { return r.archive(r.old.LogKind().Name()) }},
		{"keep snapshots", func() error { return r.archive(datadir.SnapshotDir) }},
		{"keep marks", func() error { return errors.Join(r.archiveMarks(id), r.dropGraphs(id)) }},
		{"keep identity", r.archiveIdentity},
		{"sync kept", func() error { return errors.Join(atomicfile.SyncDir(r.archiveDir()), atomicfile.SyncDir(r.dir)) }},
		{"done", func() error { return ignoreNotExist(os.Remove(filepath.Join(r.dir, id.StoresIn, replacedFile))) }},
	}
}

// dropAddresses deletes the old address book, unless archiveMarks keeps it.
func (r *Recovery) dropAddresses(id datadir.Identity) error {
	if id.State == datadir.Joiner {
		return nil
	}
	return ignoreNotExist(os.Remove(filepath.Join(r.dir, datadir.PeersFile)))
}

// dropGraphs deletes the saved graphs of search indexes, unless the new cluster keeps all of the node's log. The
// caller of an unfinished recovery may not know whether it does.
func (r *Recovery) dropGraphs(id datadir.Identity) error {
	if id.State != datadir.Joiner && !r.plan.Edits() && r.salvage == nil && r.Unfinished == "" {
		return nil
	}
	return os.RemoveAll(filepath.Join(r.dir, datadir.SearchDir))
}

// archive moves an old store aside, in case the operator needs it.
func (r *Recovery) archive(name string) error {
	return ignoreNotExist(os.Rename(filepath.Join(r.dir, r.old.StoresIn, name), filepath.Join(r.archiveDir(), name)))
}

// archiveMarks moves aside the marker of a fork. If the node will start without data, it also moves the other files
// that describe the old state. If the old users file stayed, the node would serve clients before it has caught up.
func (r *Recovery) archiveMarks(id datadir.Identity) (err error) {
	names := markFiles
	if id.State != datadir.Joiner {
		names = []string{datadir.DivergedFile}
	}
	for _, name := range names {
		err = errors.Join(err, ignoreNotExist(os.Rename(filepath.Join(r.dir, name), filepath.Join(r.archiveDir(), name))))
	}
	return err
}

// archiveIdentity writes the old identity.json to archiveDir, which turns it into a data directory
// that Check can read.
func (r *Recovery) archiveIdentity() error {
	old := r.old
	if old.StoresIn != "" {
		if err := ignoreNotExist(os.Remove(filepath.Join(r.dir, old.StoresIn))); err != nil {
			return err
		}
		old.StoresIn = ""
	}
	return datadir.WriteIdentity(filepath.Join(r.archiveDir(), datadir.IdentityFile), old)
}

// FormerClusters returns the IDs that the cluster in dir had before its recoveries, while their old stores remain.
func FormerClusters(dir string) (ids []string) {
	files, _ := os.ReadDir(dir) // the result is only a hint
	for _, f := range files {
		if id, is := strings.CutPrefix(f.Name(), archivePrefix); is {
			ids = append(ids, id)
		}
	}
	return ids
}
