package offline

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/fsm"
)

// Recovery makes one node the sole voter of a new cluster, after permanent loss of quorum or to
// remove a poison entry. The new cluster gets a new UUID, so the handshake rejects the old members,
// which might still form a quorum. Until Apply is called, only the crash file is modified.
type Recovery struct {
	Report *Report
	Alive  []string // other voters that answered, as "id at address"
	// Notes describe, for the operator, what the plan omits.
	Notes []string
	Risks []Risk
	// Lost lists the keys that the new cluster lacks because of damaged cold files, sorted by database and name.
	Lost []fsm.LostKey
	// Unfinished is the old cluster's UUID if an earlier recovery was interrupted after switching
	// the directory to the new cluster. Apply then only finishes that recovery.
	Unfinished string
	// Group is the name under which the node must be added to its sharded cluster again, or "".
	Group string

	dir           string
	command       string       // for error messages
	resume        *fsm.Machine // if set, the replay continues from this state instead of base
	plan          Plan
	base          SnapshotReport   // the snapshot that the replay starts from; zero for the empty state
	othersApplied uint64           // highest index known to be applied by a node in PeerOptions.Compare
	old           datadir.Identity // the identity being replaced
	machine       *fsm.Machine     // the replayed state
	salvage       *fsm.Salvage     // nil unless the cold files of base are damaged
	release       func()
	crash         func(step string) error // see runSteps
}

// OpenRecovery checks a stopped node's data directory, probes the other voters, and replays the
// log. It fails if the directory is corrupt, if this node and the live voters form a quorum, or if
// any voter is alive while the plan omits entries. The caller must Close the result.
func OpenRecovery(ctx context.Context, dir string, peers PeerOptions, plan Plan) (_ *Recovery, err error) {
	release, err := datadir.LockExclusive(dir)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			release()
		}
	}()
	r := &Recovery{dir: dir, command: "recover", plan: plan, machine: fsm.New(), release: release}
	plan.progressf("Checking %s.", dir)
	if r.Report, err = check(dir, &plan); err != nil {
		return nil, err
	}
	switch {
	case len(r.Report.Findings) > 0:
		return nil, fmt.Errorf("data dir check failed: %s", r.Report.Findings[0])
	case r.Report.State == datadir.Left && r.Report.id.Successor == nil:
		return nil, fmt.Errorf("%s was removed from cluster %s, which continued without it: %s is out of date, and the cluster may have other voters by now; recover the data dir of a current member instead; nothing was changed",
			r.Report.NodeID, r.Report.ClusterID, dir)
	case r.Report.State == datadir.Uninitialized || r.Report.Last().Index == 0:
		return nil, fmt.Errorf("%s has nothing to recover: the node was never a member of a cluster", dir)
	}
	if plan.Keys != nil {
		if err := r.Report.id.CheckEncryption(dir, ""); err != nil {
			return nil, err
		}
	}
	if err := r.detectUnfinished(); err != nil {
		return nil, err
	}
	if r.Unfinished != "" {
		r.Group = r.Report.recoveredGroup()
		return r, nil
	}
	if s := r.Report.id.Successor; s != nil {
		r.notef("This node is retired: cluster %s has replaced its cluster, and has kept the entries up to %d. Use the recovered node only to inspect the later ones.", s.Cluster, s.Index)
	}
	if err := r.compare(peers.Compare); err != nil {
		return nil, err
	}
	if err := r.checkVoters(ctx, peers); err != nil { // fail before a long replay
		return nil, err
	}
	if r.IsBesideCluster() {
		r.notef("This node holds another history than its cluster from log index %d, and that cluster still runs. Use the recovered node only to inspect or export its data.", r.Report.forkIndex)
	}
	probed := r.votersByAddr(peers.Ask)
	if err := r.replay(); err != nil {
		return nil, err
	}
	if err := r.checkSoleVoter(); err != nil {
		return nil, err
	}
	if err := r.checkAccess(); err != nil {
		return nil, err
	}
	if maps.Equal(probed, r.votersByAddr(peers.Ask)) {
		return r, nil
	}
	wasBeside := r.IsBesideCluster()
	// Probe again, because the replayed state has revealed more addresses of voters.
	if err := r.checkVoters(ctx, peers); err != nil {
		return nil, err
	}
	// The notes so far were written for the result of the first probe, and would now be wrong.
	if r.IsBesideCluster() != wasBeside {
		return nil, errors.New("the other voters answered only one of two probes; stop them, or pass their Raft addresses to --ask; nothing was changed")
	}
	return r, nil
}

// Close unlocks the directory.
func (r *Recovery) Close() { r.release() }

func (r *Recovery) stores(name string) string {
	return filepath.Join(r.dir, r.Report.id.StoresIn, name)
}

// compare returns an error if any of the given data directories has a more up-to-date log.
func (r *Recovery) compare(dirs []string) error {
	mine := r.Report
	for _, dir := range dirs {
		r.plan.progressf("Checking %s.", dir)
		other, err := r.checkOther(dir)
		if err != nil {
			return err
		}
		if other.ClusterID != mine.ClusterID {
			return fmt.Errorf("%s belongs to cluster %s, not to %s", dir, other.ClusterID, mine.ClusterID)
		}
		a, b := other.Last(), mine.Last()
		if len(other.Findings) == 0 && (a.Term > b.Term || a.Term == b.Term && a.Index > b.Index) {
			return fmt.Errorf("%s has a newer log: its last entry is (term %d, index %d), but this node's is (term %d, index %d); recover that data dir instead; nothing was changed",
				dir, a.Term, a.Index, b.Term, b.Index)
		}
		r.othersApplied = max(r.othersApplied, other.applied())
	}
	return nil
}

func (r *Recovery) checkOther(dir string) (*Report, error) {
	release, err := datadir.LockShared(dir)
	if err != nil {
		return nil, err
	}
	defer release()
	return check(dir, &r.plan)
}
