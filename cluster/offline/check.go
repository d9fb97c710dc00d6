// Package offline operates on the data directory of a stopped node. Check verifies it, List prints
// its log, and Migrate converts the log format. Recovery and Restore make the node the sole voter
// of a new cluster. The package runs no node; it contacts peers only to see whether they are alive.
// Package cluster does not depend on it.
package offline

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cluster/sys/statfs"
	"github.com/raftkv/raftkv/fsm/entry"
)

// Check verifies a stopped node's data directory without modifying it. Corruption is reported in
// Report.Findings; an error means that the directory could not be read at all, as when a key is
// missing. Its memory does not grow with the data.
func Check(dir string, keys *keyring.Keyring) (*Report, error) {
	release, err := datadir.LockShared(dir)
	if err != nil {
		return nil, err
	}
	defer release()
	r, err := check(dir, &Plan{Keys: keys})
	if err == nil {
		r.loadSnapshot()
	}
	// The fork is reported here and not in check, because recovery also calls check, and a fork must not hinder it.
	if err == nil && r.forkIndex > 0 {
		r.addFinding(fmt.Errorf("%s: this node %s", filepath.Join(dir, datadir.DivergedFile), api.DescribeFork(r.forkIndex)))
	}
	return r, err
}

func check(dir string, plan *Plan) (*Report, error) {
	r := &Report{DataDir: dir, Snapshots: []SnapshotReport{}, Addresses: map[string]string{}, Findings: []string{}, plan: plan}
	id, err := datadir.ReadIdentity(filepath.Join(dir, datadir.IdentityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s contains no %s: it is not a RaftKV data dir, or the file was removed; restore the file from a backup, or start a new node with another --node-id and --data-dir", dir, datadir.IdentityFile)
	}
	if err != nil {
		r.addFinding(err)
		id = datadir.Identity{StoresIn: id.StoresIn, StoresCreated: true}
	}
	if err := datadir.CheckKeys(dir, plan.Keys); err != nil {
		return nil, err
	}
	r.id = id
	r.NodeID, r.ClusterID, r.State = id.NodeID, id.Cluster, id.State
	r.Crashes = poison.ReadHistory(dir, id.Cluster)
	r.readAddresses(filepath.Join(dir, datadir.PeersFile))
	mark, _ := datadir.ReadDivergence(filepath.Join(dir, datadir.DivergedFile), id.Cluster) // an unreadable marker counts too
	if r.forkIndex = mark.ForkIndex(); mark != nil && r.forkIndex == 0 {
		r.addFinding(fmt.Errorf("%s: this node's state has diverged from its peers; start it and run RAFT.REBUILD, or delete this file if no other replica is left", filepath.Join(dir, datadir.DivergedFile)))
	}
	if free, _, err := statfs.Space(dir); err == nil {
		r.FreeBytes = uint64(free)
	}
	if id.StoresCreated {
		r.readStores(filepath.Join(dir, id.StoresIn))
	}
	return r, nil
}

func (r *Report) withKeys() logstore.Option { return logstore.WithKeys(r.plan.Keys) }

func (r *Report) addFinding(err error) { r.Findings = append(r.Findings, err.Error()) }

// readAddresses reads the address book, which is only a hint and safe to delete.
func (r *Report) readAddresses(path string) {
	addresses, err := datadir.ReadAddresses(path)
	switch {
	case err == nil:
		r.Addresses = addresses
	case !errors.Is(err, fs.ErrNotExist):
		r.addFinding(fmt.Errorf("%s cannot be read (%v); delete it, and the node will relearn the addresses", path, err))
	}
}

// readStores reads the vote, snapshots and log.
func (r *Report) readStores(dir string) {
	votes, err := logstore.ReadVote(filepath.Join(dir, datadir.VoteFile), r.ClusterID)
	if err != nil {
		r.addFinding(err)
	} else {
		defer votes.Close()
		r.readVote(votes)
	}
	newest, err := r.readSnapshots(filepath.Join(dir, datadir.SnapshotDir), votes)
	if err != nil {
		r.addFinding(err)
	}
	r.readLog(dir, newest)
}

func (r *Report) readVote(votes *logstore.VoteStore) {
	r.Term, _ = votes.GetUint64([]byte("CurrentTerm")) // 0 if absent; ReadVote has verified the values
	r.Vote.Term, _ = votes.GetUint64([]byte("LastVoteTerm"))
	candidate, _ := votes.Get([]byte("LastVoteCand"))
	r.Vote.Candidate = string(candidate)
}

// readSnapshots verifies all snapshots and returns the last entry of the newest.
func (r *Report) readSnapshots(dir string, votes *logstore.VoteStore) (newest logstore.EntryID, err error) {
	snaps, ids, err := logstore.ReadSnapshots(dir, r.withKeys())
	if err != nil {
		return newest, err
	}
	for i, id := range ids {
		meta, in, err := (&coldstore.Snapshots{Snapshots: snaps}).Open(id)
		if err == nil {
			_, err = io.Copy(io.Discard, in)
			in.Close()
		}
		s := SnapshotReport{File: filepath.Join(dir, id), Intact: err == nil}
		switch coldDamage := errors.Is(err, coldstore.ErrDamaged); {
		case coldDamage && r.plan.DropLostKeys:
			s.coldDamage, err = true, nil
		case err != nil && i > 0 && !errors.Is(err, logstore.ErrNoKey):
			err = fmt.Errorf("%w; this snapshot is not the newest, so the node does not need it: delete it", err)
		case coldDamage:
			err = fmt.Errorf("%w; if no other member has the data, %s", err, coldstore.SalvageAdvice(r.DataDir))
		}
		if err != nil {
			r.addFinding(err)
		}
		if meta != nil {
			s.Index, s.Term, s.Bytes = meta.Index, meta.Term, meta.Size
			r.setConfiguration(meta.ConfigurationIndex, meta.Configuration)
			if meta.Index > newest.Index {
				newest = logstore.EntryID{Index: meta.Index, Term: meta.Term}
			}
		}
		r.Snapshots = append(r.Snapshots, s)
	}
	if votes == nil {
		return newest, nil
	}
	return newest, snaps.CheckNewest(votes)
}

// logKind returns the log format named in identity.json or, if that file is corrupt, the format
// found on disk.
func (r *Report) logKind(dir string) logstore.Kind {
	kind := r.id.LogKind()
	if found, err := logstore.Find(dir); r.id.Sum == "" && r.id.UUID == "" && err == nil && len(found) == 1 {
		kind = found[0]
	}
	if logstore.CheckKind(kind) != nil {
		return logstore.Bolt
	}
	return kind
}

// readLog verifies the log, unless it conflicts with the newest snapshot.
func (r *Report) readLog(dir string, newest logstore.EntryID) {
	kind := r.logKind(dir)
	path := kind.Path(dir)
	r.Log.Store = kind
	logs, err := kind.Read(dir, r.ClusterID, r.withKeys())
	if err != nil {
		r.addFinding(err)
		return
	}
	defer logs.Close()
	r.Log.Bytes, _ = logs.Bytes() // cannot fail on a log that was just opened
	err = logstore.EachAfterSnapshot(logs, newest, func(l *raft.Log) error {
		if err := r.checkEntry(l); err != nil {
			return fmt.Errorf("%s: entry %d cannot be read (%w); use the version of raftkv that wrote it, or restore this node from its peers", path, l.Index, err)
		}
		return nil
	})
	if err != nil {
		r.addFinding(err)
	}
}

func (r *Report) checkEntry(l *raft.Log) error {
	switch l.Type {
	case raft.LogCommand:
		if _, err := entry.Decode(l.Data); err != nil && r.plan.keeps(l.Index) {
			return err
		}
	case raft.LogConfiguration:
		c, err := decodeConfiguration(l.Data)
		if err != nil {
			return err
		}
		r.setConfiguration(l.Index, c)
	}
	if r.Log.Entries == 0 {
		r.Log.First = Position{l.Index, l.Term}
	}
	r.Log.Last = Position{l.Index, l.Term}
	r.Log.Entries++
	return nil
}

// decodeConfiguration is raft.DecodeConfiguration with an error instead of a panic.
func decodeConfiguration(data []byte) (c raft.Configuration, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	return raft.DecodeConfiguration(data), nil
}

func (r *Report) setConfiguration(index uint64, c raft.Configuration) {
	if index < r.Configuration.Index {
		return
	}
	r.Configuration = ConfigReport{Index: index, Voters: []string{}, Learners: []string{}}
	for _, s := range c.Servers {
		if s.Suffrage == raft.Voter {
			r.Configuration.Voters = append(r.Configuration.Voters, string(s.ID))
		} else {
			r.Configuration.Learners = append(r.Configuration.Learners, string(s.ID))
		}
	}
}
