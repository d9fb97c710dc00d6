// Package guard decides whether a group may run a command, given the slots that the command uses and the
// group's sharding state. It changes nothing. The server asks the same questions before it proposes a
// command, but only the answer in Apply or Read is final.
package guard

import (
	"errors"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/faults"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// ErrUnserved means that the group may not use a slot of the command now.
var ErrUnserved = errors.New("the slot is not served by this group")

// ErrNotHome rejects a command whose reach is spec.HomeGroup in any other group.
const ErrNotHome resp.Error = "ERR only the home group can change functions, loaded scripts and sessions"

// Guard checks the commands of one log entry or read.
type Guard struct {
	finder  *dispatch.Finder
	enabled bool
	version uint64
	shards  *shard.State
	// earlier holds the other states that the entry has passed through. A command must be allowed in all of
	// them, so that it cannot overtake a command that was refused earlier in the entry.
	earlier []*shard.State
}

// New returns a Guard for the state s, which resolves commands with f.
func New(f *dispatch.Finder, s *system.State) Guard {
	g := Guard{finder: f}
	g.Update(s)
	return g
}

// Update adopts the state after a system command.
func (g *Guard) Update(s *system.State) {
	if g.shards != nil && g.shards != s.Shards() {
		g.earlier = append(g.earlier, g.shards)
	}
	g.shards, g.version = s.Shards(), s.Effective()
	mode, _ := s.Override(system.CrossSlot)
	g.enabled = system.ConfinesToSlot(mode) || g.shards != nil && (g.shards.Sharded() || g.shards.Status != shard.Active)
}

// Enabled reports whether commands are confined to slots. If not, the caller must skip Check and the
// Refuses methods.
func (g *Guard) Enabled() bool { return g.enabled }

// Shards returns the current sharding state, which may be nil.
func (g *Guard) Shards() *shard.State { return g.shards }

// Check returns ErrUnserved or an error reply unless the commands may run together. If logged is set, it
// ignores the reads among them, which other replicas do not see.
func (g *Guard) Check(cmds []entry.Command, watches []entry.Watch, logged bool) error {
	var scope spec.Scope
	for i := range cmds {
		if logged && cmds[i].Read {
			continue
		}
		c, args, err := g.finder.Resolve(cmds[i].Args, g.version)
		if err != nil { // the command will fail without using a key
			continue
		}
		if err := scope.Add(c.Spec(), args); err != nil {
			return err
		}
	}
	for i := range watches {
		if err := scope.AddKey(watches[i].Key); err != nil {
			return err
		}
	}
	refuses := func(s *shard.State) bool { return !Serves(s, scope, logged) }
	if refuses(g.shards) || slices.ContainsFunc(g.earlier, refuses) {
		return ErrUnserved
	}
	return nil
}

// Allows is the fast path of Check, for a read that is already resolved. If it returns false, Check decides.
func (g *Guard) Allows(c *dispatch.Command, args [][]byte) bool {
	return c.Words == 0 && c.HasOneKey() && g.shards.Settled(resp.Slot(args[1]))
}

// Refuses reports whether a command or transaction of an entry may not run. If so, it writes the error reply.
func (g *Guard) Refuses(cmds []entry.Command, watches []entry.Watch, w *resp.Writer) bool {
	err := g.Check(cmds, watches, slices.ContainsFunc(cmds, dispatch.IsLogged))
	if err == nil {
		return false
	}
	if len(cmds) > 0 && errors.Is(err, ErrUnserved) {
		cmds[0].Unserved = true
	}
	writeRefusal(w, err)
	return true
}

// RefusesRead is like Refuses, for one command of a running transaction. Refuses has already checked the
// transaction's logged commands.
func (g *Guard) RefusesRead(cmd []entry.Command, w *resp.Writer) bool {
	if !cmd[0].Read {
		return false
	}
	err := g.Check(cmd, nil, false)
	if err != nil {
		writeRefusal(w, err)
	}
	return err != nil
}

func writeRefusal(w *resp.Writer, err error) {
	if errors.Is(err, ErrUnserved) {
		err = resp.ErrSlotNotServed
	}
	dispatch.WriteError(w, w.Mark(), err)
}

// ScriptScope confines a script to the slot of its declared keys. The zero value allows everything.
type ScriptScope struct {
	enabled bool
	scope   spec.Scope
}

// ScriptScope returns the scope of a call of a scripting command.
func (g *Guard) ScriptScope(c *dispatch.Command, args [][]byte) (s ScriptScope) {
	if s.enabled = g.enabled; s.enabled {
		_ = s.scope.Add(c.Spec(), args) // only an imported script can declare several slots, and the first counts
	}
	return s
}

// Check returns an error if the script may not call c.
func (s *ScriptScope) Check(c *dispatch.Command, args [][]byte) error {
	if !s.enabled {
		return nil
	}
	return s.scope.CheckScriptCall(c.Spec(), args)
}

// Serves reports whether a group in state s, which may be nil, runs a read or write with the given scope.
func Serves(s *shard.State, scope spec.Scope, write bool) bool {
	if scope.Flushes && s.Committing() {
		return false
	}
	if !scope.Keyed || s.Settled(scope.Slot) || faults.UncheckedReads && !write {
		return true
	}
	access := s.Access(scope.Slot)
	return access == shard.Served || access == shard.Frozen && !write
}

// HasLeft reports whether the group no longer serves the slot of key. A client that is blocked on the key
// must then be woken, so that it is redirected.
func HasLeft(s *shard.State, key []byte) bool {
	return s != nil && !Serves(s, spec.Scope{Slot: resp.Slot(key), Keyed: true}, false)
}

// WakesBlocked reports whether a change to the sharding state may concern blocked clients, because slots
// have left or arrived.
func WakesBlocked(before, after *shard.State) bool {
	return before == nil || after == nil || before.Status != after.Status || !before.SameHolders(after) && !slices.Equal(before.Held(), after.Held())
}
