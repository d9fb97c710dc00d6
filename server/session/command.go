package session

import (
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/fieldset"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/users"
)

// A Command is a session command: it concerns the connection, the server or the cluster rather than
// the keyspace.
type Command struct {
	spec.Command
	Ordering
	Run Handler
	// Reader, if set, runs the command in place of Run inside a transaction.
	Reader ViewReader
	// Inline, if set, runs the command at its position among a transaction's writes. The state
	// machine calls it on an arbitrary goroutine, so it must not block. The session later calls the
	// result, which may wait, to write the reply.
	Inline func(s *Session, args [][]byte) (reply func(w *resp.Writer))
	// Message is set for a command that only publishes a message and replies with the number of receivers. It returns
	// that message. Outside a transaction, such a command joins the batch and Run is not called.
	Message func(s *Session, args [][]byte) api.Message
	// Predict, if set, returns the effects that the call will have when it runs as the given
	// account. They are needed in advance because a transaction's data commands run before its
	// session commands.
	Predict func(s *Session, account *users.Account, args [][]byte) Effects
	// Revokes is set for a command that can take access away from other connections. It reports whether the call may
	// change the named user. In a transaction, such a command runs before the data commands; see revoke.go.
	Revokes func(args [][]byte, user string) bool
	// Fieldsets, if set, makes the same change to a table of fieldsets as Run does to the client's. As with Predict, a
	// transaction's data commands need that change before Run is called.
	Fieldsets fieldset.Handler
	// Sub lists the subcommands of a container command, such as CLIENT. A container has a Run only
	// if it can be called without a subcommand.
	Sub []Command
}

// A Handler runs a command and writes the reply to w. If it returns an error, its output is discarded.
// args[0] is the command name, and the arity has been checked. It must copy any argument that it retains.
type Handler func(s *Session, args [][]byte, w *resp.Writer) error

// Ordering controls when a session command runs relative to the rest of its pipeline or
// transaction. By default, a command runs after the preceding data commands have completed, and is
// queued inside MULTI.
type Ordering struct {
	// Early marks a command that does not depend on the preceding data commands, so it can run
	// without flushing the batch.
	Early bool
	// Late, if set, overrides Early for particular calls: it reports whether this call must
	// flush the batch first.
	Late func(s *Session, args [][]byte) bool
	// Data, if set, reports whether a call must go to the state machine's command of the same name
	// instead. Container commands do not need it: a subcommand is a data command if the state
	// machine declares it.
	Data func(args [][]byte) bool
	// Immediate marks a command that runs inside MULTI instead of being queued.
	Immediate bool
	// EndsMulti marks a command that ends a transaction, and so must run even when out of memory.
	EndsMulti bool
	// Deferred marks a command, such as EXEC, whose reply the batch writes later. Run receives a
	// nil Writer. If Run returns an error, that error is the reply.
	Deferred bool
	// ReadsUsers marks a command that keeps its order with the commands of a transaction that have Revokes.
	ReadsUsers bool
}

// Effects describes how a queued session command affects the data commands after it.
type Effects struct {
	Selects bool // the command selects database DB
	DB      int
	Proto   int            // 0 means unchanged
	Account *users.Account // nil means unchanged
}

// Help declares the HELP subcommand of a container command such as CLIENT. It lists the subcommands
// and their summaries.
func Help(container string, group spec.Group, flags spec.Flags, since string) Command {
	return Command{
		Command:  spec.Command{Name: "HELP", Group: group, Flags: flags, Since: since, Cost: "O(1)", Summary: "Lists the subcommands."},
		Ordering: Ordering{Early: true},
		Run: func(s *Session, _ [][]byte, w *resp.Writer) error {
			c, _ := s.shared.Catalog.ByName([]byte(container))
			spec.WriteHelp(w, c)
			return nil
		},
	}
}

// commandTable indexes session commands and their subcommands.
type commandTable struct {
	byName      *spec.Table[Command]
	subs        map[string]*spec.Table[Command] // by upper-case container name
	hasDataSubs map[string]bool                 // containers that also have data subcommands
}

// newCommandTable indexes the given session commands. It panics if a name is declared twice.
func newCommandTable(all []Command, data []spec.Command) *commandTable {
	t := &commandTable{subs: make(map[string]*spec.Table[Command]), hasDataSubs: make(map[string]bool)}
	for i := range data {
		t.hasDataSubs[data[i].Name] = len(data[i].Subcommands) > 0
	}
	decl := func(c *Command) *spec.Command { return &c.Command }
	for i := range all {
		c := &all[i]
		c.DeriveReach()
		c.Subcommands = slices.Grow(c.Subcommands, len(c.Sub))
		for j := range c.Sub {
			c.Sub[j].Container = c.Name
			c.Sub[j].DeriveReach()
			c.Subcommands = append(c.Subcommands, c.Sub[j].Command)
		}
		if len(c.Sub) > 0 {
			t.subs[c.Name] = spec.NewTable(c.Sub, decl)
		}
	}
	t.byName = spec.NewTable(all, decl)
	return t
}

// find returns the session command or subcommand for args and checks its arity. ok is false if args
// is not a session command.
func (t *commandTable) find(args [][]byte) (c *Command, ok bool, err error) {
	c, ok = t.byName.Get(args[0])
	if !ok || c.Data != nil && c.Data(args) {
		return nil, false, nil
	}
	if subs := t.subs[c.Name]; subs != nil && (len(args) > 1 || c.Run == nil) {
		if len(args) < 2 {
			return nil, true, resp.WrongArity(c.Name)
		}
		sub, found := subs.Get(args[1])
		if !found && t.hasDataSubs[c.Name] {
			return nil, false, nil
		}
		if !found {
			name := args[1][:min(len(args[1]), 128)]
			return nil, true, resp.Error("ERR unknown subcommand '" + string(name) + "'. Try " + spec.Upper(args[0]) + " HELP.")
		}
		c = sub
	}
	if !c.Accepts(len(args)) {
		return c, true, resp.WrongArity(c.FullName())
	}
	return c, true, nil
}
