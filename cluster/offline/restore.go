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
	"time"
	"uuid"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// Restore initializes an empty data directory as the sole voter of a new cluster. Until Apply
// succeeds, a node either rejects the directory or sees it as uninitialized.
type Restore struct {
	dir       string
	id        datadir.Identity
	extraFile string // name of a file that the caller writes
	keys      *keyring.Keyring
	done      bool
	release   func()
	crash     func(step string) error // see runSteps
}

// StoreFormat selects how a restore writes the stores.
type StoreFormat struct {
	Log  logstore.Kind    // empty selects the default
	Keys *keyring.Keyring // nil for plaintext
}

// OpenRestore locks dir, creating it if necessary. The directory may belong to an uninitialized
// node, and may contain RDB files or the leftovers of an earlier attempt. extraFile names a file
// that the caller will add. The caller must Close the result.
func OpenRestore(dir, nodeID, extraFile string, format StoreFormat) (*Restore, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("data dir: %w", err)
	}
	r := &Restore{dir: dir, extraFile: extraFile, keys: format.Keys}
	if err := r.prepare(nodeID); err != nil { // check before creating the lock file
		return nil, err
	}
	release, err := datadir.LockExclusive(dir)
	if err != nil {
		return nil, err
	}
	if err = r.prepare(nodeID); err == nil {
		err = r.clean()
	}
	if err == nil { // the subdirectory keeps a node from treating dir as empty
		err = os.Mkdir(filepath.Join(dir, r.id.StoresIn), 0o700)
	}
	if err != nil {
		release()
		return nil, err
	}
	r.release, r.id.LogStore = release, cmp.Or(format.Log, logstore.DefaultKind)
	return r, nil
}

// prepare checks that the directory is usable and creates the new identity in memory. It accepts an
// uninitialized directory, because the Debian package starts the node on installation.
func (r *Restore) prepare(nodeID string) error {
	old, err := datadir.ReadIdentity(filepath.Join(r.dir, datadir.IdentityFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := r.checkEmpty(); err != nil {
			return err
		}
	case err != nil:
		return err
	case old.State != datadir.Uninitialized:
		return fmt.Errorf("%s already belongs to node %q of cluster %s: restore into an empty directory, or into the running cluster with --node; nothing was changed", r.dir, old.NodeID, old.Cluster)
	case old.NodeID != nodeID:
		return fmt.Errorf("%s belongs to node %q, not %q; nothing was changed", r.dir, old.NodeID, nodeID)
	default: // a peer may be waiting to join a cluster with the old UUID, and must learn that it will never exist
		old = old.Reset()
	}
	r.id = datadir.Identity{
		Format: 1, NodeID: nodeID, UUID: uuid.NewV4().String(), State: datadir.Bootstrapper,
		StoresCreated: true, Bootstrapped: true, Former: old.Former,
	}
	r.id.Cluster, r.id.StoresIn = r.id.UUID, datadir.RestoredPrefix+r.id.UUID
	return nil
}

func (r *Restore) checkEmpty() error {
	names, err := datadir.UnexpectedNames(r.dir)
	if err != nil {
		return err
	}
	hasLeftovers := slices.ContainsFunc(names, isRestored)
	for _, name := range names {
		if !isRestored(name) && filepath.Ext(name) != ".rdb" && !(hasLeftovers && strings.HasPrefix(name, r.extraFile)) {
			return fmt.Errorf("%s is not empty: it contains %q; nothing was changed", r.dir, name)
		}
	}
	return nil
}

func isRestored(name string) bool {
	id, is := strings.CutPrefix(name, datadir.RestoredPrefix)
	_, err := uuid.Parse(id)
	return is && err == nil
}

// clean removes the files of a restore attempt. The stores go last, because they prove that the
// other files are ours.
func (r *Restore) clean() error {
	files, err := os.ReadDir(r.dir)
	for _, ours := range []func(string) bool{func(name string) bool { return strings.HasPrefix(name, r.extraFile) }, isRestored} {
		for _, f := range files {
			if err == nil && ours(f.Name()) {
				err = os.RemoveAll(filepath.Join(r.dir, f.Name()))
			}
		}
	}
	return err
}

// ClusterID returns the new cluster's UUID.
func (r *Restore) ClusterID() string { return r.id.Cluster }

// Member returns the new cluster's only member. The node announces its addresses when it starts.
func (r *Restore) Member() system.Member { return system.Member{ID: r.id.NodeID, Dir: r.id.DirName()} }

// Apply writes the state in m to the directory and commits the restore by writing identity.json. m
// must already be bound to the cluster and member that ClusterID and Member return. If m has no timeline,
// Apply starts one without a parent.
func (r *Restore) Apply(m *fsm.Machine) error {
	stores := filepath.Join(r.dir, r.id.StoresIn)
	r.id.Provenance = datadir.NewProvenance("restore", "", m.Applied().Index)
	if _, recorded := m.Timeline().Last(); !recorded {
		m.SetTimeline(system.Timeline{}.Branch(system.Branch{Cluster: r.id.Cluster, Cause: system.CauseRestore, Time: time.Now().UnixMilli(), Node: r.id.NodeID}))
	}
	if m.Version() >= feature.ClusterSecret {
		var err error
		if r.id, err = r.id.WithSecrets(secret.Initial(), r.keys); err != nil {
			return err
		}
	}
	return runSteps("restore", []step{
		{"vote", func() error { return writeVote(stores, r.id, m.Applied().Term, VoteReport{}) }},
		{"log", newStores{stores, r.id, r.keys}.writeLog},
		{"snapshot", func() error { return newStores{stores, r.id, r.keys}.writeSnapshot(m, Position(m.Applied())) }},
		{"sync", func() error {
			return errors.Join(atomicfile.SyncDir(stores), atomicfile.SyncDir(r.dir), atomicfile.SyncDir(filepath.Join(r.dir, "..")))
		}},
		{"identity", func() error {
			r.done = true // the rename may take effect despite an error
			return datadir.WriteIdentity(filepath.Join(r.dir, datadir.IdentityFile), r.id.WithVersion(m.Version()))
		}},
	}, r.crash)
}

// Close unlocks the directory, first removing the restored files unless Apply succeeded.
func (r *Restore) Close() {
	if !r.done {
		_ = r.clean() // the next attempt retries
	}
	r.release()
}
