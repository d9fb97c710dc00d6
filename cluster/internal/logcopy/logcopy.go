// Package logcopy ends elections that nobody can win. While there is no leader, a voter copies the
// entries that it lacks from a voter with a more up-to-date log, which may be unable to lead. The
// package does not know why that voter cannot lead, and it starts no elections. DESIGN.md explains why
// the copy is safe.
package logcopy

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/spool"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
)

// EntryID identifies a log entry. The zero value precedes every log.
type EntryID struct{ Term, Index uint64 }

// after reports whether a log that ends with id is more up to date than one that ends with other.
func (id EntryID) after(other EntryID) bool {
	return cmp.Or(cmp.Compare(id.Term, other.Term), cmp.Compare(id.Index, other.Index)) > 0
}

func lastEntry(r *replica.RaftNode) (id EntryID) {
	id.Term, id.Index = r.LastEntry()
	return id
}

// contains reports whether the entry is in r's log or is the last one in its snapshot.
func contains(r *replica.RaftNode, id EntryID) bool {
	term, ok := r.TermAt(id.Index)
	return ok && term == id.Term
}

// committed returns the highest index that r knows to be committed.
func committed(r *replica.RaftNode) uint64 { return max(r.Raft.CommitIndex(), r.SnapshotIndex()) }

// leaderless reports whether Raft is running and knows no leader.
func leaderless(s *replica.State) bool {
	_, known := s.LeaderTerm()
	return !known && s.Raft.Load() != nil
}

var (
	errCompacted  = errors.New("it has compacted the entries that this node lacks, and has no snapshot that can be trusted")
	errSuperseded = errors.New("the copy is no longer needed")
)

// History prevents copying from a voter with another history of the cluster. It is implemented by history.Tracker.
type History interface {
	Summary() []byte
	// CheckSource returns an error if this node must not copy from the voter with the given Summary.
	CheckSource(summary []byte) error
}

// Copier copies other voters' logs to this node.
type Copier struct {
	State   *replica.State
	Tasks   *task.Group
	Log     *slog.Logger
	Trans   *transport.Transport
	Timing  replica.Timing
	Spools  *spool.Spools
	History History

	// Eligible reports whether this node may campaign, and Electing whether it takes part in an election.
	Eligible, Electing func() bool
	// Reclaim frees disk space for a snapshot of size bytes.
	Reclaim func(ctx context.Context, size int64) error
}

// Run copies from the other voters whenever a regular election should have produced a leader.
func (c *Copier) Run() {
	for c.Tasks.Ctx.Err() == nil && c.State.Changed.Until(c.Tasks.Ctx, func() bool { return leaderless(c.State) }) == nil {
		voters := c.State.OtherVoters()
		ctx, cancel := c.State.While(c.Tasks.Ctx, func() bool {
			return leaderless(c.State) && slices.Equal(voters, c.State.OtherVoters())
		})
		var wg sync.WaitGroup
		for _, id := range voters { // independently, because some of them are probably down
			wg.Go(func() { c.follow(ctx, id) })
		}
		<-ctx.Done()
		wg.Wait()
		cancel()
	}
}

// follow keeps this node's log as up to date as that of voter id, until ctx is done.
func (c *Copier) follow(ctx context.Context, id string) {
	warned := false
	for wait := 2 * c.Timing.Heartbeat; sleep.For(ctx, wait); wait = c.Timing.Heartbeat {
		if !c.wanted() {
			continue
		}
		switch err := c.copyFrom(ctx, id); {
		case (errors.Is(err, errCompacted) || errors.Is(err, spool.ErrNoSpace)) && !warned:
			warned = true
			c.Log.Warn("cannot catch up with a voter that has a longer log but does not lead; start the missing voters", "member", id, "error", err)
		case err != nil:
			c.Log.Debug("cannot copy the log of another voter", "member", id, "error", err)
		}
	}
}

func (c *Copier) wanted() bool { return leaderless(c.State) && c.Eligible() && !c.Electing() }

// copyFrom copies the log of voter id, part by part, as long as it is more up to date.
func (c *Copier) copyFrom(ctx context.Context, id string) error {
	r := c.State.Raft.Load()
	for known := sampleLog(r); ; {
		call, cancel := context.WithTimeout(ctx, replica.AdminTimeout)
		part, err := TopicEntries.Call(call, rpc.ByID(c.Trans), id, Request{Last: lastEntry(r), Known: known})
		cancel()
		if err != nil || part.Last == (EntryID{}) {
			return err
		}
		if err := c.History.CheckSource(part.History); err != nil {
			return err
		}
		var reached EntryID
		switch {
		case len(part.Entries) > 0:
			reached, err = c.appendEntries(ctx, part)
		case part.Snapshot != nil:
			reached, err = c.installSnapshot(ctx, id, part)
		default:
			return errCompacted
		}
		if err != nil || slices.Contains(known, reached) {
			return err
		}
		c.State.Changed.Broadcast() // the configuration may have changed
		if reached == part.Last {
			c.Log.Info("no leader was elected; copied the longer log of another voter", "member", id, "term", reached.Term, "index", reached.Index)
			return nil
		}
		known = []EntryID{reached}
	}
}

// sampleLog returns some of r's entries, from the last one back to the last committed one at growing
// distances.
func sampleLog(r *replica.RaftNode) (ids []EntryID) {
	floor, index := committed(r), r.LastIndex()
	for step := uint64(1); ; step *= 2 {
		if term, ok := r.TermAt(index); ok {
			ids = append(ids, EntryID{term, index})
		}
		if index <= floor {
			return ids
		}
		index -= min(step, index-floor)
	}
}

// appendEntries stores the entries of part and returns the last one.
func (c *Copier) appendEntries(ctx context.Context, part Part) (reached EntryID, err error) {
	entries := make([]*raft.Log, len(part.Entries))
	for i, e := range part.Entries {
		reached = EntryID{e.Term, part.Prev.Index + 1 + uint64(i)}
		entries[i] = &raft.Log{Index: reached.Index, Term: e.Term, Type: e.Type, Data: e.Data, Extensions: e.Extensions, AppendedAt: time.Now()}
	}
	return reached, c.modifyLog(ctx, part.Last, part.Last.Term, func(r *replica.RaftNode, log *transport.HeldLog, term uint64) error {
		if part.Prev.Index < committed(r) || !contains(r, part.Prev) {
			return errSuperseded
		}
		return log.Append(ctx, term, raft.Log{Index: part.Prev.Index, Term: part.Prev.Term}, entries)
	})
}

// modifyLog calls modify if a log that ends with source is more up to date than the local one. That
// remains true until Raft handles a request of the term that modify receives: peers cannot change the log,
// and a follower can lead only in a later term, in which it rejects the request. That term is at least minTerm.
func (c *Copier) modifyLog(ctx context.Context, source EntryID, minTerm uint64, modify func(r *replica.RaftNode, log *transport.HeldLog, term uint64) error) error {
	log, err := c.Trans.HoldLog(ctx)
	if err != nil {
		return err
	}
	defer log.Release()
	if !c.wanted() {
		return errSuperseded
	}
	r := c.State.Raft.Load()
	term := max(r.CurrentTerm(), minTerm)
	if err := log.Append(ctx, term, raft.Log{}, nil); err != nil {
		return err
	}
	if r.State() != raft.Follower || !source.after(lastEntry(r)) {
		return errSuperseded
	}
	return modify(r, log, term)
}
