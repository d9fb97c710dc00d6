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
		run: func(s caller, args [][]byte, _ *resp.Writer) error {
			name := spec.Upper(args[0])
			if c.Container != "" {
				name += " " + spec.Upper(args[1])
			}
			hint, differs := shardedHints[instead]
			if !differs || !s.shared.Machine.Shards().Sharded() {
				hint = instead
			}
			return resp.Error("ERR " + name + " is not available: " + hint)
		},
	})
}

const (
	hintReplicaOf  = "the cluster decides who leads; use RAFT.TRANSFER to change the leader and RAFT.JOIN to add a node"
	hintImport     = hintReplicaOf + "; to bring in the data of a Redis, run raftkv import"
	hintSlots      = "one group of nodes serves all slots; use RAFT.JOIN and RAFT.LEAVE to change it"
	hintRewriteAOF = "every write is in the Raft log already; use RAFT.SNAPSHOT or BGSAVE to cut it"
	hintBackup     = "run raftkv backup, or start the nodes with --backup-to and use RAFT.BACKUP; see raftkv help backup"
	hintFailover   = "use RAFT.TRANSFER"
	hintReset      = "a node's identity never changes; use RAFT.LEAVE"
	hintSlotStats  = "one group of nodes serves all slots; use INFO and CLUSTER COUNTKEYSINSLOT"
	hintFlushSlots = "keys are not indexed by slot; use SCAN and UNLINK, or FLUSHALL"
)

// shardedHints replaces the hints that are true only of a single group.
var shardedHints = map[string]string{
	hintSlots:     "the cluster moves slots by itself; use RAFT.GROUP ADD, REMOVE, MOVE and LIST",
	hintSlotStats: "use RAFT.GROUP LIST and CLUSTER COUNTKEYSINSLOT",
}

// Errors for Valkey's options of commands that are otherwise available.
const (
	errBgsaveCancel     resp.Error = "ERR BGSAVE CANCEL is not available: a save ends only when it is complete or the node shuts down"
	errShutdownModifier resp.Error = "ERR SHUTDOWN SAFE and FAILOVER are not available: a plain SHUTDOWN transfers leadership first and loses no writes"
)

// unsupportedCommands returns the top-level Redis commands that are deliberately not implemented.
func unsupportedCommands() []command {
	const replication = spec.Admin | spec.NoScript | spec.NoAsyncLoading
	server := func(name, syntax, since string, flags spec.Flags) spec.Command {
		return spec.Command{Name: name, Syntax: syntax, Group: spec.Server, Since: since, Flags: flags}
	}
	migrate := spec.Command{
		Name: "MIGRATE", Arity: -6, Group: spec.Generic, Since: "2.6.0", Kind: spec.Write,
		Categories: spec.CatDangerous, Tips: []string{"nondeterministic_output"},
		Keys: []spec.KeySpec{
			spec.KeyAt(3, spec.RW|spec.Access|spec.Delete),
			{Flags: spec.RW | spec.Access | spec.Delete | spec.Incomplete, Keyword: "KEYS", StartFrom: -2, Last: -1, Step: 1},
		},
		CallKeys: migrateKeys,
		Syntax:   `host port <key | ""> destination-db timeout [COPY] [REPLACE] [AUTH password | AUTH2 username password] [KEYS key [key ...]]`,
	}
	return []command{
		unsupported(server("BGREWRITEAOF", "", "1.0.0", replication), hintRewriteAOF),
		declBackup(),
		unsupported(server("COMMANDLOG", "subcommand [argument ...]", "8.1.0", spec.Admin|spec.Loading|spec.Stale), "only slow commands are logged; use SLOWLOG"),
		unsupported(migrate, "keys stay in the cluster; copy them with a client"),
		unsupported(server("TRIMSLOTS", "RANGES numranges start-slot end-slot [start-slot end-slot ...]", "8.4.0", spec.Admin|spec.NoScript), hintFlushSlots),
	}
}

// migrateKeys locates the keys of a MIGRATE call. It skips the arguments of AUTH and AUTH2, because a password may be
// the word KEYS.
func migrateKeys(args [][]byte) (keys []spec.KeyPos) {
	const flags, key, firstOption = spec.RW | spec.Access | spec.Delete, 3, 6
	for i := firstOption; i < len(args); i++ {
		switch spec.Upper(args[i]) {
		case "AUTH":
			i++
		case "AUTH2":
			i += 2
		case "KEYS":
			for i++; i < len(args) && len(args[key]) == 0; i++ {
				keys = append(keys, spec.KeyPos{Pos: i, Flags: flags})
			}
			return keys
		}
	}
	return []spec.KeyPos{{Pos: key, Flags: flags}}
}

func declBackup() command {
	const since = "8.10.0"
	all := command{Command: spec.Command{
		Name: "BACKUP", Group: spec.Server, Since: since, Cost: "Depends on subcommand.",
		Summary: "A container for Redis's backup commands, which are not available.",
	}}
	sub := func(name string, flags spec.Flags) command {
		return unsupported(spec.Command{Name: name, Container: all.Name, Group: spec.Server, Since: since, Flags: spec.Admin | flags}, hintBackup)
	}
	all.sub = []command{
		sub("ABORT", spec.NoScript), sub("CLEANUP", spec.NoScript), helpCommand(all.Name, spec.Server, spec.Loading|spec.Stale, since),
		sub("LIST", spec.Stale), sub("SEAL", spec.NoScript), sub("START", spec.NoScript), sub("STATUS", spec.Stale),
	}
	return all
}

// clusterUnsupported returns the CLUSTER subcommands that are deliberately not implemented.
func clusterUnsupported() []command {
	const flags = spec.Admin | spec.Stale | spec.NoAsyncLoading
	list := []struct{ name, syntax, since, instead string }{
		{"ADDSLOTS", "slot [slot ...]", "3.0.0", hintSlots},
		{"ADDSLOTSRANGE", "start-slot end-slot [start-slot end-slot ...]", "7.0.0", hintSlots},
		{"BUMPEPOCH", "", "3.0.0", hintReplicaOf},
		{"CANCELSLOTMIGRATIONS", "", "9.0.0", hintSlots},
		{"DELSLOTS", "slot [slot ...]", "3.0.0", hintSlots},
		{"DELSLOTSRANGE", "start-slot end-slot [start-slot end-slot ...]", "7.0.0", hintSlots},
		{"FAILOVER", "[FORCE | TAKEOVER]", "3.0.0", hintFailover},
		{"FLUSHSLOT", "slot [ASYNC | SYNC]", "9.0.0", hintFlushSlots},
		{"FLUSHSLOTS", "", "3.0.0", hintSlots},
		{"FORGET", "node-id", "3.0.0", "use RAFT.LEAVE"},
		{"GETSLOTMIGRATIONS", "", "9.0.0", hintSlots},
		{"MEET", "ip port [cluster-bus-port]", "3.0.0", "use RAFT.JOIN"},
		{"MIGRATESLOTS", "argument [argument ...]", "9.0.0", hintSlots},
		{"MIGRATION", "argument [argument ...]", "8.4.0", hintSlots},
		{"REPLICATE", "node-id", "3.0.0", hintReplicaOf},
		{"RESET", "[HARD | SOFT]", "3.0.0", hintReset},
		{"SAVECONFIG", "", "3.0.0", "the membership is in the Raft log"},
		{"SET-CONFIG-EPOCH", "config-epoch", "3.0.0", hintReplicaOf},
		{"SETSLOT", "slot <IMPORTING node-id | MIGRATING node-id | NODE node-id | STABLE>", "3.0.0", hintSlots},
		{"SLOT-STATS", "argument [argument ...]", "8.2.0", hintSlotStats},
		{"SYNCSLOTS", "argument [argument ...]", "8.4.0", hintSlots},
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
