// Package cloneguard protects Raft from cloned and restored data directories. Running two copies of
// a directory gives one node two votes, and restoring an old backup makes a node forget entries it
// acknowledged. So before a process exchanges Raft traffic, it claims the node's identity and the
// other voters arbitrate.
//
// The package tracks the current instance of each member and whether this node may vote. It does
// not know how members join or what Raft stores.
package cloneguard

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// Node is the part of the cluster node that the package depends on.
type Node interface {
	Identity() datadir.Identity
	// Raft returns the Raft instance, or nil while the node is uninitialized.
	Raft() *raft.Raft
	// CommitIndex returns the last index known to be committed. The index reported by
	// hashicorp/raft may be too high.
	CommitIndex() uint64
	// LastEntry returns the end of the log, or of the latest snapshot if that is later.
	LastEntry() (term, index uint64)
	// HadLog reports whether the log had entries at startup.
	HadLog() bool
	// Servers returns the latest configuration, committed or not.
	Servers() []raft.Server
	// Member returns the replicated record of a member.
	Member(id string) (system.Member, bool)
	// Serves reports whether this node is the leader and ready to serve.
	Serves() bool
	// Committed confirms leadership with a quorum and returns the commit index, or 0 on failure.
	Committed(ctx context.Context) uint64
}

// History tells whether two members have the same history. It is implemented by history.Tracker.
type History interface {
	Summary() []byte
	// IsForeign reports whether another member's Summary proves that it has another history.
	IsForeign(summary []byte) bool
}

// Signal is a broadcast notification. Broadcast wakes all holders of a channel returned by C.
type Signal interface {
	C() <-chan struct{}
	Broadcast()
}

// Config holds the arguments of New.
type Config struct {
	Node    Node
	History History
	NodeID  string
	Dir     *datadir.Dir
	Book    *datadir.AddressBook
	Machine *fsm.Machine
	Log     *slog.Logger
	Ticker  *ticker.Ticker // nil means the process-wide ticker
	// Heartbeat is Raft's heartbeat timeout. Leaderless is how long the cluster must lack a leader
	// before a restore candidate is chosen.
	Heartbeat, Leaderless time.Duration
	Ctx                   context.Context // canceled when the node stops
	Changed               Signal          // fires when the leader or this process's admission changes
	Fail                  func(error)     // exits the process
	// Behind is called with true while this node must not campaign because it has lost data.
	Behind func(bool)
}

// Guard claims this node's identity and arbitrates the claims of other members.
type Guard struct {
	*shared
	claimant *claimant
	arbiter  *arbiter
}

// shared is the state common to claimant and arbiter.
type shared struct {
	Config
	trans     *transport.Transport
	catchUp   atomic.Uint64          // if non-zero, this node cannot vote until that index is committed
	candidate atomic.Pointer[string] // the member that this node may vote for even while catching up; see restore.go
}

// New returns a Guard initialized from the data directory's starts file.
func New(cfg Config) *Guard {
	s := &shared{Config: cfg}
	starts := newArbiter(s)
	return &Guard{shared: s, arbiter: starts, claimant: newClaimant(s, starts)}
}

// Attach sets the transport and registers the call handlers. It must be called before any other
// method.
func (c *Guard) Attach(t *transport.Transport) {
	c.trans = t
	c.arbiter.handleCalls()
}

// Watch gets this process admitted, then reports its log position to the other members until the
// node stops.
func (c *Guard) Watch() { c.claimant.watch() }

// Votes reports whether this node may vote and confirm a leader.
func (s *shared) Votes() bool {
	return s.trans.Admitted() && !s.trans.Isolated() && s.catchUp.Load() == 0
}

// VotesFor reports whether this node may vote for member id.
func (s *shared) VotesFor(id string) bool {
	candidate := s.candidate.Load()
	return s.Votes() || s.trans.Admitted() && candidate != nil && *candidate == id
}

// IsCurrent reports whether instance is the admitted process of member id, as far as this node
// knows. It does not check that dir belongs to the member; see OwnsDir.
func (c *Guard) IsCurrent(id, dir string, instance uint64) bool {
	return c.arbiter.isCurrent(id, dir, instance)
}

// OwnsDir reports whether data directory dir belongs to node id, as far as this node knows.
func (c *Guard) OwnsDir(id, dir string) bool { return c.arbiter.ownsDir(id, dir) }

// OnAddress records the address of a member's current instance.
func (c *Guard) OnAddress(id, addr string) {
	c.Book.Learn(id, addr)
	c.claimant.noteCaller(id)
}

// OnNewInstance handles a connection from a process that is not admitted yet.
func (c *Guard) OnNewInstance(id, addr string, instance uint64) {
	c.claimant.noteCaller(id)
	c.arbiter.onNewInstance(id, addr, instance)
}

// Known returns the current instance of each other member, by node ID.
func (c *Guard) Known() map[string]datadir.Start { return *c.arbiter.others.Load() }

// Close waits for background checks and closes the starts file. The transport must be closed first.
func (c *Guard) Close() { c.arbiter.close() }

// voters returns the IDs of all voters.
func (s *shared) voters() (ids []string) {
	for _, server := range s.Node.Servers() {
		if server.Suffrage == raft.Voter {
			ids = append(ids, string(server.ID))
		}
	}
	return ids
}

// otherVoters returns the IDs of all voters except this node.
func (s *shared) otherVoters() []string {
	return slices.DeleteFunc(s.voters(), func(id string) bool { return id == s.NodeID })
}
