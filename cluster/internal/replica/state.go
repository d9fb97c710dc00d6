// Package replica holds the local Raft replica's state: its identity, the hashicorp/raft instance,
// the applied index, the timeouts and the health of its disk. It runs no goroutines of its own and
// never contacts a peer.
package replica

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/internal/timing"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// State is the local replica's view of Raft: its identity, the latest configuration, and how far the
// log has been applied. It is safe for concurrent use.
type State struct {
	// These fields are set before Start and are read-only afterward.
	ID                           string
	MaxVersion                   uint64 // newest cluster version that this binary supports
	InitialVersion               uint64 // version of a cluster that this node bootstraps
	RaftAddr, RESPAddr, HTTPAddr string // advertised addresses
	Machine                      *fsm.Machine
	Dir                          *datadir.Dir
	RequiresLogin                bool // see api.CheckAuthor

	Raft    atomic.Pointer[RaftNode] // nil while the node is uninitialized
	Loading atomic.Bool              // the stored state has not been restored yet
	// Rebuilding, if set, reports whether the search indexes have yet to catch up with the loaded state.
	Rebuilding atomic.Pointer[func(replaying bool) bool]
	// Reloading is set while Reload runs, and permanently if it fails.
	Reloading atomic.Bool
	Applied   Applied
	Timings   timing.Recorder
	Changed   task.Signal // fires when the leader, the membership or this node's ability to serve changes
}

// Applied tracks how far the log has been applied. Its signal fires when the index or the log clock
// advances.
type Applied struct {
	task.Signal
	Index    atomic.Uint64 // last entry applied and replied to
	Restored atomic.Uint64 // index of the last restored snapshot
	// Boot is the last log index at startup, lowered if the log is truncated. Entries up to this
	// index are being replayed rather than applied for the first time.
	Boot   atomic.Uint64
	Busy   atomic.Bool // the Machine is applying an entry
	Broken atomic.Bool // an entry failed to apply, so no later entry is applied
	// Overtaken is set while committed entries have waited here much longer than another voter took to apply them.
	// Stuck is set once none has been applied for a long time. peer.Monitor maintains both.
	Overtaken, Stuck atomic.Bool
}

// truncated records that the log was truncated at the given index, so that new entries at or after
// it are not treated as replays.
func (a *Applied) truncated(from uint64) {
	for old := a.Boot.Load(); from > 0 && from <= old && !a.Boot.CompareAndSwap(old, from-1); old = a.Boot.Load() {
	}
}

// AwaitApplied waits until this node has applied index.
func (s *State) AwaitApplied(ctx context.Context, index uint64) error {
	return s.Applied.Until(ctx, func() bool { return s.Applied.Index.Load() >= index })
}

// CheckAuthor calls api.CheckAuthor for this node.
func (s *State) CheckAuthor(author *system.Stamp) error {
	return api.CheckAuthor(s.Machine.Users(), s.RequiresLogin, author)
}

// Identity returns this node's identity and the state of its data directory.
func (s *State) Identity() datadir.Identity { return s.Dir.Identity() }

// WireIdentity returns the identity that this node presents in handshakes.
func (s *State) WireIdentity() transport.Identity {
	id := s.Identity()
	if id.State == datadir.Uninitialized {
		return transport.Identity{ID: id.NodeID}
	}
	return transport.Identity{ID: id.NodeID, Cluster: id.Cluster}
}

// Self returns this node's member record with its advertised addresses.
func (s *State) Self() system.Member {
	m := s.SelfAsVoter()
	if known, ok := s.Machine.Member(m.ID); ok {
		m.Learner = known.Learner
	}
	return m
}

// SelfAsVoter is like Self for a node known to be a voter. It avoids the state machine's lock.
func (s *State) SelfAsVoter() system.Member {
	return system.Member{
		ID: s.ID, Raft: s.RaftAddr, RESP: s.RESPAddr, HTTP: s.HTTPAddr,
		Dir: s.Dir.Name(),
	}
}

// LeaderTerm identifies a leader and its term.
type LeaderTerm struct {
	Leader string
	Term   uint64
}

// LeaderTerm returns the current leader and term, if a leader is known.
func (s *State) LeaderTerm() (now LeaderTerm, known bool) {
	r := s.Raft.Load()
	if r == nil {
		return LeaderTerm{}, false
	}
	for {
		_, before := r.LeaderWithID()
		now = LeaderTerm{string(before), r.CurrentTerm()}
		// hashicorp/raft clears the leader before it changes the term, so if the leader is
		// unchanged, it is the leader of the term that was just read.
		if _, after := r.LeaderWithID(); before == after {
			return now, before != ""
		}
	}
}

// Term returns Raft's current term, or 0 if Raft has not started.
func (s *State) Term() uint64 {
	if r := s.Raft.Load(); r != nil {
		return r.CurrentTerm()
	}
	return 0
}

var errNoSnapshot = errors.New("this node has no snapshot")

// OpenSnapshot opens the newest snapshot.
func (s *State) OpenSnapshot() (*raft.SnapshotMeta, io.ReadCloser, error) {
	r := s.Raft.Load()
	if r == nil {
		return nil, nil, errNoSnapshot
	}
	metas, err := r.Snaps.List()
	if len(metas) == 0 {
		return nil, nil, cmp.Or(err, errNoSnapshot)
	}
	return r.Snaps.Open(metas[0].ID)
}

// Servers returns the latest Raft configuration, committed or not. hashicorp/raft does not expose
// the configuration's index, so the prevIndex argument of AddVoter and RemoveServer cannot be used;
// the leader serializes changes with a lock instead.
func (s *State) Servers() []raft.Server {
	r := s.Raft.Load()
	if r == nil {
		return nil
	}
	f := r.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return f.Configuration().Servers
}

// Voters returns the IDs of all voters, including this node.
func (s *State) Voters() (ids []string) {
	for _, srv := range s.Servers() {
		if srv.Suffrage == raft.Voter {
			ids = append(ids, string(srv.ID))
		}
	}
	return ids
}

// OtherVoters returns the IDs of all voters except this node.
func (s *State) OtherVoters() []string {
	return slices.DeleteFunc(s.Voters(), func(id string) bool { return id == s.ID })
}

// InConfig reports whether id is in the latest configuration.
func (s *State) InConfig(id string) bool {
	return slices.ContainsFunc(s.Servers(), func(srv raft.Server) bool { return string(srv.ID) == id })
}

// IsNonvoter reports whether id is in the latest configuration without a vote.
func (s *State) IsNonvoter(id string) bool {
	return slices.ContainsFunc(s.Servers(), func(srv raft.Server) bool { return string(srv.ID) == id && srv.Suffrage != raft.Voter })
}

// ReadLog reads the entry at index, and reports whether Raft has appended it and it could be read.
func (s *State) ReadLog(index uint64, e *raft.Log) bool {
	r := s.Raft.Load()
	return r != nil && index <= r.LastIndex() && r.Guarded.GetLog(index, e) == nil
}

// MemberTimings returns the node's timings, without those of former members.
func (s *State) MemberTimings() api.Timings {
	s.Timings.Retain(s.InConfig)
	return s.Timings.Timings(time.Now())
}

// ReplicatesTo reports whether this node is the leader in the given term and the given node is in
// its configuration.
func (s *State) ReplicatesTo(id string, term uint64) bool {
	r := s.Raft.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term && s.InConfig(id)
}

// HasPeers reports whether the cluster has another member.
func (s *State) HasPeers() bool { return len(s.Servers()) > 1 }

// While returns a context that is canceled once cond returns false. cond is evaluated on every
// state change.
func (s *State) While(parent context.Context, cond func() bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	go func() {
		defer cancel()
		_ = s.Changed.Until(ctx, func() bool { return ctx.Err() != nil || !cond() })
	}()
	return ctx, cancel
}

// Version returns the cluster version, or the version that an uninitialized node would bootstrap
// with.
func (s *State) Version() uint64 {
	if v := s.Machine.Version(); v != 0 {
		return v
	}
	return s.InitialVersion
}

// CheckVersion returns a final refusal if this binary does not support the given cluster version.
func (s *State) CheckVersion(cluster uint64) error {
	if cluster <= s.MaxVersion {
		return nil
	}
	return api.RefuseFinalf("%s runs a version of raftkv that knows cluster versions up to %d, and the cluster is at %d: start it with the version that the members run", s.ID, s.MaxVersion, cluster)
}

// BatchVersion returns the format version for an entry containing ps: the applied cluster version,
// or the version that the entry raises it to.
func (s *State) BatchVersion(ps []entry.Proposal) uint16 {
	v := max(s.Machine.Version(), feature.First)
	for i := range ps {
		if !ps[i].System {
			continue
		}
		for j := range ps[i].Commands {
			v = max(v, system.RaisesTo(&ps[i].Commands[j]))
		}
	}
	return uint16(v)
}

// View is the cluster as seen by one member.
type View struct {
	Leader  system.Member   // zero if unknown
	Members []system.Member // sorted by ID
}
