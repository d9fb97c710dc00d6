package offline

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/google/uuid"
	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// recoveredPrefix and the new cluster's UUID name the directory, below the data directory,
// that holds a recovered node's stores.
const recoveredPrefix = "recovered-"

// Apply founds the new cluster and returns its UUID. It makes everything beside what is
// there, and one rename of identity.json switches over. So after a crash the directory is as
// it was, or it is the new cluster's, and then the next Recovery does the rest (Unfinished).
func (r *Recovery) Apply() (string, error) {
	if r.Unfinished != "" {
		return r.Report.ClusterID, take("recover", r.tidying(r.Report.id.StoresIn), r.crash)
	}
	id := r.founder()
	stores := filepath.Join(r.dir, id.StoresIn)
	steps := []step{
		{"clean", func() error { return r.clean() }},
		{"vote", func() error { return r.writeVote(stores, id) }},
		{"log", func() error { return writeLog(stores, id) }},
		{"snapshot", func() error { return r.writeSnapshot(stores, id) }},
		{"note", func() error { return r.note(id.StoresIn) }},
		{"sync", func() error {
			return errors.Join(atomicfile.SyncDir(stores), atomicfile.SyncDir(r.dir))
		}},
		{"identity", func() error { return datadir.WriteIdentity(filepath.Join(r.dir, datadir.IdentityFile), id) }},
	}
	return id.Cluster, take("recover", append(steps, r.tidying(id.StoresIn)...), r.crash)
}

// founder is the identity of the new cluster's founder.
func (r *Recovery) founder() datadir.Identity {
	old := r.Report.id
	id := datadir.Identity{
		Format: old.Format, NodeID: old.NodeID, UUID: uuid.NewString(), State: datadir.Founded,
		Stores: true, Bootstrapped: true, LogStore: old.LogStore, Former: old.Former, ClusterVersion: old.ClusterVersion,
	}
	// Like every founder's directory, this one has its cluster's UUID. With its old UUID it
	// would prove that the old cluster was never founded (Identity.Voids).
	id.Cluster, id.StoresIn = id.UUID, recoveredPrefix+id.UUID
	if old.UUID != old.Cluster { // it joined the old cluster: what it proves of its own UUID must last
		id.Former = append(slices.Clone(id.Former), old.UUID)
	}
	return id
}

// clean removes what an attempt that was cut off left behind.
func (r *Recovery) clean() error {
	found, err := filepath.Glob(filepath.Join(r.dir, recoveredPrefix+"*"))
	if err != nil {
		return err
	}
	for _, path := range found {
		if filepath.Base(path) != r.Report.id.StoresIn {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

// writeVote carries term and vote over, so that the term never goes back.
func (r *Recovery) writeVote(stores string, id datadir.Identity) error {
	if err := os.Mkdir(stores, 0o700); err != nil {
		return err
	}
	return writeVote(stores, id, max(r.Report.Term, r.Report.Last().Term), r.Report.Vote)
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

func writeLog(stores string, id datadir.Identity) error {
	logs, err := id.LogKind().Create(stores, id.Cluster)
	if err != nil {
		return err
	}
	return logs.Close()
}

// writeSnapshot makes the state the new cluster's and writes it. The snapshot ends where the old
// log ended, and the indexes go on from there.
func (r *Recovery) writeSnapshot(stores string, id datadir.Identity) error {
	me, _ := r.machine.Member(id.NodeID) // none, if it was added and never heard of that
	me.ID, me.Learner, me.Dir = id.NodeID, false, id.UUID
	if err := r.machine.Refound(id.Cluster, []system.Member{me}); err != nil {
		return err
	}
	return writeSnapshot(stores, id, r.machine, r.Report.Last())
}

// writeSnapshot writes a state with a configuration of one voter.
func writeSnapshot(stores string, id datadir.Identity, m *fsm.Machine, last Place) (err error) {
	votes, err := logstore.OpenVote(filepath.Join(stores, datadir.VoteFile), id.Cluster)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, votes.Close()) }()
	snaps, err := logstore.OpenSnapshots(filepath.Join(stores, datadir.SnapshotDir), 1, nil)
	if err != nil {
		return err
	}
	if err := snaps.Guard(votes); err != nil {
		return err
	}
	alone := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(id.NodeID), Address: raft.ServerAddress(id.NodeID),
	}}}
	sink, err := snaps.Create(raft.SnapshotVersionMax, last.Index, last.Term, alone, last.Index, nil)
	if err != nil {
		return err
	}
	if _, err := m.Snapshot().WriteValidated(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}
