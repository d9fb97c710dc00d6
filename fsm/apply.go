package fsm

import (
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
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
	m.mu.Lock()
	before := m.advance(at)
	a := applier{m: m, index: at.Index, term: at.Term, batch: b, replies: replies, now: max(before.now, b.Now), system: before.system}
	m.observers.collectSignals(m.keys)
	m.chunks.Expire(a.now)
	a.beginChanges()
	a.setWallOffset(before.now)
	m.keys.EmitExpired(before.now, before.wallOffset, a.now)
	a.removeExpired(expireBeforeCommands)
	shardApplier{&a}.set(a.system.Shards().InTerm(at.Term))
	a.guard.update(a.system)
	m.memory.Limit = &a
	a.initBudget()
	for i := range b.Proposals {
		a.applyProposal(i)
	}
	m.observers.events.Client = 0 // the expiry below, and at the start of the next entry, is not attributed to a client
	m.prefetch.drop()
	m.prefetch.keys.ExpectMember(m.keys, -1) // later reads must not use this entry's prefetch slot
	a.expireAfterCommands()
	m.observers.deliverSignals(m.keys)
	if before.system.Effective() >= feature.Budgets { // older versions may count steps differently
		m.scripts.usageHash = seed(m.scripts.usageHash, uint64(a.budget.steps))
	}
	m.observers.deliverNotice(&a, before.system)
	m.memory.Limit = nil
	m.publish(at, a.now, a.system)
	m.mu.Unlock()
	return a.budget.cut
}

// maxRewindRemovals caps how many expired keys one entry removes when the wall clock moves back.
// Those keys must be removed first, or they would reappear. Removing this many takes a few
// milliseconds, and the new offset takes effect only once none remain.
const maxRewindRemovals = 4096

// setWallOffset adopts the leader's wall-clock offset if the entry carries it. last is the log time
// before this entry.
func (a *applier) setWallOffset(last int64) {
	if !a.hasWallClock() {
		return
	}
	limit := maxRewindRemovals
	if a.system.Importing() == system.ReplicaImport { // the import may still need the expired keys
		limit = 0
	}
	removed, _ := a.m.keys.SetWallOffset(a.batch.WallOffset, last, limit)
	a.m.expired += uint64(removed)
}

// hasWallClock reports whether the entry carries wall-clock time. The first entry of a term carries
// no timestamp.
func (a *applier) hasWallClock() bool {
	return a.batch.Version >= feature.WallClock && a.version() >= feature.WallClock && a.batch.Now != 0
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

// applier applies the proposals of one entry while holding Machine.mu.
type applier struct {
	m        *Machine
	index    uint64
	term     uint64
	batch    *entry.Batch   // batch.ID seeds the random numbers
	replies  []*resp.Writer // one per proposal, or nil
	now      int64
	system   *system.State
	txn      *keyspace.Txn // for the last database used; nil at first
	finder   finder
	guard    slotGuard
	progress progress
	budget   budget
	unit     unit
	// logged and local count the replicated commands and the node-local reads run so far. They are
	// separate because a logged command's random seed must not depend on reads, which other nodes
	// never see.
	logged, local uint64
	ownedBytes    int // see keyspace.View.OwnedBytes
	blocked       waitQueues
	breakers      struct{ logged, local breaker } // for the current proposal
	atomic        bool                            // the current proposal is an EXEC
	untrimmed     []uint64                        // sessions used by the current EXEC, to be trimmed when it ends
	replyBytes    int                             // reply bytes the current EXEC added to those sessions
	activeImport  *system.Import                  // the import whose step is running, or nil
	lastErr       error                           // error of the last command
}

func (a *applier) applyProposal(i int) {
	p, w := &a.batch.Proposals[i], (*resp.Writer)(nil)
	if a.replies != nil {
		w = a.replies[i]
		a.m.observers.events.Client = p.Client
	}
	switch c, isChunk := chunk.Of(p); {
	case p.Ticket.Term != 0 && p.Ticket.Term != a.term && a.batch.Version >= feature.Forwarding: // forwarded in another term; skip it, because the follower may have resent it
	case a.budget.cut.Set && (isChunk || !p.System):
	case isChunk:
		a.applyChunk(i, c, w)
	case p.System:
		for j := range p.Commands {
			a.runSystemCommand(p.Commands[j].Args, w)
			a.guard.update(a.system)
		}
	default:
		a.runProposal(i, p, w)
	}
}

// runProposal runs client proposal p, which is at index i in the batch.
func (a *applier) runProposal(i int, p *entry.Proposal, w *resp.Writer) {
	a.atomic = p.Atomic
	a.breakers.logged, a.breakers.local = breaker{armed: p.Atomic}, breaker{armed: p.Atomic}
	switch {
	case !isDB(p.DB):
		w.Error(resp.ErrDBRange)
	case p.Atomic:
		a.runTransaction(i, p, w)
	case p.Waits && len(p.Commands) == 1 && a.batch.Version >= feature.Blocking:
		if w != nil || !p.Commands[0].Read {
			a.runBlocking(p, w, a.prefetchHint(i, p, 0))
			a.serveWaiters()
		}
	default:
		a.runPipeline(i, p, w)
	}
}

// runPipeline runs p's commands in order until the entry's budget runs out.
func (a *applier) runPipeline(i int, p *entry.Proposal, w *resp.Writer) {
	for j := range p.Commands {
		if a.guard.enabled && a.guard.refuses(&a.finder, p.Commands[j:j+1], nil, w) {
			continue
		}
		if a.budget.enabled() && !p.Commands[j].Read {
			fits, err := a.admit(p, j, j+1)
			if !fits {
				a.budget.cut = entry.Cut{Set: true, Proposal: i, Command: j}
				return
			}
			if err != nil {
				writeError(w, w.Mark(), err)
				continue
			}
		}
		a.runAdmitted(i, p, j, w)
		a.serveWaiters()
	}
}

// runAdmitted runs command j of proposal i, unless it exceeds a limit.
func (a *applier) runAdmitted(i int, p *entry.Proposal, j int, w *resp.Writer) {
	cmd, db := &p.Commands[j], p.DBOf(j)
	if cmd.Read && w == nil {
		return
	}
	if cmd.Proto != 0 {
		w.SetProto(int(cmd.Proto))
	}
	a.progress.proposal, a.progress.index = i, j
	hint := a.prefetchHint(i, p, j)
	if a.budget.enabled() && !cmd.Read {
		if err := a.checkLimits(db, cmd, hint); err != nil {
			a.unit.limit = err
			writeError(w, w.Mark(), err)
			return
		}
	}
	a.runCommand(db, cmd, w, hint)
}

// prefetchHint returns the prefetch slot of command j of proposal i, or -1.
func (a *applier) prefetchHint(i int, p *entry.Proposal, j int) int {
	return a.m.prefetch.hint(a.m.keys, p, j, a.batch.Proposals[i+1:])
}

// runCommand runs one command. hint is its prefetch slot, or -1. empty is true if the command is a
// blocking command that found no data.
func (a *applier) runCommand(db int, cmd *entry.Command, w *resp.Writer, hint int) (empty bool) {
	if a.activeImport == nil {
		a.progress.command = cmd
	}
	if cmd.Read {
		a.local++
	} else {
		a.logged++
	}
	if !isDB(db) {
		w.Error(resp.ErrDBRange)
		return false
	}
	t := a.txnFor(db)
	if cmd.Read {
		t.Seed = seed(a.batch.ID, 1<<63|a.local)
	} else {
		t.Seed = seed(a.batch.ID, a.logged)
	}
	t.Hits, t.Misses, t.OwnedBytes, t.Empty = 0, 0, a.ownedBytes, false
	t.Expect(&a.m.prefetch.keys, hint)
	a.m.prefetch.keys.ExpectMember(a.m.keys, hint)
	mark := w.Mark()
	w.LongDoubles(a.version() < feature.Redis72)
	a.beginMetering(cmd, w)
	c, err := a.m.prefetch.find(&a.finder, hint, cmd.Args, a.version())
	began := int64(0)
	if w != nil && err == nil {
		began = a.m.timer.start(c, cmd)
	}
	a.m.changes.beginGroup()
	switch {
	case err != nil:
	case a.blockedByImport(c):
		err = resp.ErrImporting
	case c.Script != nil:
		err = a.runScript(c, db, cmd, w)
		t.Empty = false // scripts never block
	case c.InMachine:
		err = a.runBuiltin(c, db, cmd, w)
	case c.Write == nil:
		err = a.runRead(c, t, cmd, w)
	case cmd.Read:
		err = errNotARead // only this node runs it, so it must not write
	default:
		err = a.chargedWrite(c, t, cmd.Args, w)
	}
	a.m.changes.endGroup()
	err = a.endMetering(w, err)
	a.m.timer.stop(cmd, began)
	if a.unit.open {
		a.m.relievePressure()
	} else {
		a.m.uncheckedWrites = 0
	}
	if a.lastErr = err; err != nil {
		if a.isLimit(err) && (!cmd.Read || a.unit.readOnly) {
			a.unit.limit = err
			a.noteRollback(w)
		}
		writeError(w, mark, err)
	}
	if w != nil { // count only lookups by this node's clients
		a.m.status.countLookups(t.Hits, t.Misses)
	}
	return t.Empty
}

// txnFor returns the entry's Txn for db.
func (a *applier) txnFor(db int) *keyspace.Txn {
	if a.txn == nil || a.txn.DB() != db {
		a.txn = a.m.keys.Txn(db, a.now, 0)
		a.txn.ClusterVersion, a.txn.Access = a.version(), a.m.access
		a.txn.Imported = a.activeImport != nil
		a.txn.Memory = &a.m.memory
		if a.txn.Imported && a.activeImport.Mode == system.ReplicaImport {
			a.txn.ExpireNothing()
		}
	}
	return a.txn
}

// version returns the cluster version in effect.
func (a *applier) version() uint64 { return a.system.Effective() }

func (a *applier) runSystemCommand(args [][]byte, w *resp.Writer) {
	if len(args) > 0 && string(args[0]) == system.CmdEvict && a.version() >= feature.Eviction {
		a.evict(args, w)
		return
	}
	if len(args) > 0 && string(args[0]) == shard.CommandName && a.version() >= feature.Sharding {
		if err := (shardApplier{a}).run(args); err != nil {
			writeError(w, w.Mark(), err)
		} else {
			w.OK()
		}
		return
	}
	next, err := shardApplier{a}.nextSystem(args)
	if err == nil && next.ClusterID() != a.system.ClusterID() {
		if a.m.keys.Counter() == 0 {
			a.resetKeyspace(next)
		} else {
			err = errors.New("a cluster cannot be founded on existing keys")
		}
	}
	if errors.Is(err, entry.ErrVersion) { // continuing would diverge from nodes that support the version
		panic("fsm: " + err.Error())
	}
	if err != nil {
		w.Error(resp.Error("ERR " + err.Error()))
		return
	}
	if settingsDiffer(next, a.system) {
		a.m.keys.SetLimits(encodingLimits(next))
		a.m.observers.attachNotifications(a.m.keys, next)
	}
	if next.Version() != a.system.Version() {
		a.txn = nil // the cached Txn has the old version
	}
	a.system = next
	w.OK()
}

// resetKeyspace installs an empty keyspace with the hash key of next.
func (a *applier) resetKeyspace(next *system.State) {
	a.m.replace(keyspace.New(next.HashKey()), next)
	a.m.prefetch.drop() // the probes point into the old keyspace
	a.m.keys.SetSignals(&a.m.observers.signals)
	a.m.keys.SetEffects(a.m.changes.effects)
	a.txn = nil
}

// seed hashes two numbers so that adjacent inputs give unrelated results. It applies the
// MurmurHash3 finalizer twice.
func seed(a, b uint64) uint64 { return mix(a ^ mix(b)) }

func mix(x uint64) uint64 {
	x = (x ^ x>>33) * 0xff51afd7ed558ccd
	x = (x ^ x>>33) * 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}
