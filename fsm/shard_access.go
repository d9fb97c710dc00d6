package fsm

import (
	"errors"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/faults"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// ErrUnserved is returned by Read if the group may not read a slot that the proposal uses. Apply sets
// entry.Command.Unserved instead.
var ErrUnserved = errors.New("the slot is not served by this group")

// AnyVersion is the version of a watch that never aborts a transaction, but ties it to the key's slot. A
// transaction whose keys are all in reads needs one, because reads are not logged.
const AnyVersion = 1<<64 - 1

// slotGuard decides whether commands may use their slots. The zero value allows everything.
type slotGuard struct {
	enabled bool
	version uint64
	shards  *shard.State
	// earlier holds the other states that the entry has passed through. They count too, so that a command
	// cannot overtake one that was refused earlier in the entry.
	earlier []*shard.State
}

// update adopts the current state.
func (g *slotGuard) update(s *system.State) {
	if g.shards != nil && g.shards != s.Shards() {
		g.earlier = append(g.earlier, g.shards)
	}
	g.shards, g.version = s.Shards(), s.Effective()
	mode, _ := s.Override(system.CrossSlot)
	g.enabled = mode == system.CrossSlotRefuse || g.shards != nil && (g.shards.Sharded() || g.shards.Status != shard.Active)
}

// check returns ErrUnserved or an error reply unless the commands may run as a unit. If logged is set,
// it ignores the reads, which other replicas do not see.
func (g *slotGuard) check(f *finder, cmds []entry.Command, watches []entry.Watch, logged bool) error {
	var scope spec.Scope
	for i := range cmds {
		if logged && cmds[i].Read {
			continue
		}
		args := cmds[i].Args
		c, err := f.find(args, g.version)
		for err == nil && c.Words > 0 {
			c, args, err = c.unwrap(args, g.version)
		}
		if err != nil { // the command will fail without using a key
			continue
		}
		if err := scope.Add(&c.Command.Command, args); err != nil {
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

// allows is a shortcut for check, for a read that has been looked up. If it returns false, check decides.
func (g *slotGuard) allows(c *command, args [][]byte) bool {
	return c.Words == 0 && c.HasOneKey() && g.shards.Settled(resp.Slot(args[1]))
}

// refuses reports whether a command or transaction of an entry may not run, and if so answers it.
func (g *slotGuard) refuses(f *finder, cmds []entry.Command, watches []entry.Watch, w *resp.Writer) bool {
	err := g.check(f, cmds, watches, slices.ContainsFunc(cmds, isLogged))
	if err == nil {
		return false
	}
	if len(cmds) > 0 && errors.Is(err, ErrUnserved) {
		cmds[0].Unserved = true
	}
	writeRefusal(w, err)
	return true
}

// refusesRead is like refuses, for one command of a transaction that is already running.
func (g *slotGuard) refusesRead(f *finder, cmd []entry.Command, w *resp.Writer) bool {
	if !cmd[0].Read {
		return false
	}
	err := g.check(f, cmd, nil, false)
	if err != nil {
		writeRefusal(w, err)
	}
	return err != nil
}

// holds reports whether a command that is already blocked must stay blocked.
func (g *slotGuard) holds(f *finder, p *entry.Proposal) bool {
	return g.enabled && g.check(f, p.Commands, nil, !p.Commands[0].Read) != nil
}

func writeRefusal(w *resp.Writer, err error) {
	if errors.Is(err, ErrUnserved) {
		err = resp.ErrSlotNotServed
	}
	writeError(w, w.Mark(), err)
}

// scriptScope confines a script to the slot of its declared keys.
type scriptScope struct {
	enabled bool
	spec.Scope
}

func (g *slotGuard) scriptScope(c *command, args [][]byte) (s scriptScope) {
	if s.enabled = g.enabled; s.enabled {
		_ = s.Add(&c.Command.Command, args) // only an import gets here with several slots; the first counts
	}
	return s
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

// hasLeft reports whether a client that is blocked on key must be woken to be redirected.
func hasLeft(s *shard.State, key []byte) bool {
	return s != nil && !Serves(s, spec.Scope{Slot: resp.Slot(key), Keyed: true}, false)
}

// WakesBlocked reports whether a change to the sharding state may concern blocked clients, because slots
// have left or arrived.
func WakesBlocked(before, after *shard.State) bool {
	return before == nil || after == nil || before.Status != after.Status || !slices.Equal(before.Held(), after.Held())
}

// watchVersion returns the version that WATCH records for a key. Each group has its own versions, and a
// key may come and go while its slot is away, so the slot's epoch is mixed in. Epoch 0 changes nothing.
func watchVersion(keys *keyspace.Space, s *shard.State, w *entry.Watch, now int64) uint64 {
	version := keys.Version(w.DB, w.Key, now)
	if s != nil {
		version ^= mix(s.Epoch(resp.Slot(w.Key)))
	}
	return version
}
