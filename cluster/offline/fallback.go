package offline

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// FallBack returns the node to the data that a provisional Join has moved aside, and retires it as a standby. It
// fails if the node has received data since. An empty node has acknowledged no entry, so the new cluster cannot
// have relied on it.
func (s *Switcher) FallBack() error {
	r, err := s.open()
	if err != nil {
		return err
	}
	defer r.Close()
	id := r.Report.id
	if id.Fallback == nil || id.State != datadir.Joiner {
		return errors.New("this node has no cluster to return to")
	}
	r.old.Cluster = id.Fallback.Cluster
	own, err := check(s.Dir, &r.plan)
	if err != nil {
		return err
	}
	if len(own.Findings) > 0 {
		return fmt.Errorf("data dir check failed: %s", own.Findings[0])
	}
	if own.Last().Index > 0 {
		return fmt.Errorf("this node has data of cluster %s", id.Cluster)
	}
	if r.old, err = r.checkArchive(); err != nil {
		return fmt.Errorf("cannot return to %s: %w", r.archiveDir(), err)
	}
	r.old.State, r.old.Successor = datadir.Left, &id.Fallback.Successor
	return runSteps(r.command, r.fallBackSteps(id), s.crash)
}

// checkArchive returns the identity in archiveDir, or an error if the node could not run on that data.
func (r *Recovery) checkArchive() (datadir.Identity, error) {
	// Without the addresses, the node would take the old voters for dead.
	if _, err := os.Stat(filepath.Join(r.archiveDir(), datadir.PeersFile)); err != nil {
		return r.old, err
	}
	report, err := r.checkOther(r.archiveDir())
	switch {
	case err != nil:
		return r.old, err
	case len(report.Findings) > 0:
		return r.old, fmt.Errorf("data dir check failed: %s", report.Findings[0])
	case report.ClusterID != r.old.Cluster || report.NodeID != r.old.NodeID:
		return r.old, errors.New("it belongs to another node")
	}
	return report.id, nil
}

// fallBackSteps returns the steps that reverse archiveSteps. Between "note" and the commit point, the
// directory looks like an unfinished Join, so after a crash Finish archives the files again.
func (r *Recovery) fallBackSteps(id datadir.Identity) []step {
	archive := r.archiveDir()
	return []step{
		{"drop marks", func() (err error) {
			for _, name := range markFiles {
				err = errors.Join(err, ignoreNotExist(os.Remove(filepath.Join(r.dir, name))))
			}
			return errors.Join(err, atomicfile.SyncDir(r.dir))
		}},
		{"note", func() error { return r.saveOldIdentity(id.StoresIn) }},
		{"restore", func() (err error) {
			for _, name := range append([]string{datadir.VoteFile, r.old.LogKind().Name(), datadir.SnapshotDir}, markFiles...) {
				err = errors.Join(err, ignoreNotExist(os.Rename(filepath.Join(archive, name), filepath.Join(r.dir, name))))
			}
			return errors.Join(err, atomicfile.SyncDir(r.dir))
		}},
		{"drop archive", func() error { return errors.Join(os.RemoveAll(archive), atomicfile.SyncDir(r.dir)) }},
		{"identity", func() error { return datadir.WriteIdentity(filepath.Join(r.dir, datadir.IdentityFile), r.old) }},
		{"clean", func() error { return os.RemoveAll(filepath.Join(r.dir, id.StoresIn)) }},
	}
}
