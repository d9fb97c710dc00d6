// Package datadir manages a node's data directory: its identity (identity.json), the process lock,
// the Raft stores, peer addresses (peers.json), and other state that must survive a restart
// (starts, diverged.json). Every update is atomic.
//
// The package does not interpret the stores, contact peers, or decide on state transitions. Those
// decisions belong to package cluster and, for a stopped node, to cluster/offline.
package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"uuid"

	"github.com/raftkv/raftkv/cluster/logstore"
)

// File names in a data directory. VoteFile, SnapshotDir and the log are located under
// Identity.StoresIn.
const (
	IdentityFile      = "identity.json"
	LockFile          = "lock"
	PeersFile         = "peers.json"
	DivergedFile      = "diverged.json"
	StartsFileName    = "starts"
	HistoryFileName   = "history"
	CrashFile         = "crashes"
	RecoveryPointFile = "recovery-point.json"
	UsersFile         = "users.json"      // written by server/users
	ConfigFile        = "configured.json" // written by server/internal/configedit
	SearchDir         = "search"          // written by server/search
	ColdDir           = "cold"            // written by cluster/coldstore
	TieredSizeFile    = "tiered-size"     // written by server/tiering
	ColdSuspectFile   = "cold-suspect"    // exists after a cold value could not be read
	DumpFile          = "dump.rdb"        // written by SAVE
	VoteFile          = "vote.db"
	SnapshotDir       = "snapshots"
)

// Dir is a data directory locked by this process.
type Dir struct {
	path string
	lock *os.File
	// root keeps referring to the directory that was opened, even if another directory later
	// replaces it at path, so a node never writes into the wrong directory.
	root *os.Root
	id   atomic.Pointer[Identity] // the Identity it points to is never modified
}

// Open opens and locks a data directory, initializing it if it is missing or empty. A directory
// that contains unrelated files is rejected and left untouched. Errors are single lines that
// include a remedy.
func Open(path, nodeID string) (*Dir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("data dir: %w", err)
	}
	d := &Dir{path: path}
	if _, err := os.Lstat(d.File(LockFile)); errors.Is(err, fs.ErrNotExist) {
		// Check before creating the lock file, so that a directory that is not ours stays
		// untouched.
		if _, err := d.inspect(nodeID); err != nil {
			return nil, err
		}
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, fmt.Errorf("data dir: %w", err)
	}
	d.root = root
	if err = d.AcquireLock(); err == nil {
		err = d.load(nodeID)
	}
	if err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// AcquireLock locks the directory against other processes. Open calls it; call it again if the lock
// file is removed.
func (d *Dir) AcquireLock() error {
	lock, err := d.root.OpenFile(LockFile, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("data dir %s: %w", d.path, err)
	}
	if err := flock(lock, false); err != nil {
		lock.Close()
		if errors.Is(err, logstore.ErrInUse) {
			return fmt.Errorf("data dir %s is in use by another process; stop it, or choose another --data-dir", d.path)
		}
		return fmt.Errorf("data dir: %w", err)
	}
	if d.lock != nil {
		d.lock.Close() // the previous lock file has been unlinked
	}
	d.lock = lock
	return nil
}

// load reads identity.json, or creates it in an empty directory.
func (d *Dir) load(nodeID string) error {
	fresh, err := d.inspect(nodeID)
	if err != nil || !fresh {
		return err
	}
	return d.Save(Identity{Format: plainFormat, NodeID: nodeID, UUID: uuid.NewV4().String(), State: Uninitialized})
}

// inspect reads and validates identity.json, or reports that the directory is empty. It writes
// nothing.
func (d *Dir) inspect(nodeID string) (fresh bool, err error) {
	id, err := ReadIdentity(d.File(IdentityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return true, checkEmpty(d.path)
	}
	if err != nil {
		return false, err
	}
	d.SetUnsaved(id)
	switch {
	case id.NodeID != nodeID:
		return false, fmt.Errorf("data dir %s belongs to node %q, not %q; start with --node-id %s, or choose another --data-dir", d.path, id.NodeID, nodeID, id.NodeID)
	case id.State == Left && id.Successor == nil: // a retired node runs, so that it can report why, and rejoin
		return false, fmt.Errorf("data dir %s: node %q has left cluster %s; start it with a fresh --data-dir to join again", d.path, nodeID, id.Cluster)
	}
	return false, nil
}

// CheckLogKind returns an error if the directory already has a log of a different kind. An empty
// kind matches any log.
func (d *Dir) CheckLogKind(want logstore.Kind) error {
	id := d.Identity()
	if current := id.LogKind(); want != "" && id.StoresCreated && want != current {
		return fmt.Errorf("data dir %s has log store %q, not %q; start with --log-store %s or without it, or convert the log first: raftkv migrate --data-dir %s --log-store %s",
			d.path, current, want, current, d.path, want)
	}
	return nil
}

// Identity returns the node's identity. It is safe for concurrent use.
func (d *Dir) Identity() Identity { return *d.id.Load() }

// State returns Identity().State without copying the identity.
func (d *Dir) State() string { return d.id.Load().State }

// Save writes id durably, after which Identity returns it. Callers must serialize their
// read-modify-write cycles.
func (d *Dir) Save(id Identity) error {
	var err error
	if id.Sum, err = sumOf(id); err == nil {
		err = writeJSON(d.root, IdentityFile, id)
	}
	if err == nil {
		d.SetUnsaved(id)
	}
	return err
}

// SetUnsaved changes the identity in memory only, so the change is lost on restart.
func (d *Dir) SetUnsaved(id Identity) { d.id.Store(&id) }

// Path returns the path passed to Open.
func (d *Dir) Path() string { return d.path }

// File returns the path of a file in the directory.
func (d *Dir) File(name string) string { return filepath.Join(d.path, name) }

// Root returns the opened directory. A running node creates its files through it.
func (d *Dir) Root() *os.Root { return d.root }

// CheckPath returns an error if the directory was moved, removed or replaced since Open.
func (d *Dir) CheckPath() error {
	return logstore.CheckSameFile(d.path, func() (os.FileInfo, error) { return d.root.Stat(".") })
}

// CheckIdentity returns an error if identity.json was removed. Save recreates it.
func (d *Dir) CheckIdentity() error {
	if _, err := d.root.Stat(IdentityFile); errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// CheckLock returns an error if the lock file was removed or replaced. AcquireLock recreates it.
func (d *Dir) CheckLock() error { return logstore.CheckSameFile(d.File(LockFile), d.lock.Stat) }

// Close releases the lock and closes the directory.
func (d *Dir) Close() {
	if d.lock != nil {
		// Closing alone would keep the lock until a concurrent CheckLock returns.
		_ = syscall.Flock(int(d.lock.Fd()), syscall.LOCK_UN)
		d.lock.Close()
	}
	d.root.Close()
}
