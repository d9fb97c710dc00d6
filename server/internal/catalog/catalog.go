// Package catalog indexes and classifies the declarations of all commands. It does not know their
// handlers.
package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp/spec"
)

// maxPrefixes is the number of wrapper commands that can precede a command: RAFT.ONCE and
// RAFT.FENCE.
const maxPrefixes = 2

// Commands is an immutable index of the session and data commands.
type Commands struct {
	All []spec.Command // sorted by name
	// Renames is nil unless rename-command is used. It must be set before the first session.
	Renames *Renames
	byName  *spec.Table[spec.Command]
	subs    map[string]*spec.Table[spec.Command] // by upper-case container name
	offers  sync.Map                             // *Offer by cluster version
}

// New returns the index of the given session and data commands.
func New(sessionCommands, dataCommands []spec.Command) *Commands {
	self := func(c *spec.Command) *spec.Command { return c }
	decls := make(map[string]*spec.Command, len(sessionCommands)+len(dataCommands))
	for i := range dataCommands {
		decls[dataCommands[i].Name] = &dataCommands[i]
	}
	for i := range sessionCommands {
		cmd := &sessionCommands[i]
		if data := decls[cmd.Name]; data != nil {
			cmd = new(merge(*cmd, data))
		}
		decls[cmd.Name] = cmd
	}
	list := make([]spec.Command, len(decls))
	for i, name := range slices.Sorted(maps.Keys(decls)) {
		list[i] = *decls[name]
		// NewTable modifies the subcommands, and all state machines share the originals.
		list[i].Subcommands = slices.Clone(list[i].Subcommands)
	}
	c := &Commands{byName: spec.NewTable(list, self), subs: make(map[string]*spec.Table[spec.Command])}
	c.All = c.byName.All()
	for i := range c.All {
		if cmd := &c.All[i]; len(cmd.Subcommands) > 0 {
			c.subs[cmd.Name] = spec.NewTable(slices.Clone(cmd.Subcommands), self)
		}
	}
	return c
}

// Offer is what a node describes to clients at a cluster version. Libraries detect a module by looking for it, so
// it omits the modules whose commands cannot run yet.
type Offer struct {
	Commands   []spec.Command // sorted by name
	Modules    []string       // sorted
	Categories spec.Categories
}

// OfferAt returns the Offer of a cluster version. The caller must not modify it.
func (c *Commands) OfferAt(version uint64) *Offer {
	if o, ok := c.offers.Load(version); ok {
		return o.(*Offer)
	}
	o := &Offer{Categories: ^spec.ModuleCategories}
	for _, cmd := range c.All {
		if OfferedFrom(&cmd) <= version {
			o.Commands, o.Categories = append(o.Commands, cmd), o.Categories|cmd.ACL()
			o.Modules = append(o.Modules, cmd.Group.Module())
		}
	}
	slices.Sort(o.Modules)
	o.Modules = slices.Compact(o.Modules)[1:] // the first is the empty name of the core
	c.offers.Store(version, o)
	return o
}

// OfferedFrom returns the cluster version from which clients are shown a command.
func OfferedFrom(c *spec.Command) uint64 {
	if c.Group.Module() == "" {
		return 0
	}
	return max(feature.Documents, feature.Probabilistic, feature.Search, c.ModuleFrom)
}

// merge returns the session command cmd extended with the subcommands of data, the data command of
// the same name.
func merge(cmd spec.Command, data *spec.Command) spec.Command {
	cmd.Subcommands = slices.Clone(cmd.Subcommands)
	for _, sub := range data.Subcommands {
		if !slices.ContainsFunc(cmd.Subcommands, func(c spec.Command) bool { return c.Name == sub.Name }) {
			cmd.Subcommands = append(cmd.Subcommands, sub)
		}
	}
	slices.SortFunc(cmd.Subcommands, compareNames)
	return cmd
}

func compareNames(a, b spec.Command) int { return cmp.Compare(a.Name, b.Name) }

// ByName finds a command by its full name, such as "get" or "client|kill".
func (c *Commands) ByName(name []byte) (*spec.Command, bool) {
	container, sub, isSub := strings.Cut(string(name), "|")
	cmd, ok := c.byName.Get([]byte(container))
	if !ok || !isSub {
		return cmd, ok
	}
	if subs := c.subs[cmd.Name]; subs != nil {
		return subs.Get([]byte(sub))
	}
	return nil, false
}

// Lookup finds the declaration for a command line. For a command wrapped in RAFT.ONCE or
// RAFT.FENCE, see spec.Prefixed.
func (c *Commands) Lookup(args [][]byte) (*spec.Command, bool) { return c.lookup(args, maxPrefixes) }

// Find is like Lookup but returns nil for an unknown command.
func (c *Commands) Find(args [][]byte) *spec.Command {
	decl, _ := c.Lookup(args)
	return decl
}

func (c *Commands) lookup(args [][]byte, prefixes int) (*spec.Command, bool) {
	cmd, ok := c.byName.Get(args[0])
	if !ok || len(args) == 1 {
		return cmd, ok
	}
	if subs := c.subs[cmd.Name]; subs != nil {
		return subs.Get(args[1])
	}
	if cmd.Words == 0 || prefixes == 0 || len(args) <= cmd.Words {
		return cmd, true
	}
	inner, ok := c.lookup(args[cmd.Words:], prefixes-1)
	if !ok {
		return cmd, true
	}
	return spec.Prefixed(cmd, inner), true
}

// RunsScript reports whether a command runs a script or function.
func RunsScript(decl *spec.Command) bool { return decl.Runs != spec.NoScriptRef }

// IsReadOnlyScript reports whether a command runs a script that must not write. If the script is
// new to the cluster, the command still goes through the Raft log so that every node caches the
// script.
func IsReadOnlyScript(decl *spec.Command) bool {
	return RunsScript(decl) && decl.Prefix == nil && strings.HasSuffix(decl.Name, "_RO")
}

// Modifies reports whether a command may change the keyspace.
func Modifies(decl *spec.Command) bool { return decl.Kind == spec.Write && !IsReadOnlyScript(decl) }
