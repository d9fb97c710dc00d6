package offline

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// recoveredPrefix is the name prefix of the subdirectory that holds a recovered node's stores. The
// new cluster's UUID follows it.
const recoveredPrefix = "recovered-"

// Apply bootstraps the new cluster and returns its UUID. It writes the new stores next to the old
// and switches by atomically replacing identity.json. A crash before the switch leaves the old
// state intact; after it, the next Recovery finishes the cleanup (see Unfinished).
func (r *Recovery) Apply() (string, error) {
	if r.Unfinished != "" {
		return r.Report.ClusterID, runSteps("recover", r.archiveSteps(r.Report.id), r.crash)
	}
	id := r.newIdentity(uuid.NewV4().String(), recoveredPrefix)
	id.Provenance = datadir.NewProvenance("recover", r.Report.ClusterID, r.Report.Last().Index)
	// The term and vote are carried over, so that the term never decreases.
	return id.Cluster, r.commit(id, max(r.Report.Term, r.Report.Last().Term), func(stores string) error { return r.writeSnapshot(stores, id) })
}

// commit creates the stores for id, lets fill add a snapshot, and then switches the directory to them.
func (r *Recovery) commit(id datadir.Identity, term uint64, fill func(stores string) error) error {
	stores := filepath.Join(r.dir, id.StoresIn)
	orClean := func(err error) error { // partial stores would keep the disk full
		if err != nil {
			err = errors.Join(err, r.clean())
		}
		return err
	}
	steps := []step{
		{"clean", r.clean},
		{"vote", func() error { return orClean(r.writeVote(stores, id, term)) }},
		{"log", func() error { return orClean(newStores{stores, id, r.plan.Keys}.writeLog()) }},
		{"snapshot", func() error { return orClean(fill(stores)) }},
		{"note", func() error { return orClean(r.saveOldIdentity(id.StoresIn)) }},
		{"sync", func() error {
			return errors.Join(atomicfile.SyncDir(stores), atomicfile.SyncDir(r.dir))
		}},
		{"identity", func() error { return datadir.WriteIdentity(filepath.Join(r.dir, datadir.IdentityFile), id) }},
	}
	return runSteps(r.command, append(steps, r.archiveSteps(id)...), r.crash)
}

// newIdentity returns the node's identity in a new cluster with the given UUID. prefix starts the name
// of the subdirectory for its stores.
func (r *Recovery) newIdentity(cluster, prefix string) datadir.Identity {
	old := r.Report.id
	id := datadir.Identity{
		Format: old.Format, NodeID: old.NodeID, UUID: cluster, State: datadir.Bootstrapper,
		StoresCreated: true, Bootstrapped: true, LogStore: old.LogStore, Former: old.Former, ClusterVersion: old.ClusterVersion,
		StoredSecrets: old.StoredSecrets, // the other groups, and the nodes to retire, still have them
	}
	// A cluster has the UUID of the directory that bootstrapped it, so the directory needs a new
	// UUID. If the old bootstrapper kept its UUID in a new cluster, Identity.RulesOut would wrongly
	// report that the old cluster never existed.
	id.Cluster, id.StoresIn = id.UUID, prefix+id.UUID
	if old.UUID != old.Cluster { // the node was a joiner; RulesOut must stay true for its old UUID
		id.Former = append(slices.Clone(id.Former), old.UUID)
	}
	return id
}

// clean removes the leftovers of interrupted attempts.
func (r *Recovery) clean() error {
	files, err := os.ReadDir(r.dir)
	for _, f := range files {
		if name := f.Name(); name != r.Report.id.StoresIn && (strings.HasPrefix(name, recoveredPrefix) || strings.HasPrefix(name, promotedPrefix)) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(r.dir, name)))
		}
	}
	return err
}

func (r *Recovery) writeVote(stores string, id datadir.Identity, term uint64) error {
	if err := os.Mkdir(stores, 0o700); err != nil {
		return err
	}
	return writeVote(stores, id, term, r.Report.Vote)
}

func writeVote(stores string, id datadir.Identity, term uint64, last VoteReport) error {
	votes, err := logstore.CreateVote(filepath.Join(stores, datadir.VoteFile), id.Cluster)
	if err != nil {
		return err
	}
	err = votes.SetUint64([]byte("CurrentTerm"), term)
	if err == nil && last.Term > 0 {
		err = votes.SetUint64([]byte("LastVoteTerm"), last.Term)
		if err == nil {
			err = votes.Set([]byte("LastVoteCand"), []byte(last.Candidate))
		}
	}
	return errors.Join(err, votes.Close())
}

// newStores writes the log and the snapshot of a new cluster's first node.
type newStores struct {
	dir  string
	id   datadir.Identity
	keys *keyring.Keyring // nil for plaintext
}

func (s newStores) writeLog() error {
	logs, err := s.id.LogKind().Create(s.dir, s.id.Cluster, logstore.WithKeys(s.keys))
	if err != nil {
		return err
	}
	return logs.Close()
}

// writeSnapshot rebinds the state to the new cluster and writes it as a snapshot at the old log's
// last index.
func (r *Recovery) writeSnapshot(stores string, id datadir.Identity) error {
	members := []system.Member{r.firstMember(id)}
	timeline := r.branch(system.Branch{Cluster: id.Cluster, Cause: system.CauseRecover, Time: time.Now().UnixMilli()}, members)
	rebootstrap := r.machine.Rebootstrap
	// The node's group is still running, so this copy can never rejoin a sharded cluster as that group.
	if r.IsBesideCluster() {
		rebootstrap = r.machine.RebootstrapAlone
	}
	if err := rebootstrap(id.Cluster, members); err != nil {
		return err
	}
	r.machine.SetTimeline(timeline)
	r.machine.SkipLostTokens(time.Now().UnixMicro())
	return newStores{stores, id, r.plan.Keys}.writeSnapshot(r.machine, r.Report.Last())
}

// firstMember returns the node's record in the new cluster.
func (r *Recovery) firstMember(id datadir.Identity) system.Member {
	me, _ := r.machine.Member(id.NodeID) // zero if the node never applied the entry that added it to the cluster
	me.ID, me.Learner, me.Dir = id.NodeID, false, id.UUID
	return me
}

// writeSnapshot writes m as a snapshot in whose configuration only this node votes.
func (s newStores) writeSnapshot(m *fsm.Machine, last Position) (err error) {
	stores, id := s.dir, s.id
	votes, err := logstore.OpenVote(filepath.Join(stores, datadir.VoteFile), id.Cluster)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, votes.Close()) }()
	snaps, err := logstore.OpenSnapshots(filepath.Join(stores, datadir.SnapshotDir), 1, nil, logstore.WithKeys(s.keys))
	if err != nil {
		return err
	}
	if err := snaps.TrackNewest(votes); err != nil {
		return err
	}
	singleVoter := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(id.NodeID), Address: raft.ServerAddress(id.NodeID),
	}}}
	for _, other := range m.Members() {
		if other.ID != id.NodeID {
			singleVoter.Servers = append(singleVoter.Servers, raft.Server{Suffrage: raft.Nonvoter, ID: raft.ServerID(other.ID), Address: raft.ServerAddress(other.ID)})
		}
	}
	sink, err := snaps.Create(raft.SnapshotVersionMax, last.Index, last.Term, singleVoter, last.Index, nil)
	if err != nil {
		return err
	}
	if _, err := m.Snapshot().WriteValidated(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}
