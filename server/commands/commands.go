// Package commands has the commands that a server answers itself, without the keyspace:
// those about the connection, the node and the cluster. Each is declared directly above
// its handler, and each file begins with the list of its commands.
package commands

import (
	"slices"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
)

// RedisVersion is the version of Redis that the server claims to be. It steers clients:
// below 8 they use CLUSTER SLOTS.
const RedisVersion = "7.2.4"

// handler runs a command. It writes the reply to w, or returns an error; then nothing that
// it wrote is kept. args[0] is the command's name. The number of arguments is right. They are
// valid only during the call: copy what has to stay.
type handler func(s caller, args [][]byte, w *resp.Writer) error

// command is a session command with its handler.
type command struct {
	spec.Command
	session.Turn
	run handler
	// sub are the subcommands of a container, which has no run of its own unless it can be
	// called alone.
	sub []command
}

// early is the Turn of commands that need not wait for the data commands before them.
var early = session.Turn{Early: true}

// all joins the lists; each file of commands has one.
func all() []command {
	return slices.Concat(
		connectionCommands(), transactionCommands(), clientCommands(), aclCommands(), commandCommands(),
		nodeCommands(), waitCommands(), levelCommands(), infoCommands(), configCommands(), memoryCommands(), slowlogCommands(), latencyCommands(), monitorCommands(), lolwutCommands(), saveCommands(), debugCommands(),
		clusterCommands(), sentinelCommands(), raftCommands(), pubsubCommands(), neverCommands(),
		syncCommands(),
	)
}

// Commands returns all session commands, as the sessions run them.
func (srv *Server) Commands() []session.Command { return srv.bind(all()) }

// bind gives the handlers the server.
func (srv *Server) bind(list []command) []session.Command {
	bound := make([]session.Command, len(list))
	for i, c := range list {
		bound[i] = session.Command{Command: c.Command, Turn: c.Turn, Sub: srv.bind(c.sub)}
		if c.Group == spec.Cluster && c.run != nil && c.Name != "READONLY" && c.Name != "READWRITE" { // Valkey has those two without a cluster
			c.run = inCluster(c.run)
		}
		if c.run != nil {
			bound[i].Run = func(s *session.Session, args [][]byte, w *resp.Writer) error {
				return c.run(caller{s, srv}, args, w)
			}
		}
	}
	return bound
}
