package fsm

import (
	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

// Wait describes what a blocking command waits for.
type Wait = commands.Wait

// BlockTimeout returns the timeout of a blocking command in milliseconds; 0 means forever. waits is
// false if the arguments are invalid, the command does not block, or the cluster version is below
// feature.Blocking.
func (m *Machine) BlockTimeout(args [][]byte) (timeout int64, waits bool) {
	w, waits := m.status.load().waitFor(args)
	return w.Timeout, waits
}

// waitFor returns what a blocking command waits for.
func (s *published) waitFor(args [][]byte) (w Wait, waits bool) {
	version := s.system.Effective()
	c, err := find(args, version)
	if err != nil || c.Waits == nil || version < feature.Blocking {
		return w, false
	}
	w, waits = c.Waits(args, commands.LongestTimeout(version, s.now+s.wallOffset))
	return w, waits && (!w.Claims || version >= feature.StreamRefs)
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
	s := m.status.current
	w, waits := s.waitFor(p.Commands[0].Args)
	if !waits || !isDB(p.DB) {
		begin(nil, true)
		return
	}
	v := m.keys.View(p.DB, keyspace.Instant{Logged: s.now, Now: max(now, s.now)})
	run := w.Ready(v)
	if !run && p.Commands[0].Read {
		p.Commands[0].Args = w.ResolveIDs(v, p.Commands[0].Args)
	}
	begin(&w, run)
}

// HasWrongType reports whether a key of a blocking command holds the wrong type.
func (m *Machine) HasWrongType(p *entry.Proposal) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.status.current
	w, waits := s.waitFor(p.Commands[0].Args)
	return waits && isDB(p.DB) && w.WrongType(m.keys.View(p.DB, keyspace.Instant{Logged: s.now, Now: s.now}))
}

// Serving calls fn under the read lock, passing a function that returns how many clients waiting
// for w could be served from w.Keys[i] at log time now. fn must not call the Machine.
func (m *Machine) Serving(now int64, fn func(serves func(db int, w *Wait, i int) int)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	at := keyspace.Instant{Logged: m.status.current.now, Now: max(now, m.status.current.now)}
	fn(func(db int, w *Wait, i int) int { return w.Serves(m.keys.View(db, at), i) })
}

// Fill identifies a key to which a command may add data, possibly unblocking clients.
type Fill struct {
	DB  int
	Key []byte
	// Max is the maximum number of clients that the command can unblock.
	Max int
}

// defaultFillMax is Fill.Max for a command whose arguments do not show how much it adds.
const defaultFillMax = 64

// Fills calls fn for each key to which p may add data, judging by the arguments alone.
func Fills(p *entry.Proposal, fn func(Fill)) {
	var f finder
	var keys []spec.KeyPos
	for i := range p.Commands {
		cmd := &p.Commands[i]
		if cmd.Read || p.System {
			continue
		}
		c, err := f.find(cmd.Args, feature.Newest)
		c, args, err := stripPrefixes(c, cmd.Args, err)
		if err != nil || !c.canUnblock() {
			continue
		}
		keys, _ = spec.Keys(keys[:0], &c.Command.Command, args)
		for _, k := range keys {
			if k.Flags&spec.OW != 0 || k.Flags&(spec.Insert|spec.Update) != 0 && c.Flags&spec.DenyOOM != 0 {
				fn(Fill{p.DBOf(i), args[k.Pos], c.maxUnblocked(args)})
			}
		}
	}
}

// canUnblock reports whether c can add data that clients block on.
func (c *command) canUnblock() bool {
	switch c.Group {
	case spec.List, spec.SortedSet, spec.Stream, spec.Geo, spec.Generic, spec.Server:
		return c.Write != nil
	}
	return false
}

// maxUnblocked estimates how many clients a call can unblock. LPUSH, ZADD, GEOADD and XADD all take
// one key followed by the elements.
func (c *command) maxUnblocked(args [][]byte) int {
	single := len(c.Keys) == 1
	switch {
	case c.Group == spec.Stream || c.Group == spec.List && !single:
		return 1
	case c.Group == spec.List:
		return len(args) - 2
	case single && (c.Group == spec.SortedSet || c.Group == spec.Geo):
		return (len(args) - 2) / 2
	}
	return defaultFillMax
}
