package fsm

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// unwrap resolves the command that follows the prefix command c (such as RAFT.ONCE), and returns it
// with its arguments.
func (c *command) unwrap(args [][]byte, version uint64) (*command, [][]byte, error) {
	args = args[c.Words:]
	inner, err := find(args, version)
	if inner == nil {
		if name := strings.ToLower(string(args[0])); slices.Contains(redisCommands(), name) { // a server-level command
			err = commands.NotPrefixable(c.Name, name)
		}
	}
	if err == nil {
		err = inner.Prefixable(c.Name, args, version)
	}
	return inner, args, err
}

// declare returns the declaration for a call of c. If c is a prefix, the declaration covers the
// command that it wraps.
func (c *command) declare(args [][]byte, version uint64) (*spec.Command, error) {
	if c.Words == 0 {
		return &c.Command.Command, nil
	}
	inner, args, err := c.unwrap(args, version)
	if err != nil {
		return nil, err
	}
	decl, err := inner.declare(args, version)
	if err != nil {
		return nil, err
	}
	return spec.Prefixed(&c.Command.Command, decl), nil
}

// stripPrefixes takes the results of find, removes prefixes such as RAFT.ONCE, and returns the
// innermost command.
func stripPrefixes(c *command, args [][]byte, err error) (*command, [][]byte, error) {
	for err == nil && c.Words > 0 {
		c, args, err = c.unwrap(args, feature.Newest)
	}
	return c, args, err
}

// runBuiltin runs a RAFT.* command that the Machine implements itself.
func (a *applier) runBuiltin(c *command, db int, cmd *entry.Command, w *resp.Writer) error {
	if cmd.Read {
		return errNotARead
	}
	if c.Container == commands.NameImport {
		return a.importCommand(c.Name, cmd.Args, w)
	}
	a.m.dedup.Track(a.m.keys.UndoLog())
	if c.Name == commands.NameSession {
		return a.session(db, cmd, w)
	}
	inner, args, err := c.unwrap(cmd.Args, a.version())
	if err != nil {
		return err
	}
	call := innerCall{inner, db, &entry.Command{Args: args, Caller: cmd.Caller}}
	switch c.Name {
	case commands.NameFence:
		return a.fence(call, w)
	case commands.NameOnce:
		return a.once(cmd, call, w)
	}
	return a.idempotent(cmd, call, w)
}

// innerCall is the command that follows a prefix.
type innerCall struct {
	c   *command
	db  int
	cmd *entry.Command
}

// runInner runs the command that follows a prefix.
func (a *applier) runInner(in innerCall, w *resp.Writer) error {
	t := a.txnFor(in.db)
	t.Access = nil // access statistics are node-local
	defer func() { t.Access, t.Empty = a.m.access, false }()
	switch c := in.c; {
	case c.InMachine:
		return a.runBuiltin(c, in.db, in.cmd, w)
	case c.Script != nil:
		return a.runScript(c, in.db, in.cmd, w)
	case c.Write == nil:
		t.Steps = 0 // every replica runs a read inside a prefix command, so it is charged like a write
		err := a.runRead(c, t, in.cmd, w)
		a.budget.steps += int64(t.Steps)
		return err
	}
	return a.chargedWrite(in.c, t, in.cmd.Args, w)
}

// fence implements RAFT.FENCE. Unless it exceeds a limit, a failed command still consumes its token,
// because replicas that discard the reply cannot tell whether a read failed.
func (a *applier) fence(in innerCall, w *resp.Writer) error {
	w.Array(2)
	err := a.runInner(in, w)
	if !a.isLimit(err) {
		w.Int(int64(a.m.dedup.Fence(a.index)))
	}
	return err
}
