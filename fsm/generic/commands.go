// Package generic declares and implements the data commands that belong to no value type: those for keys of any
// type, such as DEL, EXPIRE, SORT and DUMP, and those for databases, scripts, sessions and imports.
package generic

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/search/ddl"
)

// All returns all data commands, those of the given types first, after Command.Complete.
func All(types *datatype.Table) []command.Command {
	anyKeys := slices.Concat(genericCommands(), restoreCommands(types), serverCommands())
	all := slices.Concat(
		types.Commands(), command.Unblocking(func(*command.Command, command.Args) int { return command.ManyClients }, anyKeys),
		scriptingCommands(), functionCommands(), ddl.Commands(), debugCommands(), dedupCommands(), importCommands(),
	)
	for i := range all {
		all[i].Complete()
	}
	return all
}
