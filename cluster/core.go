package cluster

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// core is what all parts of a node share.
type core struct {
	cfg     Config
	log     *slog.Logger
	timing  timing
	machine *fsm.Machine             // the replicated state
	dir     *datadir.Dir             // its identity changes under lifecycle.mu
	trans   *transport.Transport     // the way to the other nodes; Open sets it last
	raft    atomic.Pointer[raftNode] // the library's node; nil while this one is fresh

	watchdog *poison.Watchdog // observes the entry that is being applied

	applied applied
	changed signal // another leader, other members, or this node may serve or no longer may

	fatal  chan error      // see Node.Fatal
	ctx    context.Context // ends at Stop
	cancel context.CancelFunc
	wg     sync.WaitGroup // all goroutines that Stop waits for
}

// applied is how far this node has applied the log. Its signal says that index moved, or
// the logged clock.
type applied struct {
	signal
	index    atomic.Uint64 // the last entry that was applied and answered
	restored atomic.Uint64 // the index of the last snapshot that the state was restored from
	// boot is the last index of the log at the start, or less if the log has lost its end since.
	// Entries up to here are old: they are applied again.
	boot   atomic.Uint64
	broken atomic.Bool // an entry could not be applied, so no more are applied
}

// cut notes that the log has lost its entries from an index on. What is applied there from now
// on is new.
func (a *applied) cut(from uint64) {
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

// fail reports an error on Fatal. Only the first one counts.
func (c *core) fail(err error) {
	select {
	case c.fatal <- err:
	default:
	}
}

// identity returns who this node is, and which state its data directory is in.
func (c *core) identity() datadir.Identity { return c.dir.Identity() }

// wireIdentity is the identity that this node tells others.
func (c *core) wireIdentity() transport.Identity {
	id := c.identity()
	if id.State == datadir.Pristine {
		return transport.Identity{ID: id.NodeID}
	}
	return transport.Identity{ID: id.NodeID, Cluster: id.Cluster}
}

// self returns this node with the addresses that it advertises.
func (c *core) self() system.Member {
	m := c.selfAsVoter()
	if known, ok := c.machine.Member(m.ID); ok {
		m.Learner = known.Learner
	}
	return m
}

// selfAsVoter is self for a node that is known to vote. It does not need the Machine's lock.
func (c *core) selfAsVoter() system.Member {
	return system.Member{
		ID: c.cfg.NodeID, Raft: c.trans.Addr(), RESP: c.cfg.RESPAdvertise, HTTP: c.cfg.HTTPAdvertise,
		Dir: c.identity().DirName(),
	}
}

// reign is the leadership of a node in a term.
type reign struct {
	Leader string
	Term   uint64
}

// reign returns the current leadership, if this node knows it.
func (c *core) reign() (now reign, known bool) {
	r := c.raft.Load()
	if r == nil {
		return reign{}, false
	}
	for {
		_, before := r.LeaderWithID()
		now = reign{string(before), r.CurrentTerm()}
		// The library forgets the leader before it changes the term. So if the leader is still
		// the same, it belongs to that term.
		if _, after := r.LeaderWithID(); before == after {
			return now, before != ""
		}
	}
}

// servers returns the latest configuration, committed or not. The library does not tell its
// index, so its own guard of changes is of no use. Each change holds oneChange instead, on the
// leader.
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

// voters returns the ids of all voters, including this node if it is one.
func (c *core) voters() (ids []string) {
	for _, s := range c.servers() {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

// otherVoters returns the ids of all other voters.
func (c *core) otherVoters() []string {
	servers := c.servers()
	var ids []string
	for _, s := range servers {
		if s.Suffrage == raft.Voter && string(s.ID) != c.cfg.NodeID {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

// configured reports whether a node is in the latest configuration.
func (c *core) configured(id string) bool {
	return slices.ContainsFunc(c.servers(), func(s raft.Server) bool { return string(s.ID) == id })
}

// replicates reports whether this node leads in a term and has another one in its
// configuration.
func (c *core) replicates(id string, term uint64) bool {
	r := c.raft.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term && c.configured(id)
}

// pause sleeps for d or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// signal wakes all goroutines that wait for a change. Call C, then look, then wait: a change
// after C is never missed. The zero value is ready to use.
type signal struct {
	mu sync.Mutex
	ch chan struct{} // guarded by mu; nil while nobody waits
}

// C returns a channel that the next Broadcast closes.
func (s *signal) C() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

// Broadcast wakes all that wait.
func (s *signal) Broadcast() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}
