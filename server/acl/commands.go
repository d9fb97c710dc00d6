// Package acl implements the rules of Redis's access control lists. It turns the words of
// ACL SETUSER into a User and a User back into rules, and decides whether a user may run a
// command line. It also keeps the log of refusals. It knows the declarations of commands,
// but no connections, no replication and no clock. Other packages authenticate clients and
// store the users.
package acl

import (
	"cmp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp/spec"
)

// Commands is the table of the commands that rules can name. Its content never changes,
// and any goroutine may use it.
type Commands struct {
	list    []known
	byName  map[string]int  // full name, "get" or "config|set" → index in list
	ordered []int           // the indexes in list, in the order of names
	later   map[string]bool // full names of Redis's commands that are not here yet; true for a container
}

// known is a command or a subcommand.
type known struct {
	name       string
	id         uint32 // spec.Command.ID
	categories spec.Categories
	parent     int   // index of the container, or -1
	subs       []int // subcommands of a container
}

// NewCommands returns the table of these commands and their subcommands. The declarations
// must be resolved (see spec.Command.Resolve).
func NewCommands(list []spec.Command) *Commands {
	c := &Commands{byName: make(map[string]int)}
	for i := range list {
		at := c.add(&list[i], -1)
		for j := range list[i].Subcommands {
			sub := c.add(&list[i].Subcommands[j], at)
			c.list[at].subs = append(c.list[at].subs, sub)
		}
	}
	for i := range c.list {
		c.ordered = append(c.ordered, i)
	}
	slices.SortFunc(c.ordered, func(a, b int) int { return cmp.Compare(c.list[a].id, c.list[b].id) })
	c.later = make(map[string]bool)
	for _, name := range spec.Redis72() {
		container, _, isSub := strings.Cut(name, "|")
		if _, here := c.byName[name]; here {
			continue
		}
		c.later[name] = false
		if _, ok := c.later[container]; ok && isSub {
			c.later[container] = true
		}
	}
	return c
}

// exists reports whether there is a command with that full name, here or in Redis 7.2.
func (c *Commands) exists(name string) bool {
	_, here := c.byName[name]
	_, later := c.later[name]
	return here || later
}

// hasSubcommands reports whether an existing command is a container.
func (c *Commands) hasSubcommands(name string) bool {
	i, here := c.byName[name]
	return here && len(c.list[i].subs) > 0 || c.later[name]
}

// has reports whether a declaration is in the table.
func (c *Commands) has(decl *spec.Command) bool {
	_, ok := slices.BinarySearchFunc(c.ordered, decl.ID, func(i int, id uint32) int { return cmp.Compare(c.list[i].id, id) })
	return ok
}

func (c *Commands) add(decl *spec.Command, parent int) int {
	name := decl.FullName()
	c.byName[name] = len(c.list)
	c.list = append(c.list, known{name: name, id: decl.ID, categories: decl.ACL(), parent: parent})
	return len(c.list) - 1
}

// In returns the sorted full names of the commands in a category.
func (c *Commands) In(category spec.Categories) []string {
	var names []string
	for i := range c.list {
		if c.list[i].categories&category != 0 {
			names = append(names, c.list[i].name)
		}
	}
	slices.Sort(names)
	return names
}

// each calls fn for the command and its subcommands.
func (c *Commands) each(i int, fn func(i int)) {
	fn(i)
	for _, sub := range c.list[i].subs {
		fn(sub)
	}
}

// eachIn calls fn for the commands that a category rule affects: those in the category,
// and all subcommands of a container in it, whatever their own categories are. Redis does
// the same (acl.c:ACLSetSelectorCommandBitsForCategory, 7.0).
func (c *Commands) eachIn(category spec.Categories, fn func(i int)) {
	for i := range c.list {
		if c.list[i].categories&category != 0 {
			c.each(i, fn)
		}
	}
}
