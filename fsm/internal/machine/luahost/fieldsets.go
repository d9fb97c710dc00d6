package luahost

import (
	"sync"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/fieldset"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// fieldsetTable holds the commands that change a script's fieldsets. As in Redis, a script starts without fieldsets,
// and those that it defines are not visible to the calling connection.
var fieldsetTable = sync.OnceValue(func() *spec.Table[connCommand] {
	var list []connCommand
	for _, decl := range fieldset.Commands() {
		c := connCommand{run: func(h *host, args [][]byte, w *resp.Writer) error { return decl.Run(&h.fieldsets, args, w) }}
		*c.Spec() = decl.Command
		c.Container, c.From, c.EstimateSteps = fieldset.Container.Name, feature.Redis810, fieldsetSteps
		list = append(list, c)
	}
	return spec.NewTable(list, (*connCommand).Spec)
})

// fieldsetSteps returns the cost of sorting and copying the arguments, and of shifting the entries of a full table.
func fieldsetSteps(_ *keyspace.View, args command.Args) int {
	const shiftSteps = fieldset.MaxFieldsets / 20
	size := 0
	for _, arg := range args {
		size += len(arg)
	}
	return shiftSteps + command.SortSteps(len(args))*(1+size/len(args)/512) + command.CopySteps(size)
}

// findFieldsetCommand returns the command of fieldsetTable that args name, or nil. container is the data command that the
// first argument names.
func findFieldsetCommand(container *dispatch.Command, args [][]byte) *connCommand {
	if container.Name != fieldset.Container.Name || len(args) < 2 {
		return nil
	}
	c, _ := fieldsetTable().Get(args[1])
	return c
}
