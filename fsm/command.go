package fsm

import (
	"sync"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// table holds the data commands of types.Table, and is shared by all Machines. Only tests modify it.
var table = sync.OnceValue(func() *dispatch.Table { return newTable(types.Table()) })

func newTable(t *datatype.Table) *dispatch.Table {
	return dispatch.NewTable(append(generic.All(t), generic.Idempotent()))
}

// Lookup returns the declaration of the data command or subcommand named by args, and checks its
// arity. The error is a resp.Error with Redis's text. A command that is too new for the cluster
// version is reported as unknown.
//
// The returned Kind applies to this particular call; for a script it depends on the script's flags.
// For a command wrapped in a prefix such as RAFT.ONCE, see spec.Prefixed.
func (m *Machine) Lookup(args [][]byte) (*spec.Command, error) {
	c, err := m.find(args)
	if err != nil {
		return nil, m.commands.Explain(args, m.status.version(), err)
	}
	if c.Words > 0 {
		version := m.status.version()
		decl, err := c.Declare(args, version)
		return decl, m.commands.Explain(args, version, err)
	}
	if c.FlipsKind != nil && c.FlipsKind(m.status.load().scripts, args) {
		return c.OppositeKind, nil
	}
	return c.Spec(), nil
}

// NeedsUpgrade reports whether a command line is valid, but needs an upgrade that is not finalized in this state.
func (m *Machine) NeedsUpgrade(args [][]byte) bool {
	return m.commands.PendingVersion(args, m.status.version()) != 0
}

// Specs returns the resolved declarations of all data commands, including those too new for the
// cluster version.
func (m *Machine) Specs() []spec.Command {
	all := m.commands.All()
	specs := make([]spec.Command, 0, len(all))
	for i := range all {
		if all[i].Name != resp.Idempotent {
			specs = append(specs, *all[i].Spec())
		}
	}
	return specs
}

// find resolves args at the current cluster version. Loading the version takes a lock, so find
// skips that for commands that every version has.
func (m *Machine) find(args [][]byte) (*dispatch.Command, error) {
	c, err := m.commands.Find(args, feature.Newest)
	if c != nil && c.From > feature.First {
		return m.commands.Find(args, m.status.version())
	}
	return c, err
}

// resolve is like find, but returns the command inside any prefixes, with its arguments.
func (m *Machine) resolve(args [][]byte) (*dispatch.Command, [][]byte, error) {
	c, err := m.find(args)
	if err != nil {
		return nil, nil, err
	}
	return c.Innermost(args, feature.Newest)
}
