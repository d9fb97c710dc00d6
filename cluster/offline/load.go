package offline

import (
	"fmt"
	"io"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
)

// loadSnapshot makes a starting node's checks of the newest snapshot, without keeping its keys. Checksums alone
// do not show that its content loads.
func (r *Report) loadSnapshot() {
	if len(r.Snapshots) == 0 || !r.Snapshots[0].Intact {
		return
	}
	s := &r.Snapshots[0]
	validate := func(in io.Reader) error {
		_, err := fsm.ValidateSnapshot(in)
		return err
	}
	switch err := r.readSnapshot(s.File, validate); {
	case err == nil:
		s.Loaded = true
	case fsm.IsNewerVersion(err):
		r.addFinding(fmt.Errorf("%s: %w; use the version of raftkv that wrote it, or a newer one", s.File, err))
	default:
		r.addFinding(fmt.Errorf("%s has valid checksums but cannot be loaded: %w; restore this node from its peers, or restore the cluster from a backup", s.File, err))
	}
}

// recoveredGroup returns the group's name if the newest snapshot is of a group that waits to be added
// again. The name is only a hint for the operator, so a snapshot that does not load yields "".
func (r *Report) recoveredGroup() string {
	m := fsm.NewScratch(r.plan.Scratch)
	if len(r.Snapshots) == 0 || r.readSnapshot(r.Snapshots[0].File, m.Restore) != nil {
		return ""
	}
	if s := m.Shards(); s.Sharded() && s.Status == shard.Recovered {
		return s.Self
	}
	return ""
}

// readSnapshot passes the snapshot at path to load.
func (r *Report) readSnapshot(path string, load func(io.Reader) error) error {
	snaps, _, err := logstore.ReadSnapshots(filepath.Dir(path), r.withKeys())
	if err != nil {
		return err
	}
	_, in, err := (&coldstore.Snapshots{Snapshots: snaps}).Open(filepath.Base(path))
	if err != nil {
		return err
	}
	defer in.Close()
	return load(in)
}

// Replay returns the state that a stopped node's snapshot and whole log produce, committed or not. It
// changes nothing. The caller must keep the node from starting.
func Replay(dir string, keys *keyring.Keyring, scratch *fsm.Tiering) (_ *fsm.Machine, err error) {
	r := &Recovery{dir: dir, plan: Plan{Keys: keys, Scratch: scratch}}
	if r.Report, err = check(dir, &r.plan); err != nil {
		return nil, err
	}
	if len(r.Report.Findings) > 0 {
		return nil, fmt.Errorf("data dir check failed: %s", r.Report.Findings[0])
	}
	if err := r.replay(); err != nil {
		return nil, err
	}
	return r.machine, nil
}
