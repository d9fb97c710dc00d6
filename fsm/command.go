package fsm

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// command is a data command's declaration together with properties precomputed from it.
type command struct {
	commands.Command
	sub           *spec.Table[command] // subcommands of a container, or nil
	conn          connHandler          // set for connection commands that scripts may call
	estimateSteps commands.Walk        // estimates the steps to charge a script before the call; may be nil
	effect        commands.Effect      // how a write is recorded in the backlog
	fast          bool                 // see isFast
	keyFirst      bool                 // see keyIsFirstArg
	use           keyspace.Use         // see useOf
	fallback      *command             // the implementation for cluster versions below From, or nil
	oppositeKind  *spec.Command        // the declaration with the opposite Kind, if the Kind depends on the call
}

// table holds all data commands and is shared by all Machines. Only tests modify it.
var table = sync.OnceValue(func() *spec.Table[command] {
	return newTable(append(commands.All(), commands.Idempotent()))
})

func newTable(list []commands.Command) *spec.Table[command] {
	items := make([]command, len(list))
	for i := range list {
		items[i].Command, items[i].fast = list[i], isFast(&list[i].Command)
		items[i].keyFirst, items[i].use = keyIsFirstArg(&list[i].Command), useOf(&list[i].Command)
		items[i].estimateSteps = items[i].Walk()
		items[i].effect, _ = items[i].Effect()
		if list[i].FlipsKind != nil {
			items[i].oppositeKind = flipKind(list[i].Command)
		}
		if before := list[i].Fallback; before != nil {
			items[i].fallback, _ = newTable([]commands.Command{*before}).Get([]byte(before.Name))
		}
		if len(list[i].Sub) > 0 {
			items[i].sub = newTable(subcommands(&list[i]))
		}
	}
	return spec.NewTable(items, func(c *command) *spec.Command { return &c.Command.Command })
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
func subcommands(c *commands.Command) []commands.Command {
	sub := slices.Clone(c.Sub)
	for i := range sub {
		sub[i].From = max(sub[i].From, c.From)
	}
	return sub
}

// errNotARead rejects a write submitted as a read. Clients never see it, because the server
// classifies commands with Lookup first.
const errNotARead resp.Error = "ERR a command that writes cannot run as a read"

// find resolves args to a command at the given cluster version. The error is a resp.Error. With an
// error, find also returns the closest match: the container of an unknown subcommand, the command
// whose arity is wrong, or nil.
func find(args [][]byte, version uint64) (*command, error) {
	if len(args) == 0 {
		return nil, resp.UnknownCommand([][]byte{nil})
	}
	c, ok := table().Get(args[0])
	if ok && c.From > version {
		c = c.fallback
	}
	if !ok || c == nil {
		return nil, resp.UnknownCommand(args)
	}
	if c.sub != nil && len(args) > 1 {
		sub, ok := c.sub.Get(args[1])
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

// finder is find with a one-entry cache, since consecutive commands usually have the same name.
type finder struct {
	last *command // never a subcommand
	name [16]byte // as the client spelled it
	n    int
}

func (f *finder) find(args [][]byte, version uint64) (*command, error) {
	if len(args) > 0 && f.n > 0 && string(args[0]) == string(f.name[:f.n]) && f.last.From <= version {
		if !f.last.Accepts(len(args)) {
			return f.last, resp.WrongArity(f.last.FullName())
		}
		return f.last, nil
	}
	c, err := find(args, version)
	if err == nil && c.Container == "" && c.sub == nil && len(args[0]) <= len(f.name) {
		f.last, f.n = c, copy(f.name[:], args[0])
	}
	return c, err
}

// read runs a read-only command.
func (c *command) read(v *keyspace.View, args [][]byte, w *resp.Writer) error {
	switch {
	case c.Read != nil:
		return c.checkMemory(v, w, c.Read(v, args, w))
	case c.Plain != nil:
		return c.Plain(args, w)
	}
	return errNotARead
}

// write runs a write command and records its effects.
func (c *command) write(t *keyspace.Txn, args [][]byte, w *resp.Writer) error {
	if t.Effects() == nil {
		return c.checkMemory(&t.View, w, c.Write(t, args, w))
	}
	c.effect.Begin(t)
	err := c.checkMemory(&t.View, w, c.Write(t, args, w))
	spent := t.Steps // recording effects is not charged, because not every replica does it
	c.effect.End(t, args, err)
	t.Steps = spent
	return err
}

// writeError replaces everything written since mark with an error reply.
func writeError(w *resp.Writer, mark int, err error) {
	w.Truncate(mark)
	var reply resp.Error
	if !errors.As(err, &reply) {
		reply = resp.Error("ERR " + err.Error())
	}
	w.Error(reply)
}

// Lookup returns the declaration of the data command or subcommand named by args, and checks its
// arity. The error is a resp.Error with Redis's text. A command that is too new for the cluster
// version is reported as unknown.
//
// The returned Kind applies to this particular call; for a script it depends on the script's flags.
// For a command wrapped in a prefix such as RAFT.ONCE, see spec.Prefixed.
func (m *Machine) Lookup(args [][]byte) (*spec.Command, error) {
	c, err := m.status.find(args)
	if err != nil {
		return nil, explainUnknown(args, explainTooNew(args, m.status.version(), err))
	}
	if c.Words > 0 {
		version := m.status.version()
		decl, err := c.declare(args, version)
		return decl, explainTooNew(args, version, err)
	}
	if c.FlipsKind != nil && c.FlipsKind(m.status.load().scripts, args) {
		return c.oppositeKind, nil
	}
	return &c.Command.Command, nil
}

// explainUnknown replaces the lookup error of a command whose whole data type is missing. Apply
// keeps Redis's text, because its replies may be stored.
func explainUnknown(args [][]byte, err error) error {
	if len(args) > 0 {
		if family := spec.UnsupportedFamily(args[0]); family != "" {
			return resp.UnsupportedFamily(args[0], family)
		}
	}
	return err
}

// explainTooNew adds the remedy to the lookup error, if any, of a command that is unknown until an upgrade is
// finalized.
func explainTooNew(args [][]byte, version uint64, err error) error {
	if err == nil {
		return nil
	}
	c, newestErr := find(args, feature.Newest)
	if c, _, newestErr = stripPrefixes(c, args, newestErr); newestErr != nil {
		return err
	}
	if needs := max(c.From, c.Changed); needs > max(version, feature.LastAutomatic) {
		return resp.Error(strings.TrimSpace(err.Error()) + " (" + feature.Unavailable(needs, version) + ")")
	}
	return err
}

// Specs returns the resolved declarations of all data commands, including those too new for the
// cluster version.
func (m *Machine) Specs() []spec.Command {
	all := table().All()
	specs := make([]spec.Command, 0, len(all))
	for i := range all {
		if all[i].Name != resp.Idempotent {
			specs = append(specs, all[i].Command.Command)
		}
	}
	return specs
}
