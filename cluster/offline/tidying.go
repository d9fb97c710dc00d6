package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

const (
	// beforePrefix and the old cluster's UUID name the directory, below the data directory,
	// that keeps what a recovered node had before.
	beforePrefix = "before-recover-"
	// replacedFile lies beside a recovered node's stores until all old stores are moved. It
	// is the identity that the node had before.
	replacedFile = "replaced.json"
)

// before is the directory that keeps what the node had before.
func (r *Recovery) before() string { return filepath.Join(r.dir, beforePrefix+r.old.Cluster) }

// note writes the identity that is replaced beside the new stores. Once they are switched to,
// identity.json does not hold it any more.
func (r *Recovery) note(storesIn string) error {
	return datadir.WriteIdentity(filepath.Join(r.dir, storesIn, replacedFile), r.old)
}

// resume finds out whether the last recovery of this directory was cut off after the switch.
func (r *Recovery) resume() error {
	r.old = r.Report.id
	if r.Report.id.StoresIn != "" {
		path := filepath.Join(r.dir, r.Report.id.StoresIn, replacedFile)
		old, err := datadir.ReadIdentity(path)
		switch {
		case err == nil:
			r.old, r.Unfinished = old, old.Cluster
			return nil
		case !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("%s cannot be read: the last recover was cut off, and only this file says of which cluster it was; the node needs neither the file nor the stores that it had before: move them away; nothing was changed", path)
		}
	}
	if _, err := os.Lstat(r.before()); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s exists already, and recover wants to keep there what this node has now; move it away first, nothing was changed", r.before())
	}
	return nil
}

// tidying are the steps after the switch: they move what the node had before aside. Each of
// them can be taken again. The last one notes that all were taken.
func (r *Recovery) tidying(storesIn string) []step {
	return []step{
		{"addresses", func() error { return ifThere(os.Remove(filepath.Join(r.dir, datadir.BookFile))) }},
		{"crashes", func() error { return ifThere(os.Remove(filepath.Join(r.dir, datadir.CrashFile))) }},
		{"directory", func() error { return os.MkdirAll(r.before(), 0o700) }},
		{"keep vote", func() error { return r.keep(datadir.VoteFile) }},
		{"keep log", func() error { return r.keep(r.old.LogKind().Name()) }},
		{"keep snapshots", func() error { return r.keep(datadir.SnapshotDir) }},
		{"keep identity", func() error { return r.keepIdentity() }},
		{"sync kept", func() error { return errors.Join(atomicfile.SyncDir(r.before()), atomicfile.SyncDir(r.dir)) }},
		{"done", func() error { return ifThere(os.Remove(filepath.Join(r.dir, storesIn, replacedFile))) }},
	}
}

// keep moves one of the old stores aside. The node does not need it any more, but its
// operator may.
func (r *Recovery) keep(name string) error {
	return ifThere(os.Rename(filepath.Join(r.dir, r.old.StoresIn, name), filepath.Join(r.before(), name)))
}

// keepIdentity makes what was kept a data directory that Check can read.
func (r *Recovery) keepIdentity() error {
	old := r.old
	if old.StoresIn != "" {
		if err := ifThere(os.Remove(filepath.Join(r.dir, old.StoresIn))); err != nil {
			return err
		}
		old.StoresIn = ""
	}
	return datadir.WriteIdentity(filepath.Join(r.before(), datadir.IdentityFile), old)
}
