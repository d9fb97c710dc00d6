package fsm

import (
	"errors"
	"slices"
	"sync"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// command is a data command, ready to run.
type command struct {
	commands.Command
	sub    *spec.Table[command] // a container's subcommands, otherwise nil
	own    ownHandler           // of a command that only scripts call here, otherwise nil
	walk   commands.Walk        // what a script pays before it runs, or nil
	effect commands.Effect      // how its effects are made, if it writes
	brief  bool                 // see isBrief
	before *command             // what answers below From, or nil
	turned *spec.Command        // the declaration with the other Kind, if calls can be of that (see commands.Command.Turns)
}

// table has all data commands. It only changes in tests, so all Machines share it.
var table = sync.OnceValue(func() *spec.Table[command] {
	return newTable(append(commands.All(), commands.Idempotent()))
})

func newTable(list []commands.Command) *spec.Table[command] {
	items := make([]command, len(list))
	for i := range list {
		items[i].Command, items[i].brief = list[i], isBrief(&list[i].Command)
		items[i].walk = items[i].Walk()
		items[i].effect, _ = items[i].Effect()
		if list[i].Turns != nil {
			items[i].turned = turn(list[i].Command)
		}
		if before := list[i].Before; before != nil {
			items[i].before, _ = newTable([]commands.Command{*before}).Get([]byte(before.Name))
		}
		if len(list[i].Sub) > 0 {
			items[i].sub = newTable(withContainer(&list[i]))
		}
	}
	return spec.NewTable(items, func(c *command) *spec.Command { return &c.Command.Command })
}

// turn returns a declaration with the other Kind.
func turn(c spec.Command) *spec.Command {
	if c.Kind == spec.Write {
		c.Kind = spec.Read
	} else {
		c.Kind = spec.Write
	}
	_ = c.Resolve() // the table checks the declaration itself
	return &c
}

// withContainer returns a container's subcommands. None of them exists before the
// container does.
func withContainer(c *commands.Command) []commands.Command {
	sub := slices.Clone(c.Sub)
	for i := range sub {
		sub[i].From = max(sub[i].From, c.From)
	}
	return sub
}

// errNotARead refuses a write where only reads may run. No client ever sees it, because
// the server asks Lookup first what a command is.
const errNotARead resp.Error = "ERR a command that writes cannot run as a read"

// find is Lookup for running the command, in a cluster with this version. The error is a
// resp.Error. Together with an error, find returns how far it got: the container of an
// unknown subcommand, a command with a wrong number of arguments, or nil.
func find(args [][]byte, version uint64) (*command, error) {
	if len(args) == 0 {
		return nil, resp.UnknownCommand([][]byte{nil})
	}
	c, ok := table().Get(args[0])
	if ok && c.From > version {
		c = c.before
	}
	if !ok || c == nil {
		return nil, resp.UnknownCommand(args)
	}
	if c.sub != nil && len(args) > 1 {
		sub, ok := c.sub.Get(args[1])
		if !ok || sub.From > version {
			return c, resp.UnknownSubcommand(args[0], args[1])
		}
		c = sub
	}
	if !c.Accepts(len(args)) {
		return c, resp.WrongArity(c.FullName())
	}
	return c, nil
}

// find does the same with the current cluster version. Reading the version takes a lock,
// so it only does so for commands that the first version did not have.
func (m *Machine) find(args [][]byte) (*command, error) {
	c, err := find(args, feature.Newest)
	if c != nil && c.From > feature.First {
		return find(args, m.version())
	}
	return c, err
}

// finder is find with a cache of one command: most commands are the same as the one
// before.
type finder struct {
	last *command // not a subcommand
	name [16]byte // the last name, as the client wrote it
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

// read runs a command that changes nothing.
func (c *command) read(v *keyspace.View, args [][]byte, w *resp.Writer) error {
	switch {
	case c.Read != nil:
		return c.Read(v, args, w)
	case c.Plain != nil:
		return c.Plain(args, w)
	}
	return errNotARead
}

// write runs a command that may change something, and records its effects.
func (c *command) write(t *keyspace.Txn, args [][]byte, w *resp.Writer) error {
	if t.Effects() == nil {
		return c.Write(t, args, w)
	}
	c.effect.Begin(t)
	err := c.Write(t, args, w)
	spent := t.Searched // not every replica records effects, so they are free
	c.effect.End(t, args, err)
	t.Searched = spent
	return err
}

// writeError removes what a handler has written and writes its error instead.
func writeError(w *resp.Writer, mark int, err error) {
	w.Truncate(mark)
	var reply resp.Error
	if !errors.As(err, &reply) {
		reply = resp.Error("ERR " + err.Error())
	}
	w.Error(reply)
}

// Lookup finds the data command that args name (a subcommand if args[0] is a container)
// and checks the number of arguments. The error is a resp.Error with Redis's text:
// unknown command, unknown subcommand, wrong number of arguments. A command that is too
// new for the cluster is unknown. The Kind is that of this call: it depends on the script. For a
// call with a prefix, see spec.Prefixed.
func (m *Machine) Lookup(args [][]byte) (*spec.Command, error) {
	c, err := m.find(args)
	if err != nil {
		return nil, err
	}
	if c.Words > 0 {
		return c.declare(args, m.version())
	}
	if c.Turns != nil && c.Turns(m.look().scripts, args) {
		return c.turned, nil
	}
	return &c.Command.Command, nil
}

// Specs returns the declarations of all data commands, with their Kind set. They include
// those that are too new for the cluster.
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
