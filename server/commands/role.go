package commands

import (
	"strconv"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
)

// Raft decides the roles of the nodes. These commands only give the replies that start-up scripts
// expect when they make sure that a server is a master.

func roleCommands() []command {
	return []command{declReplicaOf("REPLICAOF", "5.0.0", ""), declReplicaOf("SLAVEOF", "1.0.0", "5.0.0; `REPLICAOF`"), declFailover()}
}

func declReplicaOf(name, since, deprecated string) command {
	return command{
		Command: spec.Command{
			Name: name, Syntax: "host port", Group: spec.Server, Flags: spec.Admin | spec.NoScript | spec.NoAsyncLoading | spec.Stale,
			Since: since, Deprecated: deprecated, Cost: "O(1)", Differs: true,
			Summary: "With NO ONE, confirms that a standalone node is a master. A node cannot replicate from another server.",
		},
		run: cmdReplicaOf, Ordering: early,
	}
}

func cmdReplicaOf(s caller, args [][]byte, w *resp.Writer) error {
	_, self, _ := s.shared.Replicator.Leader()
	isMaster := s.Port().Mode == session.Standalone && (self || s.PosesAsMaster())
	if !isMaster || spec.Upper(args[1]) != "NO" || spec.Upper(args[2]) != "ONE" {
		return resp.Error("ERR " + spec.Upper(args[0]) + " is not available: " + hintImport)
	}
	w.OK()
	return nil
}

// getReplicaOf returns the leader's host and port if ROLE reports this node as its replica.
func getReplicaOf(s caller) string {
	leader, self, known := s.shared.Replicator.Leader()
	if self || !known || s.PosesAsMaster() {
		return ""
	}
	host, port := s.Endpoint(leader)
	return host + " " + strconv.Itoa(port)
}

func declFailover() command {
	c := unsupported(spec.Command{
		Name: "FAILOVER", Syntax: "[TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]", Group: spec.Server, Since: "6.2.0",
		Flags: spec.Admin | spec.NoScript | spec.Stale,
	}, hintFailover)
	refuse := c.run
	c.run = func(s caller, args [][]byte, w *resp.Writer) error {
		if len(args) == 2 && spec.Upper(args[1]) == "ABORT" {
			return resp.Error("ERR No failover in progress.")
		}
		return refuse(s, args, w)
	}
	return c
}
