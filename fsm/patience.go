package fsm

import (
	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

// Wait is what a call of a blocking command waits for.
type Wait = commands.Wait

// Patience returns how many milliseconds a call of a blocking command waits if it finds
// nothing; 0 means for ever. waits is false if the call never waits: because its arguments
// are wrong, because the command does not block, or because the cluster version is below
// feature.Blocking.
func (m *Machine) Patience(args [][]byte) (timeout int64, waits bool) {
	w, waits := m.look().awaited(args)
	return w.Timeout, waits
}

// awaited returns what a call of a blocking command waits for.
func (s *shown) awaited(args [][]byte) (w Wait, waits bool) {
	version := s.system.Effective()
	c, err := find(args, version)
	if err != nil || c.Waits == nil || version < feature.Blocking {
		return w, false
	}
	return c.Waits(args, commands.LongestTimeout(version, s.now+s.ahead))
}

// Await looks whether a blocking command must run now, and tells begin: because it finds
// something, because it gets an error, or because it does not wait at all (then w is nil).
// If not, it has to wait for w. Nothing changes before begin returns, which must not call
// the Machine. now is the leader's clock. "$" in p's arguments is replaced by the last ID
// of the stream.
func (m *Machine) Await(p *entry.Proposal, now int64, begin func(w *Wait, run bool)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.shown // only replaced while mu is held
	w, waits := s.awaited(p.Commands[0].Args)
	if !waits || !isDB(p.DB) {
		begin(nil, true)
		return
	}
	v := m.keys.View(p.DB, keyspace.Instant{Logged: s.now, Now: max(now, s.now)})
	run := w.Answered(v)
	if !run && p.Commands[0].Read {
		p.Commands[0].Args = w.Settled(v, p.Commands[0].Args)
	}
	begin(&w, run)
}

// Mistyped says whether a key of a blocking command has another type than the command asks for.
func (m *Machine) Mistyped(p *entry.Proposal) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.shown
	w, waits := s.awaited(p.Commands[0].Args)
	return waits && isDB(p.DB) && w.Mistyped(m.keys.View(p.DB, keyspace.Instant{Logged: s.now, Now: s.now}))
}

// Serving calls fn with a function that says how many calls like one that waits can be
// answered now because of its key i. Nothing changes before fn returns, which must not
// call the Machine.
func (m *Machine) Serving(fn func(serves func(db int, w *Wait, i int) int)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	at := keyspace.Instant{Logged: m.shown.now, Now: m.shown.now}
	fn(func(db int, w *Wait, i int) int { return w.Serves(m.keys.View(db, at), i) })
}

// Fill says that a command may bring something for those who wait for a key.
type Fill struct {
	DB  int
	Key []byte
	// Most is how many of them it can serve.
	Most int
}

// manyFilled is how many clients are served at once by a command of which the arguments do
// not say how much it brings.
const manyFilled = 64

// Fills calls fn for the keys that a proposal may fill. It is a guess from the arguments.
func Fills(p *entry.Proposal, fn func(Fill)) {
	var f finder
	var keys []spec.KeyPos
	for i := range p.Commands {
		cmd := &p.Commands[i]
		if cmd.Read || p.System {
			continue
		}
		c, err := f.find(cmd.Args, feature.Newest)
		c, args, err := bare(c, cmd.Args, err)
		if err != nil || !c.fills() {
			continue
		}
		keys, _ = spec.Keys(keys[:0], &c.Command.Command, args)
		for _, k := range keys {
			if k.Flags&spec.OW != 0 || k.Flags&(spec.Insert|spec.Update) != 0 && c.Flags&spec.DenyOOM != 0 {
				fn(Fill{p.DBOf(i), args[k.Pos], c.brings(args)})
			}
		}
	}
}

// fills says whether a command can fill a key that others wait for.
func (c *command) fills() bool {
	switch c.Group {
	case spec.List, spec.SortedSet, spec.Stream, spec.Geo, spec.Generic, spec.Server:
		return c.Write != nil
	}
	return false
}

// brings returns how many clients a call can serve. A single key and what comes into it is
// the form of LPUSH, ZADD, GEOADD and XADD.
func (c *command) brings(args [][]byte) int {
	single := len(c.Keys) == 1
	switch {
	case c.Group == spec.Stream || c.Group == spec.List && !single:
		return 1
	case c.Group == spec.List:
		return len(args) - 2
	case single && (c.Group == spec.SortedSet || c.Group == spec.Geo):
		return (len(args) - 2) / 2
	}
	return manyFilled
}
