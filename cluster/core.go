package cluster

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// core is the local replica's view of Raft: its identity, the latest configuration, and how far the
// log has been applied. It is safe for concurrent use.
type core struct {
	// These fields are set before Start and are read-only afterward.
	id                           string
	maxVersion                   uint64 // newest cluster version that this binary supports
	raftAddr, respAddr, httpAddr string // advertised addresses
	machine                      *fsm.Machine
	dir                          *datadir.Dir

	raft    atomic.Pointer[raftNode] // nil while the node is uninitialized
	loading atomic.Bool              // the stored state has not been restored yet
	applied applied
	changed signal // fires when the leader, the membership or this node's ability to serve changes
}

// applied tracks how far the log has been applied. Its signal fires when the index or the log clock
// advances.
type applied struct {
	signal
	index    atomic.Uint64 // last entry applied and replied to
	restored atomic.Uint64 // index of the last restored snapshot
	// boot is the last log index at startup, lowered if the log is truncated. Entries up to boot
	// are replays.
	boot   atomic.Uint64
	broken atomic.Bool // an entry failed to apply, so no later entry is applied
}

// truncated records that the log was truncated at from, so later entries are no longer replays.
func (a *applied) truncated(from uint64) {
	for old := a.boot.Load(); from > 0 && from <= old && !a.boot.CompareAndSwap(old, from-1); old = a.boot.Load() {
	}
}

// awaitApplied waits until this node has applied index.
func (c *core) awaitApplied(ctx context.Context, index uint64) error {
	for {
		moved := c.applied.C()
		if c.applied.index.Load() >= index {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// identity returns this node's identity and the state of its data directory.
func (c *core) identity() datadir.Identity { return c.dir.Identity() }

// wireIdentity returns the identity that this node presents in handshakes.
func (c *core) wireIdentity() transport.Identity {
	id := c.identity()
	if id.State == datadir.Pristine {
		return transport.Identity{ID: id.NodeID}
	}
	return transport.Identity{ID: id.NodeID, Cluster: id.Cluster}
}

// self returns this node's member record with its advertised addresses.
func (c *core) self() system.Member {
	m := c.selfAsVoter()
	if known, ok := c.machine.Member(m.ID); ok {
		m.Learner = known.Learner
	}
	return m
}

// selfAsVoter is like self for a node known to be a voter. It avoids the state machine's lock.
func (c *core) selfAsVoter() system.Member {
	return system.Member{
		ID: c.id, Raft: c.raftAddr, RESP: c.respAddr, HTTP: c.httpAddr,
		Dir: c.identity().DirName(),
	}
}

// leaderTerm identifies a leader and its term.
type leaderTerm struct {
	Leader string
	Term   uint64
}

// leaderTerm returns the current leader and term, if a leader is known.
func (c *core) leaderTerm() (now leaderTerm, known bool) {
	r := c.raft.Load()
	if r == nil {
		return leaderTerm{}, false
	}
	for {
		_, before := r.LeaderWithID()
		now = leaderTerm{string(before), r.CurrentTerm()}
		// hashicorp/raft clears the leader before it changes the term, so an unchanged leader
		// belongs to the term just read.
		if _, after := r.LeaderWithID(); before == after {
			return now, before != ""
		}
	}
}

// servers returns the latest configuration, committed or not. hashicorp/raft does not expose its
// index, so the prevIndex guard is unusable; the leader serializes changes with a lock instead.
func (c *core) servers() []raft.Server {
	r := c.raft.Load()
	if r == nil {
		return nil
	}
	f := r.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return f.Configuration().Servers
}

// voters returns the IDs of all voters, including this node.
func (c *core) voters() (ids []string) {
	for _, s := range c.servers() {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

// otherVoters returns the IDs of all voters except this node.
func (c *core) otherVoters() []string {
	servers := c.servers()
	var ids []string
	for _, s := range servers {
		if s.Suffrage == raft.Voter && string(s.ID) != c.id {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

// inConfig reports whether id is in the latest configuration.
func (c *core) inConfig(id string) bool {
	return slices.ContainsFunc(c.servers(), func(s raft.Server) bool { return string(s.ID) == id })
}

// replicatesTo reports whether this node is the leader of term and has id in its configuration.
func (c *core) replicatesTo(id string, term uint64) bool {
	r := c.raft.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term && c.inConfig(id)
}

// hasPeers reports whether the cluster has another member.
func (c *core) hasPeers() bool { return len(c.servers()) > 1 }

// while returns a context that is canceled once holds returns false. holds is evaluated on every
// state change.
func (c *core) while(parent context.Context, holds func() bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	go func() {
		defer cancel()
		for changed := c.changed.C(); ctx.Err() == nil && holds(); {
			select {
			case <-changed:
				changed = c.changed.C()
			case <-ctx.Done():
			}
		}
	}()
	return ctx, cancel
}

// version returns the cluster version, or the version that an uninitialized node would bootstrap
// with.
func (c *core) version() uint64 {
	if v := c.machine.Version(); v != 0 {
		return v
	}
	return c.maxVersion
}

// checkVersion returns a final refusal if this binary does not support the given cluster version.
func (c *core) checkVersion(cluster uint64) error {
	if cluster <= c.maxVersion {
		return nil
	}
	return api.RefuseFinalf("%s runs a version of raftkv that knows cluster versions up to %d, and the cluster is at %d: start it with the version that the members run", c.id, c.maxVersion, cluster)
}

// batchVersion returns the format version for an entry containing ps: the applied cluster version,
// or the version that the entry raises it to.
func (c *core) batchVersion(ps []entry.Proposal) uint16 {
	v := max(c.machine.Version(), feature.First)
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

// clusterView is the cluster as seen by one member.
type clusterView struct {
	Leader  system.Member   // zero if unknown
	Members []system.Member // sorted by ID
}
