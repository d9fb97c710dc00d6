package generic

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp/spec"
)

// NameImport is the name of the container command whose subcommands are sent by "raftkv import" and
// "raftkv restore".
const NameImport = "RAFT.IMPORT"

// importCommands returns RAFT.IMPORT. Its subcommands can write any key, so they are in the ACL
// category admin rather than write.
func importCommands() []command.Command {
	subcommand := func(name, syntax string, flags spec.Flags, summary string) command.Command {
		return command.Command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.RaftGroup, Flags: spec.Admin | spec.NoScript | spec.NoMulti | flags, Unmarked: true,
				Since: "7.2.0", Cost: "O(N) with N the size of what it changes", Summary: summary,
			},
			InMachine: true,
		}
	}
	return []command.Command{{
		Command: spec.Command{
			Name: NameImport, Group: spec.RaftGroup, Since: "7.2.0", Cost: "Depends on the subcommand.",
			Summary: "Internal commands sent by raftkv import and raftkv restore.",
		},
		From: feature.Import,
		Sub: []command.Command{
			subcommand("CLEAR", "name owner step position databases first-slot last-slot prefix", 0,
				"As a step of an import, removes the keys with a prefix from some slots of some databases."),
			subcommand("CLOSE", "name [owner]", 0, "Ends an import, wherever it stands. After the last one, clients can write again."),
			command.HelpSubcommand(spec.RaftGroup, "7.2.0"),
			subcommand("LIST", "", 0, "Returns the imports that have not ended, with their positions."),
			subcommand("OPEN", "name owner <SHARED | EXCLUSIVE | REPLICA> [FORCE]", 0,
				"Begins an import, or takes it over. Unless it is shared, it has other writes refused, and needs an empty cluster or FORCE."),
			subcommand("RUN", "name owner step position commands", spec.DenyOOM,
				"As a step of an import, runs commands and stores the position behind them, exactly once."),
		},
	}}
}
