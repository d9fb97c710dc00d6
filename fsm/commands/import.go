package commands

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp/spec"
)

// NameImport is the container of the commands sent by raftkv import and raftkv restore.
const NameImport = "RAFT.IMPORT"

// importCommands returns RAFT.IMPORT. Its subcommands can write any key, so they are in the ACL
// category admin rather than write.
func importCommands() []Command {
	own := func(name, syntax string, flags spec.Flags, summary string) Command {
		return Command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.RaftGroup, Flags: spec.Admin | spec.NoScript | spec.NoMulti | flags, Unmarked: true,
				Since: "7.2.0", Cost: "O(N) with N the size of what it changes", Summary: summary,
			},
			Own: true,
		}
	}
	return []Command{{
		Command: spec.Command{
			Name: NameImport, Group: spec.RaftGroup, Since: "7.2.0", Cost: "Depends on the subcommand.",
			Summary: "Internal commands sent by raftkv import and raftkv restore.",
		},
		From: feature.Import,
		Sub: []Command{
			own("CLEAR", "name owner step position databases first-slot last-slot prefix", 0,
				"Import step that deletes the keys with a prefix from the given slots and databases."),
			own("CLOSE", "name [owner]", 0, "Ends an import, finished or not. Clients can write again once no import remains."),
			helpSubcommand(spec.RaftGroup, "7.2.0"),
			own("LIST", "", 0, "Lists the open imports and their positions."),
			own("OPEN", "name owner <SHARED | EXCLUSIVE | REPLICA> [FORCE]", 0,
				"Starts or takes over an import. Unless SHARED, it rejects other writes and requires an empty cluster or FORCE."),
			own("RUN", "name owner step position commands", spec.DenyOOM,
				"Import step that runs commands and records the new position, exactly once."),
		},
	}}
}
