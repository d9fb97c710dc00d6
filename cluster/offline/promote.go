package offline

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"
	"uuid"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// promotedPrefix is like recoveredPrefix, for a directory that a Switcher has moved.
const promotedPrefix = "promoted-"

// A Switcher moves a data directory to another cluster on behalf of the node that has just stopped on it. The
// node has already checked its peers. Each move is a Recovery, with the same commit point.
type Switcher struct {
	Dir     string
	Keys    *keyring.Keyring // see Plan
	Scratch *fsm.Tiering     // see Plan

	crash func(step string) error // see runSteps
}

// Promote makes the node the only voter of a new cluster, and the learners in p its non-voters. state is the
// stopped node's state, which saves loading it again, or nil.
func (s *Switcher) Promote(p *api.PromoteRequest, state *fsm.Machine) error {
	r, err := s.open()
	if err != nil {
		return err
	}
	defer r.Close()
	if r.Report, err = check(s.Dir, &r.plan); err != nil {
		return err
	}
	switch {
	case len(r.Report.Findings) > 0:
		return fmt.Errorf("data dir check failed: %s", r.Report.Findings[0])
	case r.Report.ClusterID != p.Cluster || r.Report.State == datadir.Left && !r.old.IsStandby():
		return fmt.Errorf("%s is no longer a member of cluster %s", r.Report.NodeID, p.Cluster)
	case state != nil && state.Applied().Index >= newestSnapshot(r.Report).Index:
		r.resume = state
	}
	if err := r.replay(); err != nil {
		return err
	}
	if len(r.Risks) > 0 && !p.HasGroups && !p.NoGroups { // a plan without edits has only OtherGroups
		return errors.New("cross-slot is refuse, so groups may have been added after the end of this node's log; name their learners too, or add --no-other-groups")
	}
	id := r.newIdentity(uuid.NewV4().String(), promotedPrefix)
	members, record := r.promotion(id, p)
	timeline := r.branch(system.Branch{Cluster: id.Cluster, Cause: system.CausePromote, Time: record.Time, Run: p.Attempt}, members)
	if err := r.machine.Promote(id.Cluster, members, record, p.HasGroups); err != nil {
		return err
	}
	r.machine.SetTimeline(timeline)
	r.machine.SkipLostTokens(time.Now().UnixMicro())
	first := Position{r.machine.Applied().Index, r.Report.Last().Term}
	id.Provenance = datadir.NewProvenance("promote", p.Cluster, first.Index)
	id.Provenance.ClientUser, id.Provenance.ClientAddress = p.User, p.Address
	return r.commit(id, max(r.Report.Term, first.Term), func(stores string) error {
		return newStores{stores, id, s.Keys}.writeSnapshot(r.machine, first)
	})
}

// promotion returns the new cluster's members, and the record that makes it notify the old ones.
func (r *Recovery) promotion(id datadir.Identity, p *api.PromoteRequest) ([]system.Member, system.Promotion) {
	record := system.Promotion{Node: id.NodeID, Index: r.Report.Last().Index, Time: time.Now().UnixMilli(), User: p.User, Address: p.Address}
	if !p.RecoveryPoint.IsZero() {
		record.RecoveryPoint = p.RecoveryPoint.UnixMilli()
	}
	members := []system.Member{r.firstMember(id)}
	for _, m := range p.Learners {
		m.Learner, m.Dir = false, uuid.NewV4().String()
		members = append(members, m)
		record.Pending = append(record.Pending, system.OldMember{ID: m.ID, Raft: m.Raft, Cluster: p.Cluster, Index: record.Index, NewDir: m.Dir})
	}
	record.Pending = append(record.Pending, r.leftBehind(members)...)
	return members, record
}

// Join moves the node's data aside, and leaves the node waiting for the leader of another cluster.
func (s *Switcher) Join(to api.Switch) error {
	r, err := s.open()
	if err != nil {
		return err
	}
	defer r.Close()
	id := r.newIdentity(to.Dir, promotedPrefix)
	id.State, id.Cluster, id.Seeds, id.Bootstrapped = datadir.Joiner, to.Cluster, []string{to.Seed}, false
	if to.Provisional {
		id.Fallback = &datadir.Fallback{
			Cluster: r.old.Cluster, Successor: datadir.Successor{Cluster: to.Cluster, Index: to.Index, Addresses: to.Addresses, Standby: true},
		}
	}
	// With a term, the node counts as admitted. It would otherwise ask at its --join addresses, which lead to
	// the old cluster.
	return r.commit(id, 1, func(string) error { return nil })
}

// Check returns an error if the directory is in no state to be moved. The node may be running.
func (s *Switcher) Check() error {
	_, err := s.inspect(nil)
	return err
}

// Finish completes a move that was interrupted after its commit point. Call it before a node starts. It leaves
// a directory that it cannot read or lock to the node, which reports the problem.
func (s *Switcher) Finish() error {
	id, err := datadir.ReadIdentity(filepath.Join(s.Dir, datadir.IdentityFile))
	if err != nil || !strings.HasPrefix(id.StoresIn, promotedPrefix) {
		return nil
	}
	release, err := datadir.LockExclusive(s.Dir)
	if err != nil {
		return nil
	}
	defer release()
	r := s.newRecovery(id, release)
	if r.detectUnfinished() != nil || r.Unfinished == "" {
		return nil
	}
	return runSteps("promote", r.archiveSteps(id), s.crash)
}

// open locks the directory. The caller must Close the result.
func (s *Switcher) open() (*Recovery, error) {
	release, err := datadir.LockExclusive(s.Dir)
	if err != nil {
		return nil, err
	}
	r, err := s.inspect(release)
	if err != nil {
		release()
		return nil, err
	}
	return r, nil
}

// inspect reads the directory's identity, and checks that no other move is in the way.
func (s *Switcher) inspect(release func()) (*Recovery, error) {
	id, err := datadir.ReadIdentity(filepath.Join(s.Dir, datadir.IdentityFile))
	r := s.newRecovery(id, release)
	if err == nil {
		err = r.detectUnfinished()
	}
	if err == nil && r.Unfinished != "" {
		err = errors.New("an earlier raftkv recover was interrupted; run it again")
	}
	return r, err
}

func (s *Switcher) newRecovery(id datadir.Identity, release func()) *Recovery {
	return &Recovery{Report: &Report{id: id}, dir: s.Dir, command: "promote", plan: Plan{Keys: s.Keys, Scratch: s.Scratch}, release: release, crash: s.crash}
}
