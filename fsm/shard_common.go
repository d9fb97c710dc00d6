package fsm

import (
	"cmp"
	"errors"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

const errNotHome resp.Error = "ERR only the home group can change functions, loaded scripts and sessions"

// RunsAtHome reports whether a data command changes state that the home group keeps for all groups.
func RunsAtHome(c *spec.Command) bool {
	return c.Kind == spec.Write && (c.Container == "FUNCTION" || c.Container == "SCRIPT" || c.Name == commands.NameSession)
}

// Common returns the state that m has in common with the other groups.
func (m *Machine) Common() *global.State {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := &global.State{Term: m.status.current.at.Term, System: m.status.current.system, Libraries: m.scripts.cache.Libraries}
	m.scripts.cache.Each(func(sc *script.Script) {
		if sc.Loaded {
			s.Scripts = append(s.Scripts, sc)
		}
	})
	return s
}

// UsersPatch calls global.UsersPatch for the home group's Machine m. It returns nil unless users alone have changed
// since the common state had the given revision, with the users from.
func (m *Machine) UsersPatch(revision uint64, from *system.Users, term uint64) *global.Patch {
	s := m.status.load().system
	if s.Shards().Common-revision != s.Users().Rev()-from.Rev() { // each change to the users raises both by one
		return nil
	}
	return global.UsersPatch(s, from, term)
}

// HasLoadedScript reports whether SCRIPT LOAD has stored a script with the given text.
func (m *Machine) HasLoadedScript(text []byte) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	sc := m.scripts.cache.FindText(text)
	return sc != nil && sc.Loaded
}

// nextSystem applies a system command, which may be a global.Step, and returns the next system state.
func (a shardApplier) nextSystem(args [][]byte) (next *system.State, err error) {
	if len(args) > 0 && string(args[0]) == system.CmdCommon && a.system.Shards() != nil {
		next, err = a.runCommon(args)
	} else {
		next, err = a.system.Apply(args)
	}
	if err == nil && (next.Users() != a.system.Users() || settingsDiffer(next, a.system)) {
		next = global.Revise(next)
	}
	return next, err
}

func (a shardApplier) runCommon(args [][]byte) (*system.State, error) {
	step, err := global.ParseStep(args)
	switch cache := a.m.scripts.cache; {
	case err != nil:
		return nil, err
	case step.FlushEval:
		cache.Remove(func(sc *script.Script) bool { return !sc.Loaded })
		return a.system, nil
	case a.system.Shards().IsHome() != (step.Adopt != nil || step.Uses != nil):
		return nil, errors.New("the change to the common state is meant for another group")
	case step.Adopt != nil:
		return step.Adopt.Apply(a.system)
	case step.Patch != nil:
		before := cache.Libraries
		next, err := step.Patch.Apply(a.system, cache, a.term)
		a.m.changes.beginGroup()
		a.m.changes.addLibraryChanges(0, before, cache.Libraries)
		a.m.changes.endGroup()
		return next, err
	}
	for _, use := range step.Uses {
		a.m.dedup.Extend(use, a.now)
	}
	for _, loan := range step.Loans {
		err = cmp.Or(err, a.m.dedup.Borrow(loan, a.now))
	}
	return a.system, err
}
