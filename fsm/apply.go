package fsm

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/prng"
	"github.com/raftkv/raftkv/fsm/internal/machine/blocking"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/internal/machine/ingest"
	"github.com/raftkv/raftkv/fsm/internal/machine/luahost"
	"github.com/raftkv/raftkv/fsm/internal/machine/observer"
	"github.com/raftkv/raftkv/fsm/internal/machine/unit"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Apply applies one log entry. Positions must increase from call to call. replies is nil if no
// client is waiting. Otherwise it holds one Writer (or nil) per proposal, which receives that
// proposal's replies in order.
//
// A client error becomes an error reply. A broken invariant panics and leaves the Machine locked,
// because crashing is safer than diverging.
//
// If the entry's budget runs out, Apply stops and returns that position. The remaining commands
// have no effect and no reply; the proposer logs them again.
func (m *Machine) Apply(at Position, b *entry.Batch, replies []*resp.Writer) entry.Cut {
	if b.Version == 0 || b.Version > feature.Newest {
		panic(fmt.Sprintf("fsm: entry %d has version %d, but this binary supports up to %d", at.Index, b.Version, feature.Newest))
	}
	if replies != nil && len(replies) != len(b.Proposals) {
		panic(fmt.Sprintf("fsm: got %d reply writers for %d proposals", len(replies), len(b.Proposals)))
	}
	var held *ColdHold
	if m.spiller != nil {
		m.spiller.KeepUp()
		m.spillForEntry()
		held = m.warmEntry(b.Proposals)
	}
	m.mu.Lock()
	before := m.advance(at)
	a := m.newApplier(at, b, replies, before)
	a.begin(before)
	for i := range b.Proposals {
		a.applyProposal(i)
	}
	a.end(before)
	m.publish(at, a.now, a.system)
	m.mu.Unlock()
	held.Release()
	return a.cut
}

// Skip advances the applied position past a Raft-internal entry, which has no batch.
func (m *Machine) Skip(at Position) {
	m.mu.Lock()
	before := m.advance(at)
	m.publish(at, before.now, before.system)
	m.mu.Unlock()
}

// advance panics unless at follows the applied position, and returns the state before the entry.
// The caller must hold mu.
func (m *Machine) advance(at Position) *published {
	s := m.status.load()
	if at.Index <= s.at.Index || at.Term < s.at.Term {
		panic(fmt.Sprintf("fsm: entry out of order: index %d (term %d) follows index %d (term %d)", at.Index, at.Term, s.at.Index, s.at.Term))
	}
	if at.Term > s.at.Term { // a new leader cannot finish its predecessor's chunked proposals
		m.chunks.Clear()
	}
	return s
}

// applier applies the proposals of one entry while holding Machine.mu. It calls the parts in order, and
// threads the immutable system state through them.
type applier struct {
	m       *Machine
	at      Position
	batch   *entry.Batch   // batch.ID seeds the random numbers
	replies []*resp.Writer // one per proposal, or nil
	now     int64
	system  *system.State
	cut     entry.Cut

	// The parts that last for one entry.
	finder   dispatch.Finder
	guard    guard.Guard
	progress observer.Progress
	budget   budget.EntryUsage
	victims  evict.Queue // the entry's eviction candidates that are not yet used
	unit     unit.Unit
	blocked  blocking.Queues
	served   servedBytes
	misses   misses
	coldUses dispatch.ColdUses

	stoppedChains []uint64

	capture         ReadFunc // nil unless a read is blocked on this follower
	capturedSignals int      // how many signals Machine.captures has seen

	txn *keyspace.Txn // for the last database used; nil at first
	// logged and local count the replicated commands and the node-local reads run so far. They are
	// separate because a logged command's random seed must not depend on reads, which other nodes
	// never see.
	logged, local uint64

	// The remaining fields describe the current proposal.
	atomic     bool // it is an EXEC
	ownedBytes int  // see keyspace.View.OwnedBytes
	arrival    keyspace.Arrival
	breakers   struct{ logged, local luahost.Breaker }
	step       *ingest.Step // the import step that is running, or nil
}

func (m *Machine) newApplier(at Position, b *entry.Batch, replies []*resp.Writer, before *published) *applier {
	a := &applier{m: m, at: at, batch: b, replies: replies, now: max(before.now, b.Now), system: before.system}
	a.finder.Use(m.commands)
	a.progress = m.observers.NewProgress(b)
	return a
}

// begin advances the clocks, removes expired data and prepares the parts for the entry's commands.
func (a *applier) begin(before *published) {
	m := a.m
	m.observers.CollectSignals(m.keys)
	a.beginCaptures()
	m.chunks.Expire(a.now)
	m.changes.Attach(m.keys)
	if a.hasWallClock() {
		m.changes.Begin(a.at.Index, a.now+a.batch.WallOffset)
		a.setWallOffset(before.now)
	} else {
		m.changes.Begin(a.at.Index, a.now+m.keys.WallOffset())
	}
	m.keys.EmitExpired(before.now, before.wallOffset, a.now)
	if a.coldUses.MaxThaw = a.batch.ThawLimit(); a.coldUses.MaxThaw != 0 {
		a.unit.Cold = &a.coldUses
	}
	m.keys.KeepExpiredFields(a.coldUses.Spent())
	a.removeExpired(expireBeforeCommands)
	a.system = m.group.BeginEntry(a.system, a.at.Term)
	a.guard = guard.New(&a.finder, a.system)
	a.victims = evict.QueueOf(a.batch)
	a.budget = budget.New(a.batch, m.keys, a.now, !a.victims.Empty())
	a.unit.Overdrawn = a.batch.Overdrawn()
	m.once.BeginEntry()
	m.memory.BeginEntry()
	m.memory.Limit, m.applying = a, a
	m.load.nextCheck = min(m.load.nextCheck, m.keys.Bytes()+growthStep)
	m.checkGrowth()
}

// end removes more expired data and garbage, and reports the entry to the observers.
func (a *applier) end(before *published) {
	m := a.m
	m.observers.SetClient(0) // the expiry below, and at the start of the next entry, is not attributed to a client
	m.prefetch.Drop()
	m.prefetch.Keys.ExpectMember(m.keys, -1) // later reads must not use this entry's prefetch slot
	a.expireAfterCommands(before.now)
	m.keepUpInEntry()
	m.keys.MoveCounts(&m.counts)
	if m.keys.Offline() {
		a.fitDatabases()
	}
	m.observers.DeliverSignals(m.keys)
	if before.system.Effective() >= feature.Budgets { // older versions may count steps differently
		m.usageHash = prng.Seed(m.usageHash, uint64(a.budget.Steps()))
	}
	m.observers.DeliverNotice(Notice{
		Index: a.at.Index, Time: a.now + m.keys.WallOffset(), Flushes: a.progress.Flushes, Before: before.system, After: a.system,
	})
	if list := a.progress.Actions.List; len(list) > 0 {
		m.observers.OnActions(a.at.Index, a.now+m.keys.WallOffset(), list)
	}
	m.memory.Limit, m.applying = nil, nil
}

func (a *applier) applyProposal(i int) {
	p, w := &a.batch.Proposals[i], (*resp.Writer)(nil)
	if a.replies != nil {
		w = a.replies[i]
		a.m.observers.SetClient(p.Client)
	}
	switch c, isChunk := chunk.Of(p); {
	case p.Ticket.Term != 0 && p.Ticket.Term != a.at.Term && a.batch.Version >= feature.Forwarding: // forwarded in another term; skip it, because the follower may have resent it
	case a.cut.Set && (isChunk || !p.System):
	case isChunk:
		a.applyChunk(i, c, w)
	case p.System:
		for j := range p.Commands {
			a.runSystemCommand(&p.Commands[j], w)
			a.guard.Update(a.system)
		}
	default:
		a.runProposal(i, p, w)
	}
}

// applyChunk buffers one chunk of a large proposal and runs the proposal once it is complete. w
// receives OK for an intermediate chunk and the proposal's replies for the last. If the chunk is
// rejected, w receives nothing, and neither it nor the earlier chunks have any effect.
func (a *applier) applyChunk(i int, p chunk.Chunk, w *resp.Writer) {
	if a.version() < feature.Chunks {
		return
	}
	if p.Offset == 0 {
		a.m.reserveForEntry(2 * int64(p.Size)) // the buffer, and the copy that its command stores
	}
	whole, accepted := a.m.chunks.Put(p, a.now)
	switch {
	case !accepted:
		return
	case whole == nil:
		w.OK()
		return
	}
	q, err := chunk.Join(whole)
	if err != nil { // every replica fails the same way, because all have the same bytes
		w.Error(resp.Error("ERR " + err.Error()))
		return
	}
	original := a.batch.Proposals[i].Whole
	if original != nil {
		q = chunk.RestoreReads(original, q)
	}
	mark := w.Mark()
	a.ownedBytes = len(whole)
	a.runProposal(i, q, w)
	a.ownedBytes = 0
	if a.cut.Set { // the proposal was deferred, so treat the chunk as rejected
		w.Truncate(mark)
	} else if original != nil {
		for j := range q.Commands {
			to, from := &original.Commands[j], &q.Commands[j]
			to.Unserved, to.ScriptError = from.Unserved, from.ScriptError
		}
	}
}

// runProposal runs client proposal p, which is at index i in the batch.
func (a *applier) runProposal(i int, p *entry.Proposal, w *resp.Writer) {
	if s := a.m.salvage; s != nil {
		p = s.beginProposal(p)
	}
	a.atomic = p.Atomic
	a.breakers.logged, a.breakers.local = luahost.Breaker{Armed: p.Atomic}, luahost.Breaker{Armed: p.Atomic}
	switch {
	case !a.m.keys.HasDB(p.DB):
		w.Error(resp.ErrDBRange)
	case p.Atomic:
		a.arrival.Unit = a.batch.ID + a.logged + 1
		a.runTransaction(i, p, w)
	case p.Waits && len(p.Commands) == 1 && a.batch.Version >= feature.Blocking:
		if w != nil || !p.Commands[0].Read {
			a.runBlocking(p, w, a.prefetchHint(i, p, 0))
			a.serveWaiters()
		}
	case p.Chain != 0 && a.batch.Version >= feature.Chains:
		a.runChain(i, p, w)
	default:
		a.runPipeline(i, p, w)
	}
}

// runPipeline runs p's commands in order until the entry's budget runs out.
func (a *applier) runPipeline(i int, p *entry.Proposal, w *resp.Writer) {
	for j := 0; j < len(p.Commands) && !a.cut.Set; j++ {
		a.runInPipeline(i, p, j, w)
	}
}

// runInPipeline runs command j of proposal i, or sets a.cut if the entry's budget has run out. It reports whether the
// command found no data.
func (a *applier) runInPipeline(i int, p *entry.Proposal, j int, w *resp.Writer) (empty bool) {
	if a.guard.Enabled() && a.guard.Refuses(p.Commands[j:j+1], nil, w) {
		return false
	}
	if a.budget.Enabled() && !p.Commands[j].Read {
		fits, err := a.admit(p, j, j+1)
		if !fits {
			a.cut = entry.Cut{Set: true, Proposal: i, Command: j}
			return false
		}
		if err != nil {
			dispatch.WriteError(w, w.Mark(), err)
			return false
		}
	}
	empty = a.runAdmitted(i, p, j, w)
	a.serveWaiters()
	return empty
}

// runAdmitted runs command j of proposal i, unless it exceeds a limit. It reports whether the command found no data.
func (a *applier) runAdmitted(i int, p *entry.Proposal, j int, w *resp.Writer) (empty bool) {
	cmd, db := &p.Commands[j], p.DBOf(j)
	if cmd.Read && w == nil {
		return false
	}
	if cmd.Proto != 0 {
		w.SetProto(int(cmd.Proto))
	}
	a.progress.Proposal, a.progress.Index = i, j
	hint := a.prefetchHint(i, p, j)
	if a.budget.Enabled() && !cmd.Read {
		if err := a.checkLimits(db, cmd, hint); err != nil {
			a.unit.Fail(err)
			dispatch.WriteError(w, w.Mark(), err)
			return false
		}
	}
	mark := w.Mark()
	empty, _ = a.runCommand(db, cmd, w, hint) // the reply has the error
	if !a.m.memory.KeepReply(w.Mark() - mark) {
		dropReply(cmd, w, mark)
	}
	return empty
}

// dropReply replaces the reply to cmd, which begins at mark, with an error.
func dropReply(cmd *entry.Command, w *resp.Writer, mark int) {
	if w.Refuse(); cmd.Read {
		dispatch.WriteError(w, mark, resp.ErrWorkingMemory)
	} else {
		dispatch.WriteError(w, mark, resp.ErrReplyDropped)
	}
}

// prefetchHint returns the prefetch slot of command j of proposal i, or -1.
func (a *applier) prefetchHint(i int, p *entry.Proposal, j int) int {
	return a.m.prefetch.Hint(a.m.keys, p, j, a.batch.Proposals[i+1:])
}

// version returns the cluster version in effect.
func (a *applier) version() uint64 { return a.system.Effective() }
