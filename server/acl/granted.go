package acl

import (
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/resp/spec"
)

// granted is the result of command rules, for one table of commands.
type granted struct {
	allowed   []uint64         // a bit for each command of the table
	every     bool             // fromAll, and no bit is missing
	firstArgs map[int][]string // first arguments with which a command that is not allowed may run
}

// grant returns the result of canonical rules.
func (c *Commands) grant(fromAll bool, rules []string) granted {
	g := granted{allowed: make([]uint64, (len(c.list)+63)/64)}
	if fromAll {
		for i := range c.list {
			g.put(i, true)
		}
	}
	for _, rule := range rules {
		c.apply(&g, rule)
	}
	c.complete(&g, fromAll)
	return g
}

// complete sets g.every.
func (c *Commands) complete(g *granted, fromAll bool) {
	g.every = fromAll
	for i := range c.list {
		g.every = g.every && g.has(i)
	}
}

// clone returns a copy that can be changed.
func (g *granted) clone() granted {
	n := granted{allowed: slices.Clone(g.allowed), every: g.every, firstArgs: maps.Clone(g.firstArgs)}
	for i, args := range n.firstArgs {
		n.firstArgs[i] = slices.Clip(args) // so that appending copies them
	}
	return n
}

// apply applies a canonical rule, and reports whether that changes anything. A rule about
// a command that does not exist yet changes nothing.
func (c *Commands) apply(g *granted, rule string) (changes bool) {
	put := func(i int) { changes = g.put(i, rule[0] == '+') || changes }
	if category, ok := strings.CutPrefix(rule[1:], "@"); ok {
		cat, _ := spec.CategoryByName(category)
		c.eachIn(cat, put)
	} else if i, ok := c.byName[rule[1:]]; ok {
		c.each(i, put)
	} else if name, arg, _ := strings.Cut(rule[1:], "|"); !c.isLater(rule) {
		changes = g.allowFirstArg(c.byName[name], arg)
	}
	return changes
}

// ready returns the allowed commands in the form that checks need. It lists those that are
// allowed or those that are not, whichever are fewer.
func (c *Commands) ready(g *granted) (set permission.Commands) {
	have := 0
	for i := range c.list {
		if g.has(i) {
			have++
		}
	}
	set.Except = have > len(c.list)/2
	for _, i := range c.ordered {
		if g.has(i) != set.Except {
			set.List = append(set.List, c.list[i].id)
		}
		for _, arg := range g.firstArgs[i] {
			set.FirstArgs = append(set.FirstArgs, permission.FirstArg{Command: c.list[i].id, Arg: arg})
		}
	}
	return set
}

func (g *granted) has(i int) bool { return i >= 0 && g.allowed[i/64]&(1<<(i%64)) != 0 }

// put allows or denies a command, and reports whether that changes anything.
func (g *granted) put(i int, on bool) (changes bool) {
	changes = g.has(i) != on || len(g.firstArgs[i]) > 0
	delete(g.firstArgs, i)
	if on {
		g.allowed[i/64] |= 1 << (i % 64)
	} else {
		g.allowed[i/64] &^= 1 << (i % 64)
	}
	return changes
}

// allowFirstArg allows a command with a certain first argument, and reports whether that
// changes anything. It changes nothing if the whole command is allowed.
func (g *granted) allowFirstArg(i int, arg string) (changes bool) {
	if g.has(i) || slices.ContainsFunc(g.firstArgs[i], func(have string) bool { return strings.EqualFold(have, arg) }) {
		return false
	}
	if g.firstArgs == nil {
		g.firstArgs = make(map[int][]string)
	}
	g.firstArgs[i] = append(g.firstArgs[i], arg)
	return true
}

func (g *granted) equal(o *granted) bool {
	if g.every != o.every || !slices.Equal(g.allowed, o.allowed) || len(g.firstArgs) != len(o.firstArgs) {
		return false
	}
	for i, args := range g.firstArgs {
		if !slices.Equal(args, o.firstArgs[i]) {
			return false
		}
	}
	return true
}
