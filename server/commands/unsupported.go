package commands

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// unavailable marks a command that always fails. Its summary must give the reason.
func unavailable(c command) command {
	c.Unavailable, c.Summary = true, "Not available: "+c.Summary
	return c
}

// unsupported declares a Redis command that is deliberately not implemented. Its error suggests an
// alternative.
func unsupported(c spec.Command, instead string) command {
	c.Cost = "O(1)"
	c.Summary = instead + "."
	return unavailable(command{
		Command:  c,
		Ordering: early,
		run: func(_ caller, args [][]byte, _ *resp.Writer) error {
			name := spec.Upper(args[0])
			if c.Container != "" {
				name += " " + spec.Upper(args[1])
			}
			return resp.Error("ERR " + name + " is not available: " + instead)
		},
	})
}

const (
	hintReplicaOf  = "the cluster decides who leads; use RAFT.TRANSFER to change the leader and RAFT.JOIN to add a node"
	hintImport     = hintReplicaOf + "; to bring in the data of a Redis, run raftkv import"
	hintSlots      = "one group of nodes serves all slots; use RAFT.JOIN and RAFT.LEAVE to change it"
	hintRewriteAOF = "every write is in the Raft log already; use RAFT.SNAPSHOT or BGSAVE to cut it"
	hintFailover   = "use RAFT.TRANSFER"
	hintReset      = "a node's identity never changes; use RAFT.LEAVE"
)

// unsupportedCommands returns the top-level Redis commands that are deliberately not implemented.
func unsupportedCommands() []command {
	const (
		replication = spec.Admin | spec.NoScript | spec.NoAsyncLoading
		role        = replication | spec.Stale
	)
	server := func(name, syntax, since string, flags spec.Flags) spec.Command {
		return spec.Command{Name: name, Syntax: syntax, Group: spec.Server, Since: since, Flags: flags}
	}
	failover := server("FAILOVER", "[TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]", "6.2.0", spec.Admin|spec.NoScript|spec.Stale)
	slaveof := server("SLAVEOF", "host port", "1.0.0", role)
	slaveof.Deprecated = "5.0.0; `REPLICAOF`"
	migrate := spec.Command{
		Name: "MIGRATE", Arity: -6, Group: spec.Generic, Since: "2.6.0", Kind: spec.Write,
		Categories: spec.CatDangerous, Tips: []string{"nondeterministic_output"},
		Keys: []spec.KeySpec{
			spec.KeyAt(3, spec.RW|spec.Access|spec.Delete),
			{Flags: spec.RW | spec.Access | spec.Delete | spec.Incomplete, Keyword: "KEYS", StartFrom: -2, Last: -1, Step: 1},
		},
		Syntax: `host port <key | ""> destination-db timeout [COPY] [REPLACE] [AUTH password | AUTH2 username password] [KEYS key [key ...]]`,
	}
	return []command{
		unsupported(server("BGREWRITEAOF", "", "1.0.0", replication), hintRewriteAOF),
		unsupported(failover, hintFailover),
		unsupported(migrate, "keys stay in the cluster; copy them with a client"),
		unsupported(server("REPLICAOF", "host port", "5.0.0", role), hintImport),
		unsupported(slaveof, hintImport),
	}
}

// clusterUnsupported returns the CLUSTER subcommands that are deliberately not implemented.
func clusterUnsupported() []command {
	const flags = spec.Admin | spec.Stale | spec.NoAsyncLoading
	list := []struct{ name, syntax, since, instead string }{
		{"ADDSLOTS", "slot [slot ...]", "3.0.0", hintSlots},
		{"ADDSLOTSRANGE", "start-slot end-slot [start-slot end-slot ...]", "7.0.0", hintSlots},
		{"BUMPEPOCH", "", "3.0.0", hintReplicaOf},
		{"DELSLOTS", "slot [slot ...]", "3.0.0", hintSlots},
		{"DELSLOTSRANGE", "start-slot end-slot [start-slot end-slot ...]", "7.0.0", hintSlots},
		{"FAILOVER", "[FORCE | TAKEOVER]", "3.0.0", hintFailover},
		{"FLUSHSLOTS", "", "3.0.0", hintSlots},
		{"FORGET", "node-id", "3.0.0", "use RAFT.LEAVE"},
		{"MEET", "ip port [cluster-bus-port]", "3.0.0", "use RAFT.JOIN"},
		{"REPLICATE", "node-id", "3.0.0", hintReplicaOf},
		{"RESET", "[HARD | SOFT]", "3.0.0", hintReset},
		{"SAVECONFIG", "", "3.0.0", "the membership is in the Raft log"},
		{"SET-CONFIG-EPOCH", "config-epoch", "3.0.0", hintReplicaOf},
		{"SETSLOT", "slot <IMPORTING node-id | MIGRATING node-id | NODE node-id | STABLE>", "3.0.0", hintSlots},
	}
	commands := make([]command, len(list))
	for i, e := range list {
		c := spec.Command{
			Name: e.name, Syntax: e.syntax, Since: e.since, Container: "CLUSTER", Group: spec.Cluster, Flags: flags,
		}
		switch e.name {
		case "BUMPEPOCH":
			c.Tips = []string{"nondeterministic_output"}
		case "RESET":
			c.Flags = spec.Admin | spec.Stale | spec.NoScript
		}
		commands[i] = unsupported(c, e.instead)
	}
	return commands
}
