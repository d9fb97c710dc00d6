// Package dispatch resolves a command's arguments to its handler at a cluster version, and calls the
// handler. It knows nothing of budgets, transactions or locks.
package dispatch

import (
	"bytes"
	"slices"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Table holds the data commands. It is immutable, so Machines can share it.
type Table struct {
	top *spec.Table[Command]
}

// NewTable returns a table of the given commands.
func NewTable(list []command.Command) *Table {
	t := new(Table)
	t.top = t.index(list)
	return t
}

func (t *Table) index(list []command.Command) *spec.Table[Command] {
	items := make([]Command, len(list))
	for i := range list {
		c := &items[i]
		c.Command, c.table = list[i], t
		c.Fast, c.keyFirst = isFast(c.Spec()), keyIsFirstArg(c.Spec())
		c.EstimateSteps = c.Walk()
		c.effect, _ = c.Effect()
		if c.FlipsKind != nil {
			c.OppositeKind = flipKind(*c.Spec())
		}
		if before := c.Fallback; before != nil {
			c.fallback, _ = t.index([]command.Command{*before}).Get([]byte(before.Name))
		}
		if len(c.Sub) > 0 {
			c.Children = t.index(subcommands(&list[i]))
		}
	}
	return spec.NewTable(items, (*Command).Spec)
}

// flipKind returns c with Read and Write swapped.
func flipKind(c spec.Command) *spec.Command {
	if c.Kind == spec.Write {
		c.Kind = spec.Read
	} else {
		c.Kind = spec.Write
	}
	_ = c.Resolve() // spec.NewTable validates the declaration
	return &c
}

// subcommands returns c's subcommands, with each From version raised to at least c.From.
func subcommands(c *command.Command) []command.Command {
	sub := slices.Clone(c.Sub)
	for i := range sub {
		sub[i].From = max(sub[i].From, c.From)
	}
	return sub
}

// All returns the top-level commands of every cluster version. The caller must not modify them.
func (t *Table) All() []Command { return t.top.All() }

// Get returns the top-level command with the given name, whatever the cluster version.
func (t *Table) Get(name []byte) (*Command, bool) { return t.top.Get(name) }

// Find resolves args to a command at the given cluster version. The error is a resp.Error. With an
// error, Find also returns the closest match: the container of an unknown subcommand, the command
// whose arity is wrong, or nil.
func (t *Table) Find(args [][]byte, version uint64) (*Command, error) {
	if len(args) == 0 {
		return nil, resp.UnknownCommand([][]byte{nil})
	}
	c, ok := t.top.Get(args[0])
	if ok && c.From > version {
		c = c.fallback
	}
	if !ok || c == nil {
		return nil, resp.UnknownCommand(args)
	}
	if c.Children != nil && len(args) > 1 {
		sub, ok := c.Children.Get(args[1])
		if ok && max(sub.From, sub.Changed) > version {
			sub = sub.fallback
		}
		if !ok || sub == nil {
			return c, resp.UnknownSubcommand(args[0], args[1])
		}
		c = sub
	}
	if !c.Accepts(len(args)) {
		return c, resp.WrongArity(c.FullName())
	}
	return c, nil
}

// Resolve is like Find, but skips prefixes such as RAFT.ONCE. It returns the innermost command and
// its arguments.
func (t *Table) Resolve(args [][]byte, version uint64) (*Command, [][]byte, error) {
	c, err := t.Find(args, version)
	if err != nil {
		return c, args, err
	}
	return c.Innermost(args, version)
}

// Explain improves a lookup error, if the command's whole data type is missing or the command is
// unknown only until an upgrade is finalized. Apply must keep Redis's text instead, because its
// replies may be stored.
func (t *Table) Explain(args [][]byte, version uint64, err error) error {
	if err == nil || len(args) == 0 {
		return err
	}
	if _, declared := t.Get(args[0]); !declared {
		if family := spec.UnsupportedFamily(args[0]); family != "" {
			return resp.UnsupportedFamily(args[0], family)
		}
	}
	if needs := t.PendingVersion(args, version); needs != 0 {
		return resp.Error(strings.TrimSpace(err.Error()) + " (" + feature.Unavailable(needs, version) + ")")
	}
	return err
}

// PendingVersion returns the cluster version that a command needs, if only finalizing an upgrade can reach it from
// the given version. Otherwise it returns 0.
func (t *Table) PendingVersion(args [][]byte, version uint64) uint64 {
	c, _, err := t.Resolve(args, feature.Newest)
	if err != nil || max(c.From, c.Changed) <= max(version, feature.LastAutomatic) {
		return 0
	}
	return max(c.From, c.Changed)
}

// Finder looks up commands through a one-entry cache, since consecutive commands usually have the
// same name. Call Use first.
type Finder struct {
	table *Table
	last  *Command // never a subcommand
	name  [16]byte // as the client spelled it
	n     int
}

// Use selects the table to search. The cache survives if the table is the same.
func (f *Finder) Use(t *Table) {
	if f.table != t {
		*f = Finder{table: t}
	}
}

// Find is like Table.Find.
func (f *Finder) Find(args [][]byte, version uint64) (*Command, error) {
	if len(args) > 0 && f.n > 0 && string(args[0]) == string(f.name[:f.n]) && f.last.From <= version {
		if !f.last.Accepts(len(args)) {
			return f.last, resp.WrongArity(f.last.FullName())
		}
		return f.last, nil
	}
	c, err := f.table.Find(args, version)
	if err == nil && c.Container == "" && c.Children == nil && len(args[0]) <= len(f.name) {
		f.last, f.n = c, copy(f.name[:], args[0])
	}
	return c, err
}

// Resolve is like Table.Resolve.
func (f *Finder) Resolve(args [][]byte, version uint64) (*Command, [][]byte, error) {
	c, err := f.Find(args, version)
	if err != nil || c.Words == 0 {
		return c, args, err
	}
	return c.Innermost(args, version)
}

// IsKeyword reports whether word equals name, ignoring case.
func IsKeyword(word []byte, name string) bool {
	return len(word) == len(name) && bytes.EqualFold(word, []byte(name))
}

// IsLogged reports whether every replica runs c. Only the proposer runs a read.
func IsLogged(c entry.Command) bool { return !c.Read }

var redisCommands = sync.OnceValue(spec.Redis72)

// IsRedisCommand reports whether Redis has a command of that name. Unless the Table has the command
// too, the server layer implements it.
func IsRedisCommand(name []byte) bool {
	return slices.Contains(redisCommands(), strings.ToLower(string(name)))
}
