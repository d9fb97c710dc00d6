package observer

import (
	"bytes"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/system"
)

// ActionKind classifies an Action.
type ActionKind uint8

// The kinds of actions.
const (
	SystemAction   ActionKind = iota // a system command
	FlushAction                      // FLUSHALL, FLUSHDB, SWAPDB or FT.DROPINDEX DD
	FunctionAction                   // a FUNCTION command that writes
	ImportAction                     // RAFT.IMPORT OPEN, CLEAR or CLOSE
	IndexAction                      // a change to the definition of a search index; Args[1] names the index or alias
	OmittedAction                    // stands for a script's flushes and index changes beyond maxFlushActions
)

// An Action is an administrative or destructive command that an entry ran.
type Action struct {
	Kind   ActionKind
	Origin *entry.Origin // nil if the entry does not name the client
	// Name is the declared name of a data command or subcommand. Args is set for system commands, imports, SWAPDB and FT.DROPINDEX.
	Name string
	Args [][]byte
	DB   int
	// Count is the number of identical flushes that the action stands for.
	Count              int
	Scripted, Imported bool
	RolledBack         bool
	Err                error
	// Before and After are set for a SystemAction.
	Before, After *system.State
	// Libraries holds the function libraries before and after a SystemAction or FunctionAction.
	Libraries [2]script.Libraries
}

// maxFlushActions limits the distinct flushes that are reported for one script.
const maxFlushActions = 16

// An ActionFunc receives the actions of the entry at index. wall is its wall-clock time in Unix milliseconds.
type ActionFunc func(index uint64, wall int64, actions []Action)

// Actions collects the actions of one entry. The zero value discards them.
type Actions struct {
	List []Action

	enabled bool
	// Flushes are merged only with List[first:], which owner has run within one unit.
	first int
	owner *entry.Command
}

// Enabled reports whether a callback wants the actions.
func (l *Actions) Enabled() bool { return l.enabled }

// Add records an action of the client's command.
func (l *Actions) Add(client *entry.Command, a Action) {
	if l.enabled {
		a.Origin = client.Origin()
		l.List = append(l.List, a)
	}
}

// BeginUnit returns the argument for RollBack.
func (l *Actions) BeginUnit() (mark int) {
	l.owner = nil
	return len(l.List)
}

// RollBack marks the actions since BeginUnit as undone.
func (l *Actions) RollBack(mark int) {
	l.owner = nil
	for i := mark; i < len(l.List); i++ {
		l.List[i].RolledBack = true
	}
}

// addWrite records a flush or index change that has succeeded, whose Kind, Name and Args are in a. Its cost is bounded,
// because a script can make them in a loop.
func (l *Actions) addWrite(client *entry.Command, t *keyspace.Txn, a Action) {
	if !l.enabled {
		return
	}
	if l.owner != client || !t.Scripted {
		l.owner, l.first = client, len(l.List)
	}
	a.DB, a.Count, a.Scripted, a.Imported = t.DB(), 1, t.Scripted, t.Imported
	for i := l.first; i < len(l.List); i++ {
		if old := &l.List[i]; old.Kind == OmittedAction || old.sameWrite(&a) {
			old.Count++
			return
		}
	}
	if len(l.List)-l.first >= maxFlushActions {
		a.Kind, a.Name, a.Args = OmittedAction, "", nil
	}
	l.Add(client, a)
}

func (a *Action) sameWrite(b *Action) bool {
	return a.Kind == b.Kind && a.Name == b.Name && a.DB == b.DB && a.Scripted == b.Scripted &&
		slices.EqualFunc(a.Args, b.Args, bytes.Equal)
}
