package offline

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// Restore makes a directory without state that of the only voter of a new cluster. Until Apply has
// succeeded, a node refuses the directory or finds it empty.
type Restore struct {
	dir     string
	id      datadir.Identity
	beside  string // a file of the caller's
	done    bool
	release func()
	crash   func(step string) error // see take
}

// OpenRestore locks the directory, and makes it if it is missing. It may be that of a node that has
// never been part of a cluster, and may hold RDB files and what an earlier try has left. beside is
// the name of a file that the caller will write into it. log may be empty. Close the Restore at the end.
func OpenRestore(dir, nodeID, beside string, log logstore.Kind) (*Restore, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("data dir: %w", err)
	}
	r := &Restore{dir: dir, beside: beside}
	if err := r.look(nodeID); err != nil { // before the lock file is made
		return nil, err
	}
	release, err := datadir.HoldToChange(dir)
	if err != nil {
		return nil, err
	}
	if err = r.look(nodeID); err == nil {
		err = r.clean()
	}
	if err == nil { // from now on the directory is not empty, so no node takes it for a fresh one
		err = os.Mkdir(filepath.Join(dir, r.id.StoresIn), 0o700)
	}
	if err != nil {
		release()
		return nil, err
	}
	r.release, r.id.LogStore = release, cmp.Or(log, logstore.DefaultKind)
	return r, nil
}

// look makes the new identity, if the directory may be used.
func (r *Restore) look(nodeID string) error {
	old, err := datadir.ReadIdentity(filepath.Join(r.dir, datadir.IdentityFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := r.mustBeEmpty(); err != nil {
			return err
		}
	case err != nil:
		return err
	case old.State != datadir.Pristine:
		return fmt.Errorf("%s holds node %q of cluster %s: restore into an empty directory, or into the running cluster with --node; nothing was changed", r.dir, old.NodeID, old.Cluster)
	case old.NodeID != nodeID:
		return fmt.Errorf("%s belongs to node %q, not %q; nothing was changed", r.dir, old.NodeID, nodeID)
	default: // another node may have pledged itself to its UUID, and must learn that this is void
		old = old.Renewed()
	}
	r.id = datadir.Identity{
		Format: 1, NodeID: nodeID, UUID: uuid.NewString(), State: datadir.Founded,
		Stores: true, Bootstrapped: true, Former: old.Former,
	}
	r.id.Cluster, r.id.StoresIn = r.id.UUID, datadir.RestoredPrefix+r.id.UUID
	return nil
}

func (r *Restore) mustBeEmpty() error {
	names, err := datadir.Strangers(r.dir)
	if err != nil {
		return err
	}
	left := slices.ContainsFunc(names, isRestored)
	for _, name := range names {
		if !isRestored(name) && filepath.Ext(name) != ".rdb" && !(left && strings.HasPrefix(name, r.beside)) {
			return fmt.Errorf("%s is not empty: it holds %q; nothing was changed", r.dir, name)
		}
	}
	return nil
}

func isRestored(name string) bool {
	id, is := strings.CutPrefix(name, datadir.RestoredPrefix)
	return is && uuid.Validate(id) == nil
}

// clean removes what a try has made. The stores go last: they show that the rest is ours.
func (r *Restore) clean() error {
	files, err := os.ReadDir(r.dir)
	for _, ours := range []func(string) bool{func(name string) bool { return strings.HasPrefix(name, r.beside) }, isRestored} {
		for _, f := range files {
			if err == nil && ours(f.Name()) {
				err = os.RemoveAll(filepath.Join(r.dir, f.Name()))
			}
		}
	}
	return err
}

// ClusterID is the UUID of the new cluster.
func (r *Restore) ClusterID() string { return r.id.Cluster }

// Founder is its member. The node announces its addresses when it starts.
func (r *Restore) Founder() system.Member { return system.Member{ID: r.id.NodeID, Dir: r.id.DirName()} }

// Apply writes the state, which must be that of ClusterID and Founder. One rename of identity.json
// makes it count.
func (r *Restore) Apply(m *fsm.Machine) error {
	stores := filepath.Join(r.dir, r.id.StoresIn)
	return take("restore", []step{
		{"vote", func() error { return writeVote(stores, r.id, m.Applied().Term, VoteReport{}) }},
		{"log", func() error { return writeLog(stores, r.id) }},
		{"snapshot", func() error { return writeSnapshot(stores, r.id, m, Place(m.Applied())) }},
		{"sync", func() error {
			return errors.Join(atomicfile.SyncDir(stores), atomicfile.SyncDir(r.dir), atomicfile.SyncDir(filepath.Join(r.dir, "..")))
		}},
		{"identity", func() error {
			r.done = true // the rename may have happened even if there is an error
			return datadir.WriteIdentity(filepath.Join(r.dir, datadir.IdentityFile), r.id)
		}},
	}, r.crash)
}

// Close lets the directory go. Unless Apply has succeeded, it removes what was written.
func (r *Restore) Close() {
	if !r.done {
		_ = r.clean() // the next try does it again
	}
	r.release()
}
