package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
)

const (
	// confirmInterval is the minimum time between two attempts to confirm a leader.
	confirmInterval = 100 * time.Millisecond
	// If this node cannot call a refused leader, but keeps getting its requests for maxUnconfirmed, that leader is
	// assumed to have a quorum. A leader without a quorum steps down much sooner.
	maxUnconfirmed = 10 * time.Second
)

// TopicFork asks a node for the index at which its history parts from its leader's. The result is 0 if it does not.
var TopicFork = rpc.NewPlainTopic[api.Empty, uint64](rpc.KindFork)

// Guard refuses the Raft requests of other histories, and finds out whether this node's history is the abandoned one.
// It implements transport.History.
type Guard struct {
	*Tracker

	// Confirm asks a node for a quorum round, and returns the term in which the quorum has confirmed it as the leader.
	Confirm func(ctx context.Context, id string) (term uint64, err error)
	// Voters returns the voters in the configuration of member id, which may be this node.
	Voters func(ctx context.Context, id string) ([]string, error)
	// HasQuorum reports whether this node is or follows a leader other than node id, and a quorum confirms that leader.
	HasQuorum func(ctx context.Context, id string) bool
	// OnFork is called when a confirmed leader's log differs from this node's, starting at index.
	OnFork func(leader string, index uint64)

	followed span // guarded by Tracker.mu; the term of the latest leader that was accepted

	suspect   atomic.Pointer[refusal] // the latest refusal of a leader that Run has yet to handle, or nil
	suspected task.Signal             // fires when suspect is set
}

// refusal is the error for a request from another history.
type refusal struct {
	sender replica.LeaderTerm
	index  uint64
}

func (r *refusal) Error() string {
	return fmt.Sprintf("the two nodes have different histories from log index %d", r.index)
}

// Describe implements transport.History.
func (g *Guard) Describe(req any) []byte {
	if term, leads := transport.TermOf(req); leads {
		return g.summary(term)
	}
	return g.Summary()
}

// Check implements transport.History.
func (g *Guard) Check(from string, req any, summary []byte) error {
	theirs, err := recordOfSender(req, summary)
	if err != nil {
		return err
	}
	term, leads := transport.TermOf(req)
	index := g.admit(theirs, term, leads)
	if index == 0 {
		return nil
	}
	refused := &refusal{replica.LeaderTerm{Leader: from, Term: term}, index}
	if leads {
		g.suspect.Store(refused)
		g.suspected.Broadcast()
	}
	return refused
}

// admit returns the index at which the sender's log diverges from this node's, or 0 if Raft may handle the request.
func (g *Guard) admit(theirs record, term uint64, leads bool) (index uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.refreshLocked()
	d, current := compare(g.own, theirs), theirs.tail()
	switch {
	case d.forked:
		return d.index
	case term < g.State.Term():
		// A sender from an older term may just have an uncommitted tail. Raft rejects it, and tells it the new term.
		return 0
	case d.index > 0 && d.index <= g.own.committed:
		return d.index
	case !leads || current.last != endless:
		return 0
	case current.term == g.followed.term && current.id != g.followed.id:
		// Two leaders have used the same term number, and neither has stored an entry on this node yet.
		return current.first
	}
	g.followed, g.offered = current, theirs.upTo(theirs.committed)
	g.fillGapsLocked()
	return 0
}

// recordOfSender returns what is known about the log of a request's sender. An older binary sends no summary, so the
// record then holds only the entries that the request itself names.
func recordOfSender(req any, summary []byte) (r record, err error) {
	if summary != nil {
		return decode(summary)
	}
	switch req := req.(type) {
	case *raft.AppendEntriesRequest:
		r = recordOfEntry(req.PrevLogEntry, req.PrevLogTerm)
		for _, e := range req.Entries {
			r.append(e)
		}
		r.committed = req.LeaderCommitIndex
	case *raft.InstallSnapshotRequest:
		r = recordOfEntry(req.LastLogIndex, req.LastLogTerm)
		r.committed = req.LastLogIndex
	case *raft.RequestVoteRequest:
		r = recordOfEntry(req.LastLogIndex, req.LastLogTerm)
	case *raft.RequestPreVoteRequest:
		r = recordOfEntry(req.LastLogIndex, req.LastLogTerm)
	}
	return r, nil
}

// CheckSource returns an error unless this node may copy entries or a snapshot from a voter that does not lead. summary
// is the voter's Summary, or nil from an older binary.
func (t *Tracker) CheckSource(summary []byte) error {
	if summary == nil {
		return nil
	}
	theirs, err := decode(summary)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refreshLocked()
	if d := compare(t.own, theirs); d.forked || d.index > 0 && d.index <= t.own.committed {
		return &refusal{index: d.index}
	}
	t.offered = theirs.upTo(theirs.committed)
	return nil
}

// IsForeign reports whether a node's Summary proves that it has another history than this node.
func (t *Tracker) IsForeign(summary []byte) bool {
	theirs, _ := decode(summary) // an empty record proves nothing
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refreshLocked()
	return compare(t.own, theirs).forked
}

// Run waits until a refused leader turns out to have a quorum, and then calls OnFork. A refusal alone does not tell
// which history is abandoned: the sender may be a former leader that was paused while the others were rolled back.
func (g *Guard) Run() {
	ctx := g.Tasks.Ctx
	var unreachable replica.LeaderTerm // a leader that reaches this node, but that this node cannot call
	var since, latest time.Time        // first and latest refusal of that leader, with no long pause between
	warned := rate.Sometimes{Interval: time.Minute}
	for g.suspected.Until(ctx, func() bool { return g.suspect.Load() != nil }) == nil {
		r := g.suspect.Swap(nil)
		if r.sender != unreachable || time.Since(latest) > maxUnconfirmed/2 {
			unreachable, since = r.sender, time.Now()
		}
		outlasted := time.Since(since) > maxUnconfirmed
		call, cancel := context.WithTimeout(ctx, replica.AdminTimeout)
		term, err := g.Confirm(call, r.sender.Leader)
		cancel()
		if latest = time.Now(); !errors.Is(err, transport.ErrNotSent) {
			unreachable, outlasted = replica.LeaderTerm{}, false
		}
		if (err == nil && term == r.sender.Term || outlasted) && !g.HasQuorum(ctx, r.sender.Leader) && g.needsVotersOf(r.sender.Leader, outlasted) {
			g.OnFork(r.sender.Leader, r.index)
			return
		}
		warned.Do(func() {
			g.Log.Warn("refusing a leader that has another history; data directories were rolled back, see raftkv help two-histories",
				"leader", r.sender.Leader, "index", r.index)
		})
		sleep.For(ctx, confirmInterval)
	}
}

// needsVotersOf reports whether this node's configuration lacks a majority once the other voters of a refused leader
// are left out. If so, this node's history cannot continue. After membership changes, each history may have a majority
// of its own, and this node must then stay with its history.
func (g *Guard) needsVotersOf(leader string, unreachable bool) bool {
	ctx, cancel := context.WithTimeout(g.Tasks.Ctx, replica.AdminTimeout)
	defer cancel()
	own, _ := g.Voters(ctx, g.State.ID) // the local lookup cannot fail
	if unreachable {
		return slices.Contains(own, leader)
	}
	theirs, err := g.Voters(ctx, leader)
	rest := slices.DeleteFunc(slices.Clone(own), func(id string) bool { return id != g.State.ID && slices.Contains(theirs, id) })
	return err == nil && len(rest) <= len(own)/2
}
