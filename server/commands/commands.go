// Package commands implements the commands that do not touch the keyspace: those about the
// connection, the node and the cluster. Each command is declared directly above its handler, and
// each file starts with the list of its commands.
package commands

import (
	"slices"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/fieldset"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/users"
)

// A handler executes a command and writes the reply to w. If it returns an error, anything it wrote
// is discarded. args[0] is the command name, and the arity has been checked. The handler must not
// retain args.
type handler func(s caller, args [][]byte, w *resp.Writer) error

// command is the declaration of a session command and its handler.
type command struct {
	spec.Command
	session.Ordering
	run handler
	// message, inline, predict, revokes and fieldsets are optional. See session.Command.
	message   func(s *session.Session, args [][]byte) api.Message
	inline    func(s caller, args [][]byte) (reply func(w *resp.Writer))
	predict   func(s caller, account *users.Account, args [][]byte) session.Effects
	revokes   func(args [][]byte, user string) bool
	fieldsets fieldset.Handler
	// sub lists the subcommands of a container command, such as CLIENT. A container has a handler
	// only if it can be called without a subcommand.
	sub []command
}

// early is the Ordering of commands that need not wait for earlier data commands in the pipeline.
var early = session.Ordering{Early: true}

// allCommands concatenates the per-file command lists.
func allCommands() []command {
	return slices.Concat(
		connectionCommands(), transactionCommands(), clientCommands(), aclCommands(), commandCommands(),
		nodeCommands(), waitCommands(), levelCommands(), infoCommands(), configCommands(), memoryCommands(), slowlogCommands(), latencyCommands(), monitorCommands(), lolwutCommands(), saveCommands(), debugCommands(),
		clusterCommands(), sentinelCommands(), raftCommands(), pubsubCommands(), unsupportedCommands(),
		hotkeysCommands(), syncCommands(), roleCommands(), scopeCommands(), himportCommands(),
	)
}

// Commands returns all session commands, bound to srv and sh.
func (srv *Server) Commands(sh *session.Shared) []session.Command {
	return srv.bind(sh, resolvedCommands())
}

// resolvedCommands parses the syntax of allCommands once, instead of for each table of each Server.
var resolvedCommands = sync.OnceValue(func() []command {
	all := allCommands()
	for i := range all {
		c := &all[i]
		// An invalid declaration stays unresolved, and spec.NewTable reports it.
		if len(c.sub) == 0 {
			_ = c.Resolve()
		}
		for j := range c.sub {
			c.sub[j].Container = c.Name
			_ = c.sub[j].Resolve()
		}
	}
	return all
})

func (srv *Server) bind(sh *session.Shared, list []command) []session.Command {
	bound := make([]session.Command, len(list))
	for i := range list {
		c := &list[i]
		bound[i] = session.Command{Command: c.Command, Ordering: c.Ordering, Message: c.message, Revokes: c.revokes, Fieldsets: c.fieldsets, Sub: srv.bind(sh, c.sub)}
		run := c.run
		if c.Group == spec.Cluster && run != nil && c.Name != "READONLY" && c.Name != "READWRITE" { // Valkey allows both outside cluster mode
			run = inCluster(run)
		}
		if run != nil {
			bound[i].Run = func(s *session.Session, args [][]byte, w *resp.Writer) error {
				return run(caller{s, sh, srv}, args, w)
			}
		}
		if c.inline != nil {
			bound[i].Inline = func(s *session.Session, args [][]byte) func(*resp.Writer) { return c.inline(caller{s, sh, srv}, args) }
		}
		if c.predict != nil {
			bound[i].Predict = func(s *session.Session, a *users.Account, args [][]byte) session.Effects {
				return c.predict(caller{s, sh, srv}, a, args)
			}
		}
	}
	return bound
}
