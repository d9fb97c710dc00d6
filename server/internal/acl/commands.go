// Package acl implements Redis access control lists. It converts between ACL SETUSER rules and
// Users, checks commands against a user's permissions, and keeps the ACL LOG. It depends on command
// declarations but not on connections, replication or the clock; other packages authenticate
// clients and store users.
package acl

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/raftkv/raftkv/resp/spec"
)

// Commands is the table of commands that rules can name. It is safe for concurrent use, and only
// SetVersion changes it.
type Commands struct {
	// Lookup finds the declaration of a command that another command carries out. Set it before checking any.
	Lookup func(args [][]byte) (*spec.Command, bool)

	list          []commandInfo
	byName        map[string]int  // full name ("get", "config|set") → index in list
	ordered       []int           // indexes in list, sorted by command ID
	unimplemented map[string]bool // Redis commands that RaftKV lacks, by full name; true if the command has subcommands
	noScript      []int           // indexes in list; see DenyInScripts
	version       atomic.Uint64   // see SetVersion
}

// commandInfo describes a command or subcommand.
type commandInfo struct {
	name       string
	id         uint32          // spec.Command.ID
	categories spec.Categories // at the newest cluster version
	former     spec.Categories // below the cluster version since
	since      uint64
	module     uint64 // the cluster version that introduced its module, or 0 if Redis has it in the core
	parent     int    // index of the parent command, or -1
	subs       []int  // indexes of the subcommands
}

// NewCommands builds the table from list, including subcommands. The declarations must be resolved;
// see spec.Command.Resolve.
func NewCommands(list []spec.Command) *Commands {
	c := &Commands{byName: make(map[string]int)}
	c.version.Store(math.MaxUint64)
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
	c.unimplemented = make(map[string]bool)
	for _, name := range slices.Concat(spec.Redis72(), names812) {
		container, _, isSub := strings.Cut(name, "|")
		if _, implemented := c.byName[name]; implemented || name[0] == '@' {
			continue
		}
		c.unimplemented[name] = false
		if _, ok := c.unimplemented[container]; ok && isSub {
			c.unimplemented[container] = true
		}
	}
	return c
}

// exists reports whether name is a command in RaftKV, Redis or Valkey.
func (c *Commands) exists(name string) bool {
	_, implemented := c.byName[name]
	_, unimplemented := c.unimplemented[name]
	return implemented || unimplemented
}

// hasSubcommands reports whether the named command has subcommands.
func (c *Commands) hasSubcommands(name string) bool {
	i, implemented := c.byName[name]
	return implemented && len(c.list[i].subs) > 0 || c.unimplemented[name]
}

// has reports whether decl is in the table.
func (c *Commands) has(decl *spec.Command) bool {
	_, ok := slices.BinarySearchFunc(c.ordered, decl.ID, func(i int, id uint32) int { return cmp.Compare(c.list[i].id, id) })
	return ok
}

func (c *Commands) add(decl *spec.Command, parent int) int {
	name, former := decl.FullName(), decl
	if decl.Recategorized.From != 0 {
		former = decl.At(0)
	}
	c.byName[name] = len(c.list)
	c.list = append(c.list, commandInfo{
		name: name, id: decl.ID, categories: decl.ACL(), former: former.ACL(), since: decl.Recategorized.From,
		module: moduleFrom(decl), parent: parent,
	})
	return len(c.list) - 1
}

// In returns the sorted full names of the commands in a category.
func (c *Commands) In(category spec.Categories) []string {
	var names []string
	for i := range c.list {
		if c.list[i].categoriesAt(c.version.Load())&category != 0 {
			names = append(names, c.list[i].name)
		}
	}
	slices.Sort(names)
	return names
}

// each calls fn for command i and its subcommands.
func (c *Commands) each(i int, fn func(i int)) {
	fn(i)
	for _, sub := range c.list[i].subs {
		fn(sub)
	}
}

// eachIn calls fn for each command in category. As in Redis 7.0
// (acl.c:ACLSetSelectorCommandBitsForCategory), if a parent command is in the category, all its
// subcommands are included, whatever their own categories. A denial also covers the former categories.
func (c *Commands) eachIn(category spec.Categories, version uint64, denies bool, fn func(i int)) {
	for i := range c.list {
		if info := &c.list[i]; info.categoriesAt(version)&category != 0 || denies && info.former&category != 0 {
			c.each(i, fn)
		}
	}
}
