package fsm

import (
	"errors"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Apply runs one log entry. Positions must rise from call to call. replies is nil if
// nobody waits for them. Otherwise it has a Writer for each proposal, or nil, which gets
// the replies of its commands one after the other. A client's mistake gives an error
// reply. A broken invariant panics and leaves the Machine locked: a node that is down is
// better than one that goes on with a different state.
//
// Apply stops where the entry's budget runs out, and returns that position. The commands from
// there on have no effect and no reply; the proposer logs them again.
func (m *Machine) Apply(at Position, b *entry.Batch, replies []*resp.Writer) entry.Cut {
	if b.Version == 0 || b.Version > feature.Newest {
		panic(fmt.Sprintf("fsm: entry %d has version %d, this program applies up to %d", at.Index, b.Version, feature.Newest))
	}
	if replies != nil && len(replies) != len(b.Proposals) {
		panic(fmt.Sprintf("fsm: %d writers for %d proposals", len(replies), len(b.Proposals)))
	}
	m.mu.Lock()
	before := m.advance(at)
	a := applier{m: m, at: at.Index, term: at.Term, batch: b, replies: replies, now: max(before.now, b.Now), system: before.system}
	m.gatherSignals()
	m.shelf.Expire(a.now)
	a.beginChanges()
	a.setWall(before.now)
	m.keys.TellExpired(before.now, before.ahead, a.now)
	a.removeDue(mostDue)
	a.openBudget()
	for i := range b.Proposals {
		a.proposal(i)
	}
	m.events.Client = 0 // what follows, and the next entry's beginning, is nobody's change
	m.ahead.drop()
	m.ahead.keys.ExpectMember(m.keys, -1) // later reads are not expected
	a.removeMore()
	m.tellSignals()
	if before.system.Effective() >= feature.Budgets { // earlier, replicas may count differently
		m.scripts.used = seed(m.scripts.used, uint64(a.budget.steps))
	}
	m.publish(at, a.now, a.system)
	m.mu.Unlock()
	return a.budget.cut
}

// mostBack is how many keys an entry may remove before the wall clock goes back: they
// have expired and would exist again. Removing that many takes some milliseconds. The
// clock goes back once none are left.
const mostBack = 4096

// setWall takes over how far the leader's wall clock is ahead of the log's, if the entry
// says so. An entry that opens a term has no time. last is the logged clock before this
// entry.
func (a *applier) setWall(last int64) {
	if !a.hasWall() {
		return
	}
	most := mostBack
	if a.system.Importing() == system.ReplicaImport { // it may still need those keys
		most = 0
	}
	removed, _ := a.m.keys.SetAhead(a.batch.Ahead, last, most)
	a.m.expired += uint64(removed)
}

// hasWall says whether the entry has the time of the wall clock.
func (a *applier) hasWall() bool {
	return a.batch.Version >= feature.WallClock && a.version() >= feature.WallClock && a.batch.Now != 0
}

// Skip moves the applied position past an entry without a batch: one of Raft's own.
func (m *Machine) Skip(at Position) {
	m.mu.Lock()
	before := m.advance(at)
	m.publish(at, before.now, before.system)
	m.mu.Unlock()
}

// advance checks that a position follows the last one. Callers hold mu.
func (m *Machine) advance(at Position) *shown {
	s := m.look()
	if at.Index <= s.at.Index || at.Term < s.at.Term {
		panic(fmt.Sprintf("fsm: entry %d of term %d after entry %d of term %d", at.Index, at.Term, s.at.Index, s.at.Term))
	}
	if at.Term > s.at.Term { // the new leader does not have the incomplete proposals
		m.shelf.Clear()
	}
	return s
}

// applier runs the proposals of one entry, under the Machine's lock.
type applier struct {
	m       *Machine
	at      uint64         // the entry's index
	term    uint64         // and its term
	batch   *entry.Batch   // its ID is the seed of its random numbers
	replies []*resp.Writer // one for each proposal, or nil
	now     int64
	system  *system.State
	txn     *keyspace.Txn // of the last database used; nil before the first
	finder  finder
	budget  budget
	// logged and local count the commands so far. The random numbers of a logged command
	// must not depend on the local ones, because other nodes do not have them.
	logged, local uint64
	given         int // see keyspace.View
	waiting       waiting
	fuses         struct{ logged, local fuse } // of the running proposal
	atomic        bool                         // it is an EXEC
	untrimmed     []uint64                     // the sessions that it has used
	kept          int                          // and the bytes of the replies that it has added to them
	imports       *system.Import               // whose step is running, or nil
	failure       error                        // of the last command
}

// proposal runs proposal i.
func (a *applier) proposal(i int) {
	p, w := &a.batch.Proposals[i], (*resp.Writer)(nil)
	if a.replies != nil {
		w = a.replies[i]
		a.m.events.Client = p.Client
	}
	switch piece, is := chunk.Of(p); {
	case p.Ticket.Term != 0 && p.Ticket.Term != a.term && a.batch.Version >= feature.Forwarding: // its follower may have sent it again
	case a.budget.cut.Set && (is || !p.System):
	case is:
		a.piece(i, piece, w)
	case p.System:
		for j := range p.Commands {
			a.systemCommand(p.Commands[j].Args, w)
		}
	default:
		a.run(i, p, w)
	}
}

// run runs a client's proposal at position i of the entry.
func (a *applier) run(i int, p *entry.Proposal, w *resp.Writer) {
	a.atomic = p.Atomic
	a.fuses.logged, a.fuses.local = fuse{armed: p.Atomic}, fuse{armed: p.Atomic}
	switch {
	case !isDB(p.DB):
		w.Error(resp.ErrDBRange)
	case p.Atomic:
		a.transaction(i, p, w)
	case a.waits(p):
		if w != nil || !p.Commands[0].Read {
			a.await(p, w, a.hint(i, p, 0))
			a.serve()
		}
	default:
		a.pipeline(i, p, w)
	}
}

// pipeline runs the commands of a proposal one by one, until the entry's budget runs out.
func (a *applier) pipeline(i int, p *entry.Proposal, w *resp.Writer) {
	for j := range p.Commands {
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
		a.admitted(i, p, j, w)
		a.serve()
	}
}

// transaction runs an EXEC.
func (a *applier) transaction(i int, p *entry.Proposal, w *resp.Writer) {
	if a.budget.enabled() && slices.ContainsFunc(p.Commands, isLogged) {
		fits, err := a.admit(p, 0, len(p.Commands))
		if !fits {
			a.budget.cut = entry.Cut{Set: true, Proposal: i}
			return
		}
		if err != nil {
			w.Error(resp.ExecAbort(err))
			return
		}
	}
	if !a.m.unchanged(p.Watches, a.now) {
		w.NullArray()
		return
	}
	if !a.admitsAll(p, w) {
		return
	}
	w.Array(len(p.Commands))
	a.m.changes.open()
	for j := range p.Commands {
		if p.Between != nil {
			p.Between(j)
		}
		a.admitted(i, p, j, w)
	}
	if p.Between != nil {
		p.Between(len(p.Commands))
	}
	a.m.changes.close()
	a.trim()
	a.serve()
}

// admitted runs command j of the proposal at position i, unless it exceeds a limit.
func (a *applier) admitted(i int, p *entry.Proposal, j int, w *resp.Writer) {
	cmd, db := &p.Commands[j], p.DBOf(j)
	if cmd.Read && w == nil { // no client waits for the reply
		return
	}
	if cmd.Proto != 0 {
		w.SetProto(int(cmd.Proto))
	}
	if a.budget.enabled() && !cmd.Read {
		if err := a.checkLimits(db, cmd); err != nil {
			writeError(w, w.Mark(), err)
			return
		}
	}
	a.command(db, cmd, w, a.hint(i, p, j))
}

// hint prefetches the key of command j of the proposal at position i; see ahead.
func (a *applier) hint(i int, p *entry.Proposal, j int) int {
	return a.m.ahead.hint(a.m.keys, p, j, a.batch.Proposals[i+1:])
}

// unchanged says whether every watched key still has its version. Callers hold mu.
func (m *Machine) unchanged(watches []entry.Watch, now int64) bool {
	for i := range watches {
		w := &watches[i]
		if !isDB(w.DB) || m.keys.Version(w.DB, w.Key, now) != w.Version {
			return false
		}
	}
	return true
}

// command runs a command in its place in the entry. hint is the number of its key among
// those looked up ahead. empty says that the command can wait and found nothing.
func (a *applier) command(db int, cmd *entry.Command, w *resp.Writer, hint int) (empty bool) {
	if cmd.Read {
		a.local++
	} else {
		a.logged++
	}
	if !isDB(db) {
		w.Error(resp.ErrDBRange)
		return false
	}
	t := a.in(db)
	if cmd.Read {
		t.Seed = seed(a.batch.ID, 1<<63|a.local)
	} else {
		t.Seed = seed(a.batch.ID, a.logged)
	}
	t.Hits, t.Misses, t.Given, t.Empty = 0, 0, a.given, false
	t.Expect(&a.m.ahead.keys, hint)
	a.m.ahead.keys.ExpectMember(a.m.keys, hint)
	mark := w.Mark()
	w.LongDoubles(a.version() < feature.Redis72)
	c, err := a.finder.find(cmd.Args, a.version())
	began := int64(0)
	if w != nil && err == nil {
		began = a.m.begin(c, cmd)
	}
	a.m.changes.open()
	switch {
	case err != nil:
	case a.shutOut(c):
		err = resp.ErrImporting
	case c.Script != nil:
		err = a.script(c, db, cmd, w)
		t.Empty = false // a script does not wait
	case c.Own:
		err = a.own(c, db, cmd, w)
	case c.Write == nil:
		err = c.read(&t.View, cmd.Args, w)
	case cmd.Read:
		err = errNotARead // only this node runs it: it must not change anything
	default:
		err = a.chargedWrite(c, t, cmd.Args, w)
	}
	a.m.changes.close()
	a.m.end(cmd, began)
	if a.failure = err; err != nil {
		writeError(w, mark, err)
	}
	if w != nil { // this node's client has asked
		a.m.looked(t.Hits, t.Misses)
	}
	return t.Empty
}

// in returns the entry's Txn for a database.
func (a *applier) in(db int) *keyspace.Txn {
	if a.txn == nil || a.txn.DB() != db {
		a.txn = a.m.keys.Txn(db, a.now, 0)
		a.txn.ClusterVersion, a.txn.Uses = a.version(), a.m.uses
		if a.imports != nil && a.imports.Mode == system.ReplicaImport {
			a.txn.ExpireNothing()
		}
	}
	return a.txn
}

// version is the cluster version that commands follow at this entry.
func (a *applier) version() uint64 { return a.system.Effective() }

func (a *applier) systemCommand(args [][]byte, w *resp.Writer) {
	if len(args) > 0 && string(args[0]) == system.CmdEvict && a.version() >= feature.Eviction {
		a.evict(args, w)
		return
	}
	next, err := a.system.Apply(args)
	if err == nil && next.ClusterID() != a.system.ClusterID() {
		err = a.found(next)
	}
	if errors.Is(err, entry.ErrVersion) { // nodes that know this version have a different state from here on
		panic("fsm: " + err.Error())
	}
	if err != nil {
		w.Error(resp.Error("ERR " + err.Error()))
		return
	}
	if otherSettings(next, a.system) {
		a.m.keys.SetLimits(limits(next))
		a.m.notifyFrom(a.m.keys, next)
	}
	if next.Version() != a.system.Version() {
		a.txn = nil // it has the old version
	}
	a.system = next
	w.OK()
}

// found makes the keyspace of a new cluster. The cluster's UUID decides the positions of
// keys, so there must not be any yet.
func (a *applier) found(next *system.State) error {
	if a.m.keys.Counter() != 0 {
		return fmt.Errorf("a cluster cannot be founded on existing keys")
	}
	a.m.replace(keyspace.New(next.HashKey()), next)
	a.m.ahead.drop() // its places are in the old keyspace
	a.m.keys.Signal(&a.m.signals)
	a.m.keys.Record(a.m.changes.effects)
	a.txn = nil
	return nil
}

// seed mixes two numbers so well that the results for neighbours have nothing in common.
// It is the finalizer of MurmurHash3, used twice.
func seed(a, b uint64) uint64 { return mix(a ^ mix(b)) }

func mix(x uint64) uint64 {
	x = (x ^ x>>33) * 0xff51afd7ed558ccd
	x = (x ^ x>>33) * 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}
