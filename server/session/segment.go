package session

import (
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/users"
)

// segment holds the commands of one pipeline that go to the log, or to the Machine,
// together. Their replies, and those of session commands between them, are written in the
// order of the commands. A command that depends on their outcome flushes the segment first.
type segment struct {
	s     *Session
	items []item
	buf   *resp.Writer // replies made here, while data commands before them wait
	wait  outcome
	lone  lone
	now   barrier // of a follower, for the reads of this segment

	next, mark int         // the first item without a reply, and where in the output its reply begins
	reserved   reservation // how much the writes may add to the keyspace

	data    int           // data commands, those of transactions included
	reads   int           // data commands that only read
	writes  bool          // a data command writes
	table   *users.Table  // the users by which the first data command was permitted
	places  []spec.KeyPos // of the keys of one command
	running bool          // flush is at work; a session command within EXEC must not begin it again
	blocks  bool          // its only command may wait, for as long as patience says
	// patience is how long that command waits; 0 is for ever.
	patience time.Duration
	parked   []api.Proposal // that command, while it waits
	mistyped bool           // one of its keys had another type before the wait
	start    time.Time      // when the segment began to run

	readScripts bool // a command runs a script that only reads

	relayed  bool   // its proposals are for another node to log
	revision uint64 // of the users that have permitted them
	tries    int    // how often in a row the parked command was misdirected

	level   api.Level   // of the session's reads
	reading api.Reading // how the last one was done
}

// item is one command of a segment: a data command, a transaction, or a reply
// that was made here.
type item struct {
	args     [][]byte
	decl     *spec.Command // nil if the item is not a data command
	txn      *transaction  // an EXEC
	from, to int           // a reply: where it stands in buf
	db       int
	proto    int
	silent   bool          // the reply is left out
	kept     bool          // the client may keep what it reads, and is told when that changes
	denied   error         // why its user may no longer run it
	shown    bool          // monitors know of it already
	undone   bool          // an EXEC that did nothing, because a watched key has changed
	refused  bool          // it was not done, or its outcome is unknown
	sent     []api.Command // its data commands as the Machine got them; it writes there how long they took
	prop     int           // the proposal that carries it, -1 for none
	last     bool          // the last of its proposal
}

// All replies of one proposal are in memory at once, and so are those of all proposals
// that go to the log together. These limits bound how many values a small pipeline can
// make the server hold.
const (
	readChunk   = 16  // reads in one call of the Machine, where nothing writes
	ridingReads = 256 // reads that go through the log with writes
)

func (g *segment) init(s *Session) {
	g.s = s
	g.buf = resp.NewWriter(2, nil)
	g.wait.ready = make(chan struct{}, 1)
}

// add appends a data command.
func (g *segment) add(args [][]byte, decl *spec.Command, silent bool) {
	write := decl.Kind == spec.Write
	// A read in an entry runs on this node alone, so the entry's budget cannot limit it. Scripts
	// that only read therefore stay out of the log.
	script := readScript(decl)
	if (write || g.writes) && (g.reads >= ridingReads || script || g.readScripts) {
		g.flush()
	}
	g.readScripts = g.readScripts || script
	if write {
		g.writes = true
	} else {
		g.reads++
	}
	g.permittedBy()
	g.data++
	g.items = append(g.items, item{args: args, decl: decl, db: g.s.db, proto: g.s.Proto(), silent: silent, kept: g.s.keeps(), prop: -1})
}

// addExec appends a transaction.
func (g *segment) addExec(t *transaction, silent bool) {
	scripts := t.scripts && !t.writes // see add
	if t.writes && g.readScripts || scripts && g.writes {
		g.flush()
	}
	g.readScripts = g.readScripts || scripts
	g.permittedBy()
	g.writes = g.writes || t.writes
	g.data += t.data
	g.items = append(g.items, item{txn: t, db: t.db, proto: g.s.Proto(), silent: silent, kept: g.s.keeps(), prop: -1})
}

// permittedBy notes which users were in force when the first command was permitted.
func (g *segment) permittedBy() {
	if g.data == 0 {
		g.table = g.s.table
	}
}

// localWriter returns the writer for a reply that is made here. It is the output itself,
// unless commands before this one still wait.
func (g *segment) localWriter() *resp.Writer {
	if len(g.items) == 0 {
		return g.s.out.w
	}
	return g.buf
}

// addLocal adds the reply that was written to localWriter's w since mark.
func (g *segment) addLocal(w *resp.Writer, mark int) {
	if w == g.buf && w.Mark() > mark {
		g.items = append(g.items, item{from: mark, to: w.Mark(), prop: -1})
	}
}

// flush runs the commands and appends all replies to the session's output.
func (g *segment) flush() {
	if len(g.items) == 0 || g.running {
		return
	}
	g.running = true
	defer func() { g.running = false }()
	g.start = g.s.Now()
	g.s.waited = 0
	g.run()
	if g.parked == nil {
		g.finish()
	}
}

// finish comes after the last reply.
func (g *segment) finish() {
	g.next = len(g.items)
	g.ran(g.s.Now().Sub(g.start) - g.s.waited)
	if g.s.Monitors.some.Load() {
		g.show()
	}
	g.clear()
	g.endReads()
}

func (g *segment) clear() {
	g.release()
	clear(g.items)
	g.lone = lone{}
	g.items, g.data, g.reads, g.writes, g.readScripts = g.items[:0], 0, 0, false, false
	if cap(g.items) > pipelineKept {
		g.items = nil
	}
	proto := g.buf.Proto()
	if cap(g.buf.Bytes()) > keptReply {
		*g.buf = *resp.NewWriter(proto, nil)
	}
	g.buf.Reset(proto)
}

const pipelineKept = 1024 // items, results: longer slices are dropped after use

// run sends the commands to the log, or reads here, by the node's role.
func (g *segment) run() {
	g.now, g.relayed, g.tries = barrier{}, false, 0
	g.beginReads()
	g.noteUses()
	g.next, g.mark = 0, g.s.out.w.Mark()
	if g.s.refused != nil {
		g.replies(func(it *item) { g.refuse(it, g.s.refused) })
		return
	}
	if g.reads > 0 {
		g.reading = api.Reading{}
	}
	leader, self, known := system.Member{}, false, false
	if g.writes || g.blocks || !g.s.readsHere() { // otherwise it does not matter
		leader, self, known = g.s.Replicator.Leader()
	}
	here := self || !known
	switch {
	case !g.writes && !g.blocks:
	case !self && g.s.readsHere() && !g.writes: // a read that waits
		here = false
	case !self && g.level.Kind != api.Linearizable && !g.changes(): // it must not need the leader
		here = false
	case !self && g.s.Relays():
		here, g.relayed, g.revision = true, true, g.s.Users.Revision()
		g.recheck(0)
	case here:
		if err := g.settle(); err != nil {
			g.s.refused = err
			g.replies(func(it *item) { g.refuse(it, err) })
			return
		}
	}
	if here && !g.writes && !g.blocks {
		g.readAll()
		return
	}
	ps := g.propose(nil, 0)
	switch {
	case len(ps) == 0:
		g.replies(func(it *item) { g.answer(it) })
	case !here:
		g.follow(leader)
	case g.blocks:
		g.park(ps)
	default:
		g.submit(ps)
	}
}

// changes says whether a command may change anything. One that only reads may be for the log, too:
// a script that not all nodes know yet.
func (g *segment) changes() bool {
	return slices.ContainsFunc(g.items, func(it item) bool { return (it.decl != nil || it.txn != nil) && it.writes() })
}

// settle checks the permissions of writes again where this node has only just become
// leader: the last leader may have acknowledged a change of users that is not applied here
// yet. It waits until everything is applied that was acknowledged before.
func (g *segment) settle() error {
	if g.s.remote || g.s.Replicator.Settled() {
		return nil
	}
	if _, err := g.s.barrier(g.s.Relays()); err != nil {
		return err
	}
	g.recheck(0)
	return nil
}

// recheck checks the permissions from an item on, if the users have changed.
func (g *segment) recheck(from int) {
	if !g.outdated() {
		return
	}
	for i := from; i < len(g.items); i++ {
		if it := &g.items[i]; it.denied == nil && (it.decl != nil || it.txn != nil && !it.txn.empty()) {
			it.denied = g.permittedStill(it)
		}
	}
}

// answer writes the reply of a command that no proposal carries.
func (g *segment) answer(it *item) {
	if it.denied != nil {
		g.deny(it, it.denied)
	} else {
		g.exec(it, nil)
	}
}

// replies writes the items' replies in order; data writes that of an item that is
// not a ready-made reply.
func (g *segment) replies(data func(it *item)) {
	w := g.s.out.w
	g.settleReads()
	for i := range g.items {
		it := &g.items[i]
		g.next, g.mark = i, w.Mark()
		if it.decl == nil && it.txn == nil {
			w.Raw(g.buf.Bytes()[it.from:it.to])
			continue
		}
		proto := w.Proto()
		w.SetProto(it.proto)
		data(it)
		if it.txn == nil || it.txn.own == 0 { // a HELLO in a transaction switches for good
			w.SetProto(proto)
		}
		if it.silent {
			w.Truncate(g.mark)
		}
		if w.Mark() >= flushSize && g.s.conn != nil {
			if g.s.out.writeReplies() != nil && !g.writes {
				return // the client is gone, and nothing was proposed
			}
			g.mark = 0
		}
	}
}

// abort writes the missing replies after a panic. The outcome of what was proposed is
// unknown then.
func (g *segment) abort() {
	g.release()
	w := g.s.out.w
	if len(g.items) > 0 && g.next < len(g.items) {
		w.Truncate(max(g.mark, 0))
	}
	for ; g.next < len(g.items); g.next++ {
		it := &g.items[g.next]
		if it.decl == nil && it.txn == nil {
			w.Raw(g.buf.Bytes()[it.from:it.to])
		} else if !it.silent {
			w.Error(resp.ErrUnknown)
		}
	}
	w.Error(errPanic)
	g.items = nil
}
