package offline

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/fsm"
)

// Recovery makes the node of one data directory the only voter of a new cluster, after a
// majority of the old one was lost permanently, or to remove a poison entry.
// The new cluster has its own UUID. The members
// that are left of the old one might still form a majority, and no handshake ever lets them
// into the new one. Before Apply, only the crash file is written.
type Recovery struct {
	Report *Report  // of the directory
	Alive  []string // other voters that answered, as "id at address"
	// Notes tell the operator what the plan leaves out, one sentence or two each.
	Notes []string
	// Unfinished is the old cluster of an earlier recovery that was cut off after the
	// directory had become the new cluster's. Then Apply only does what was left to do.
	// It is empty if there is no such recovery.
	Unfinished string

	dir           string
	plan          Plan
	base          SnapshotReport   // where the replay starts; zero for the empty state
	othersApplied uint64           // an index that one of the compared nodes has applied
	old           datadir.Identity // what is replaced, or was
	machine       *fsm.Machine     // all that the plan keeps, applied
	release       func()
	crash         func(step string) error // see take
}

// OpenRecovery reads the data directory of a stopped node, which must be sound. It asks the
// other voters whether they live, at the addresses in the directory and at those that it is
// told. It returns an error if this node and those that answer are a majority, or if any
// answers while the plan leaves something out. Then it replays the log. Close it at the end.
func OpenRecovery(ctx context.Context, dir string, around Around, plan Plan) (_ *Recovery, err error) {
	release, err := datadir.HoldToChange(dir)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			release()
		}
	}()
	r := &Recovery{dir: dir, plan: plan, machine: fsm.New(), release: release}
	plan.progressf("Checking %s.", dir)
	if r.Report, err = check(dir, &plan); err != nil {
		return nil, err
	}
	switch {
	case len(r.Report.Findings) > 0:
		return nil, fmt.Errorf("this data dir is not sound: %s", r.Report.Findings[0])
	case r.Report.State == datadir.Left:
		return nil, fmt.Errorf("%s was removed from cluster %s, which went on without it: %s is out of date, and the cluster may have other voters by now; recover the data dir of a member, nothing was changed",
			r.Report.NodeID, r.Report.ClusterID, dir)
	case r.Report.State == datadir.Pristine || r.Report.Last().Index == 0:
		return nil, fmt.Errorf("%s holds nothing to recover: its node never took part in a cluster", dir)
	}
	if err := r.resume(); err != nil || r.Unfinished != "" {
		return r, err
	}
	if err := r.compare(around.Compare); err != nil {
		return nil, err
	}
	if err := r.askAround(ctx, around); err != nil { // fail before a long replay
		return nil, err
	}
	asked := r.owners(around.Ask)
	if err := r.replay(); err != nil {
		return nil, err
	}
	if maps.Equal(asked, r.owners(around.Ask)) {
		return r, nil
	}
	return r, r.askAround(ctx, around) // the replicated state knows further addresses
}

// Close lets the directory go.
func (r *Recovery) Close() { r.release() }

func (r *Recovery) stores(name string) string {
	return filepath.Join(r.dir, r.Report.id.StoresIn, name)
}

// compare returns an error if the data directory of another node has a longer log.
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
			return fmt.Errorf("%s holds more: its last entry is (term %d, index %d), and this one's is (term %d, index %d); recover that one instead, nothing was changed",
				dir, a.Term, a.Index, b.Term, b.Index)
		}
		r.othersApplied = max(r.othersApplied, other.applied())
	}
	return nil
}

func (r *Recovery) checkOther(dir string) (*Report, error) {
	release, err := datadir.HoldToRead(dir)
	if err != nil {
		return nil, err
	}
	defer release()
	return check(dir, &r.plan)
}
