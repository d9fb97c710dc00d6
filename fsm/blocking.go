package fsm

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/blocking"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

// Wait describes what a blocking command waits for.
type Wait = command.Wait

// BlockTimeout returns the timeout of a blocking command in milliseconds; 0 means forever. waits is
// false if the arguments are invalid, the command does not block, or the cluster version is below
// feature.Blocking.
func (m *Machine) BlockTimeout(args [][]byte) (timeout int64, waits bool) {
	w, waits := m.waitFor(m.status.load(), args)
	return w.Timeout, waits
}

// RunsAtTimeout reports whether a blocking command must run when it times out; see Wait.Partial.
func (m *Machine) RunsAtTimeout(args [][]byte) bool {
	w, waits := m.waitFor(m.status.load(), args)
	return waits && w.Partial
}

// waitFor returns what a blocking command waits for in the state s.
func (m *Machine) waitFor(s *published, args [][]byte) (w Wait, waits bool) {
	return blocking.WaitFor(m.commands, args, s.system.Effective(), s.now+s.wallOffset)
}

// Await checks whether a blocking command must run now and passes the result to begin. run is true
// if the command would find data, fail, or not block at all; in the last case w is nil. Otherwise
// the client must block as w describes, and Await replaces "$" in p's arguments with the stream's
// last ID. now is the leader's log time.
//
// begin runs under the read lock and must not call the Machine.
func (m *Machine) Await(p *entry.Proposal, now int64, begin func(w *Wait, run bool)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.status.load()
	w, waits := m.waitFor(s, p.Commands[0].Args)
	if !waits || !m.keys.HasDB(p.DB) {
		begin(nil, true)
		return
	}
	v := m.keys.View(p.DB, keyspace.Instant{Logged: s.now, Now: max(now, s.now)})
	run := guard.HasLeft(s.system.Shards(), w.Keys[0]) || w.Ready(v)
	if (!run || w.Partial) && p.Commands[0].Read {
		p.Commands[0].Args = w.ResolveIDs(v, p.Commands[0].Args)
	}
	begin(&w, run)
}

// HasWrongType reports whether a key of a blocking command holds the wrong type.
func (m *Machine) HasWrongType(p *entry.Proposal) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.status.load()
	w, waits := m.waitFor(s, p.Commands[0].Args)
	return waits && m.keys.HasDB(p.DB) && w.WrongType(m.keys.View(p.DB, keyspace.Instant{Logged: s.now, Now: s.now}))
}

// MissedRun reports whether a blocking command that began at the given log time has yet to run for its side
// effects, such as recording that its stream consumer was seen.
func (m *Machine) MissedRun(p *entry.Proposal, began int64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.status.load()
	w, waits := m.waitFor(s, p.Commands[0].Args)
	return waits && w.Reader != nil && keyspace.IsDBNumber(p.DB) && w.Reader.Stale(w, m.keys.View(p.DB, keyspace.Instant{Logged: s.now, Now: s.now}), began)
}

// Serving calls fn under the read lock, passing a function that returns how many clients waiting
// for w could be served from w.Keys[i] at log time now. fn must not call the Machine.
func (m *Machine) Serving(now int64, fn func(serves func(db int, w *Wait, i int) int)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	at := keyspace.Instant{Logged: m.status.load().now, Now: max(now, m.status.load().now)}
	v := new(keyspace.View) // one for all keys
	fn(func(db int, w *Wait, i int) int {
		if guard.HasLeft(m.status.load().system.Shards(), w.Keys[i]) { // every client gets a reply
			return math.MaxInt
		}
		v.Reset(m.keys, db, at)
		return w.Serves(v, i)
	})
}

// Fill identifies a key to which a command may add data, possibly unblocking clients.
type Fill = blocking.Fill

// Fills calls fn for each key to which p may add data, judging by the arguments alone.
func (m *Machine) Fills(p *entry.Proposal, fn func(Fill)) { blocking.Fills(m.commands, p, fn) }

// runBlocking runs a blocking command and, if it finds nothing, queues it for the rest of the entry. A
// command that was already blocked is queued without running, so that a key that has since changed
// type does not unblock it.
func (a *applier) runBlocking(p *entry.Proposal, w *resp.Writer, hint int) {
	if !p.Blocked && a.guard.Enabled() && a.guard.Refuses(p.Commands, nil, w) {
		return
	}
	cmd := &p.Commands[0]
	mark := w.Mark()
	if !p.Blocked {
		if cmd.Postponed = !a.hasMemoryToServe(cmd); cmd.Postponed || a.serve(p.DBOf(0), cmd, w, hint) {
			return
		}
	}
	want, waits := a.waitOf(cmd)
	if !waits {
		return
	}
	w.Truncate(mark)
	if a.blocked.Empty() {
		a.blocked.Listen(a.m.keys, a.m.observers.Signals())
	}
	a.blocked.Add(&blocking.Waiter{Proposal: p, Reply: w, Wait: want})
}

// servedBytes is the memory of the replies to an entry's blocking commands. logged counts logged commands, and is the
// same on every replica. local counts reads, which only this node sees.
type servedBytes struct{ logged, local int64 }

// hasMemoryToServe reports whether the entry may build a reply for another blocking command. One write can answer any
// number of clients, so the rest wait for the next entry.
func (a *applier) hasMemoryToServe(cmd *entry.Command) bool {
	const share = 4 // the replies may take a quarter of the working memory
	n := a.served.logged
	if cmd.Read {
		n += a.served.local
	} else if a.version() < feature.ReservedMemory {
		return true
	}
	return n <= workmem.Ordinary || n <= a.WorkingMemory()/share
}

// serve runs a blocking command, and reports whether it has found data or failed.
func (a *applier) serve(db int, cmd *entry.Command, w *resp.Writer, hint int) bool {
	mark, reserved := w.Mark(), a.m.memory.AllReplies()
	empty, _ := a.runCommand(db, cmd, w, hint)
	if cmd.Read {
		a.served.local += workmem.ReplyCopies * int64(w.Mark()-mark)
	} else {
		a.served.logged += a.m.memory.AllReplies() - reserved
	}
	return !empty
}

// waitOf returns what cmd waits for if it finds no data. waits is false if it never blocks.
func (a *applier) waitOf(cmd *entry.Command) (w Wait, waits bool) {
	c, err := a.finder.Find(cmd.Args, a.version())
	if err != nil || c.Waits == nil {
		return w, false
	}
	return c.Waits(cmd.Args, math.MaxInt64)
}

// serveWaiters retries the blocked commands whose keys the last command, EXEC or script has signaled.
func (a *applier) serveWaiters() {
	if !a.blocked.Empty() {
		client := a.m.observers.Client()
		a.blocked.Serve(a)
		a.m.observers.SetClient(client)
	}
	if a.capture != nil {
		a.serveCaptures()
	}
}

// maxMisses limits how often an entry may check a blocked command that has a minimum (see Wait.HasMinimum) and find
// too little data. Such commands stay blocked through many writes, so checking each after every write would take
// quadratic time. Past the limit, they wait for the next entry.
const maxMisses = 2048

// misses counts the checks that maxMisses limits. As in servedBytes, only logged is the same on every replica.
type misses struct{ logged, local int }

// MayRetry implements blocking.Runner.
func (a *applier) MayRetry(p *entry.Proposal, w *Wait) bool {
	cmd, missed := &p.Commands[0], &a.misses.logged
	if cmd.Read {
		missed = &a.misses.local
	}
	cmd.Postponed = !a.hasMemoryToServe(cmd) || w.HasMinimum() && *missed >= maxMisses
	if cmd.Postponed || a.guard.Enabled() && a.guard.Check(p.Commands, nil, !cmd.Read) != nil {
		return false
	}
	if w.HasMinimum() && w.Serves(&a.Txn(p.DB).View, 0) == 0 {
		*missed++
		return false
	}
	return true
}

// Retry implements blocking.Runner.
func (a *applier) Retry(p *entry.Proposal, w *resp.Writer) (empty bool) {
	if a.replies != nil {
		a.m.observers.SetClient(p.Client)
	}
	return !a.serve(p.DB, &p.Commands[0], w, -1)
}
