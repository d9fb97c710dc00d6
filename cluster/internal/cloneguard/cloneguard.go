// Package cloneguard makes sure that a node is one process, and not one with older data. A
// data directory can be copied, and both copies started; or it can be restored from an
// old backup. So before a process takes part in Raft's traffic, it claims to be the node,
// and the other voters judge the claim. The package knows which start of each member
// counts, and whether this node may vote. It does not know how members join, or what Raft
// stores.
package cloneguard

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// Node is what this package needs from the rest of the node.
type Node interface {
	Identity() datadir.Identity
	// Raft is the library's node, or nil while this one is fresh.
	Raft() *raft.Raft
	// CommitIndex is how far the log is known to be committed. The library's own may be too high.
	CommitIndex() uint64
	// LastEntry is the end of the log, or of the newest snapshot if that is further.
	LastEntry() (term, index uint64)
	// HadLog reports whether the log held entries when the process started.
	HadLog() bool
	// Servers is the latest configuration, committed or not.
	Servers() []raft.Server
	// Member returns what is known of a member.
	Member(id string) (system.Member, bool)
	// Serves reports whether this node leads and may serve.
	Serves() bool
	// Committed is how much is committed, if this node leads and a majority has just confirmed
	// that; otherwise 0.
	Committed(ctx context.Context) uint64
}

// Signal wakes all who hold its channel.
type Signal interface {
	C() <-chan struct{}
	Broadcast()
}

// Config is what New needs.
type Config struct {
	Node    Node
	NodeID  string
	Dir     *datadir.Dir
	Book    *datadir.Book
	Machine *fsm.Machine
	Log     *slog.Logger
	Ticker  *ticker.Ticker // nil means the process-wide ticker
	// Heartbeat is Raft's heartbeat timeout. Leaderless is how long there must be no leader before
	// an heir is looked for.
	Heartbeat, Leaderless time.Duration
	Ctx                   context.Context // ends with the node
	Changed               Signal          // who leads, or whether this process is let in
	Fail                  func(error)     // ends the process
	// Behind says whether this node must not ask for votes, because it lacks data that it
	// once had.
	Behind func(bool)
}

// Claims is this process's claim to be its node, and its judgement of the others' claims.
type Claims struct {
	*shared
	claimant *claimant
	starts   *starts
}

// shared is what both sides need.
type shared struct {
	Config
	trans *transport.Transport
	owes  atomic.Uint64          // this node has no vote until it knows that this index is committed
	heir  atomic.Pointer[string] // the member that this node votes for although it owes
}

// New reads what the data directory knows of starts.
func New(cfg Config) *Claims {
	s := &shared{Config: cfg}
	starts := newStarts(s)
	return &Claims{shared: s, starts: starts, claimant: newClaimant(s, starts)}
}

// Attach sets the transport to the other nodes, and begins to answer their calls. Call it
// before all other methods.
func (c *Claims) Attach(t *transport.Transport) {
	c.trans = t
	c.starts.handleCalls()
}

// Watch claims this node's place. Then it keeps telling the others how much of the log it
// has, until the node stops.
func (c *Claims) Watch() { c.claimant.watch() }

// Votes reports whether this node may vote, and confirm that a leader still leads.
func (s *shared) Votes() bool { return s.trans.Admitted() && s.owes.Load() == 0 }

// VotesFor reports whether this node may vote for a member.
func (s *shared) VotesFor(id string) bool {
	heir := s.heir.Load()
	return s.Votes() || s.trans.Admitted() && heir != nil && *heir == id
}

// Counts reports whether a start of a member is the one that counts, as far as this node
// knows. It does not check whether the directory is the member's; Fits does.
func (c *Claims) Counts(id, dir string, word uint64) bool { return c.starts.counts(id, dir, word) }

// Fits reports whether that data directory belongs to the node with that id, as far as
// this node knows.
func (c *Claims) Fits(id, dir string) bool { return c.starts.fits(id, dir) }

// Learned notes the address of a member whose start counts.
func (c *Claims) Learned(id, addr string) {
	c.Book.Learn(id, addr)
	c.claimant.meet(id)
}

// Newcomer notes a process that does not count yet.
func (c *Claims) Newcomer(id, addr string, word uint64) {
	c.claimant.meet(id)
	c.starts.newcomer(id, addr, word)
}

// Known returns the start of each other member that counts, by node id.
func (c *Claims) Known() map[string]datadir.Start { return *c.starts.others.Load() }

// Close waits until no newcomer is being judged. The transport must have been closed.
func (c *Claims) Close() { c.starts.close() }

// voters returns the ids of all voters.
func (s *shared) voters() (ids []string) {
	for _, server := range s.Node.Servers() {
		if server.Suffrage == raft.Voter {
			ids = append(ids, string(server.ID))
		}
	}
	return ids
}

// otherVoters returns the ids of the voters except this node.
func (s *shared) otherVoters() (ids []string) {
	for _, id := range s.voters() {
		if id != s.NodeID {
			ids = append(ids, id)
		}
	}
	return ids
}
