// Package datadir is a node's data directory: who the node is (identity.json), which
// process uses the directory (lock), Raft's stores, the addresses of the other members
// (peers.json), and the notes that a node must find again after a restart (starts,
// diverged.json). After a crash each file holds the old content or the new. The package
// does not know what the stores hold, and asks no other node. It does not decide when a
// node takes a step either: package cluster does, and cluster/offline for a stopped node.
package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/raftkv/raftkv/cluster/logstore"
)

// The names in a data directory. VoteFile and SnapshotDir lie where Identity.StoresIn
// says, as the log does, whose name depends on its kind.
const (
	IdentityFile = "identity.json"
	LockFile     = "lock"
	BookFile     = "peers.json"
	DivergedFile = "diverged.json"
	StartsName   = "starts"
	CrashFile    = "crashes"
	VoteFile     = "vote.db"
	SnapshotDir  = "snapshots"
)

// Dir is a data directory that this process has locked.
type Dir struct {
	path string
	lock *os.File
	// root is the directory that was opened. It stays the same one wherever path leads
	// by now, so a node never writes into another directory.
	root *os.Root
	id   atomic.Pointer[Identity] // replaced, never changed
}

// Open opens a node's data directory and locks it. It makes a missing one, and makes an
// empty one a data directory. It leaves any other directory as it was. Its errors are
// one line that says what to do.
func Open(path, nodeID string) (*Dir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("data dir: %w", err)
	}
	d := &Dir{path: path}
	if _, err := os.Lstat(d.File(LockFile)); errors.Is(err, fs.ErrNotExist) {
		// Look before the lock file is made: a directory that is not ours stays as it was.
		if _, err := d.look(nodeID); err != nil {
			return nil, err
		}
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, fmt.Errorf("data dir: %w", err)
	}
	d.root = root
	if err = d.TakeLock(); err == nil {
		err = d.load(nodeID)
	}
	if err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// TakeLock locks the directory against other processes. Open does it; it is done again
// where somebody removed the lock file.
func (d *Dir) TakeLock() error {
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
		d.lock.Close() // its file has no name any more
	}
	d.lock = lock
	return nil
}

// load reads identity.json, or writes a pristine one into an empty directory.
func (d *Dir) load(nodeID string) error {
	fresh, err := d.look(nodeID)
	if err != nil || !fresh {
		return err
	}
	return d.Save(Identity{Format: plainFormat, NodeID: nodeID, UUID: uuid.NewString(), State: Pristine})
}

// look reads identity.json, and says whether the directory is empty instead. It changes
// nothing.
func (d *Dir) look(nodeID string) (fresh bool, err error) {
	id, err := ReadIdentity(d.File(IdentityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return true, mustBeEmpty(d.path)
	}
	if err != nil {
		return false, err
	}
	d.Assume(id)
	switch {
	case id.NodeID != nodeID:
		return false, fmt.Errorf("data dir %s belongs to node %q, not %q; start with --node-id %s, or choose another --data-dir", d.path, id.NodeID, nodeID, id.NodeID)
	case id.State == Left:
		return false, fmt.Errorf("data dir %s: node %q has left cluster %s; start it with a fresh --data-dir to join again", d.path, nodeID, id.Cluster)
	}
	return false, nil
}

// KeepsLog returns an error if the directory has a log of another kind than the one that
// was asked for. An empty kind asks for none.
func (d *Dir) KeepsLog(asked logstore.Kind) error {
	id := d.Identity()
	if has := id.LogKind(); asked != "" && id.Stores && asked != has {
		return fmt.Errorf("data dir %s keeps its log as %q, not as %q; start with --log-store %s or without it, or convert the log first: raftkv migrate --data-dir %s --log-store %s",
			d.path, has, asked, has, d.path, asked)
	}
	return nil
}

// Identity returns who the node is. Any goroutine may ask.
func (d *Dir) Identity() Identity { return *d.id.Load() }

// Save makes id durable. Only then Identity returns it. The caller makes sure that only one
// goroutine at a time reads the identity, changes it and saves it.
func (d *Dir) Save(id Identity) error {
	var err error
	if id.Sum, err = sumOf(id); err == nil {
		err = writeJSON(d.root, IdentityFile, id)
	}
	if err == nil {
		d.Assume(id)
	}
	return err
}

// Assume has Identity return id though it was not saved. It is forgotten at the next start.
func (d *Dir) Assume(id Identity) { d.id.Store(&id) }

// Path returns the path that the directory was opened by.
func (d *Dir) Path() string { return d.path }

// File returns the path of a file in the directory.
func (d *Dir) File(name string) string { return filepath.Join(d.path, name) }

// Root is the directory that was opened, whatever has its name by now. Files that a
// running node makes are made below it.
func (d *Dir) Root() *os.Root { return d.root }

// CheckPath returns an error if the directory's path no longer leads to the directory that
// was opened: what is written there is lost.
func (d *Dir) CheckPath() error {
	return logstore.CheckSameFile(d.path, func() (os.FileInfo, error) { return d.root.Stat(".") })
}

// CheckIdentity returns an error if identity.json was removed. Save makes it anew.
func (d *Dir) CheckIdentity() error {
	if _, err := d.root.Stat(IdentityFile); errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// CheckLock returns an error if the lock file is no longer the one that this process has
// locked. TakeLock makes it anew.
func (d *Dir) CheckLock() error { return logstore.CheckSameFile(d.File(LockFile), d.lock.Stat) }

// Close lets the directory go.
func (d *Dir) Close() {
	if d.lock != nil {
		d.lock.Close()
	}
	d.root.Close()
}
