package session

import (
	"cmp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp/spec"
)

// Catalog is every command of the server, session and data commands alike,
// ordered by name. It never changes once it is made.
type Catalog struct {
	All    []spec.Command
	byName *spec.Table[spec.Command]
	subs   map[string]*spec.Table[spec.Command] // by the container's upper-case name
}

func newCatalog(session []Command, data []spec.Command) *Catalog {
	self := func(c *spec.Command) *spec.Command { return c }
	list := slices.Clone(data)
	for i := range list { // the table writes to them, and all Machines share them
		list[i].Subcommands = slices.Clone(list[i].Subcommands)
	}
	for i := range session {
		one := session[i].Command
		if at := slices.IndexFunc(list, func(c spec.Command) bool { return c.Name == one.Name }); at >= 0 {
			list[at] = joined(one, &list[at])
		} else {
			list = append(list, one)
		}
	}
	slices.SortFunc(list, func(a, b spec.Command) int { return cmp.Compare(a.Name, b.Name) })
	c := &Catalog{byName: spec.NewTable(list, self), subs: make(map[string]*spec.Table[spec.Command])}
	c.All = c.byName.All()
	for i := range c.All {
		if one := &c.All[i]; len(one.Subcommands) > 0 {
			c.subs[one.Name] = spec.NewTable(slices.Clone(one.Subcommands), self)
		}
	}
	return c
}

// joined is a command that both the session and the Machine have a part of. The session
// has the declaration; both may have subcommands of a container.
func joined(own spec.Command, data *spec.Command) spec.Command {
	own.Subcommands = slices.Clone(own.Subcommands)
	for _, sub := range data.Subcommands {
		if !slices.ContainsFunc(own.Subcommands, func(c spec.Command) bool { return c.Name == sub.Name }) {
			own.Subcommands = append(own.Subcommands, sub)
		}
	}
	slices.SortFunc(own.Subcommands, func(a, b spec.Command) int { return cmp.Compare(a.Name, b.Name) })
	return own
}

// Named finds a command by its full name, "get" or "client|kill".
func (c *Catalog) Named(name []byte) (*spec.Command, bool) {
	container, sub, isSub := strings.Cut(string(name), "|")
	one, ok := c.byName.Get([]byte(container))
	if !ok || !isSub {
		return one, ok
	}
	if subs := c.subs[one.Name]; subs != nil {
		return subs.Get([]byte(sub))
	}
	return nil, false
}

// Called finds the command of a command line. For one with a prefix, see spec.Prefixed.
func (c *Catalog) Called(args [][]byte) (*spec.Command, bool) { return c.called(args, mostPrefixes) }

// mostPrefixes is how many a command can have: RAFT.ONCE and RAFT.FENCE.
const mostPrefixes = 2

func (c *Catalog) called(args [][]byte, prefixes int) (*spec.Command, bool) {
	one, ok := c.byName.Get(args[0])
	if !ok || len(args) == 1 {
		return one, ok
	}
	if subs := c.subs[one.Name]; subs != nil {
		return subs.Get(args[1])
	}
	if one.Words == 0 || prefixes == 0 || len(args) <= one.Words {
		return one, true
	}
	inner, ok := c.called(args[one.Words:], prefixes-1)
	if !ok {
		return one, true
	}
	return spec.Prefixed(one, inner), true
}
