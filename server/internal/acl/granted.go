package acl

import (
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/resp/spec"
)

// granted is the set of commands allowed by a list of rules, indexed like Commands.list.
type granted struct {
	allowed   []uint64         // bitmap with one bit per command
	allowsAll bool             // the rules start from +@all and deny no command
	firstArgs map[int][]string // permitted first arguments of otherwise denied commands
}

// grant returns the commands that the canonical rules allow, starting from +@all if fromAll is set
// and from -@all otherwise.
func (c *Commands) grant(fromAll bool, rules []string) granted {
	return c.grantAt(c.version.Load(), fromAll, rules)
}

func (c *Commands) grantAt(version uint64, fromAll bool, rules []string) granted {
	g := granted{allowed: make([]uint64, (len(c.list)+63)/64)}
	if fromAll {
		for i := range c.list {
			g.put(i, true)
		}
	}
	for _, rule := range rules {
		c.applyAt(version, &g, rule)
	}
	c.updateAllowsAll(&g, fromAll)
	return g
}

// updateAllowsAll sets g.allowsAll if the rules started from +@all and g still allows every
// command.
func (c *Commands) updateAllowsAll(g *granted, fromAll bool) {
	g.allowsAll = fromAll
	for i := range c.list {
		g.allowsAll = g.allowsAll && g.has(i)
	}
}

func (g *granted) clone() granted {
	n := granted{allowed: slices.Clone(g.allowed), allowsAll: g.allowsAll, firstArgs: maps.Clone(g.firstArgs)}
	for i, args := range n.firstArgs {
		n.firstArgs[i] = slices.Clip(args) // force a copy on append
	}
	return n
}

// apply applies a canonical rule and reports whether g changed. A rule for an unimplemented command
// is a no-op.
func (c *Commands) apply(g *granted, rule string) (changed bool) {
	return c.applyAt(c.version.Load(), g, rule)
}

func (c *Commands) applyAt(version uint64, g *granted, rule string) (changed bool) {
	put := func(i int) { changed = g.put(i, rule[0] == '+') || changed }
	if category, ok := strings.CutPrefix(rule[1:], "@"); ok {
		cat, _ := spec.CategoryByName(category)
		c.eachIn(cat, version, rule[0] == '-', put)
	} else if i, ok := c.byName[rule[1:]]; ok {
		c.each(i, put)
	} else if name, arg, _ := strings.Cut(rule[1:], "|"); rule[0] == '+' && !c.isUnimplemented(rule) {
		changed = g.allowFirstArg(c.byName[name], arg)
	}
	return changed
}

// compile converts g to the form used by permission checks. It lists the allowed or the denied
// commands, whichever are fewer.
func (c *Commands) compile(g *granted) (set permission.Commands) {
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

// put allows or denies command i and reports whether g changed.
func (g *granted) put(i int, on bool) (changed bool) {
	changed = g.has(i) != on || len(g.firstArgs[i]) > 0
	delete(g.firstArgs, i)
	if on {
		g.allowed[i/64] |= 1 << (i % 64)
	} else {
		g.allowed[i/64] &^= 1 << (i % 64)
	}
	return changed
}

// allowFirstArg allows command i with the given first argument and reports whether g changed. It is
// a no-op if the whole command is allowed.
func (g *granted) allowFirstArg(i int, arg string) (changed bool) {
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
	return g.allowsAll == o.allowsAll && slices.Equal(g.allowed, o.allowed) && maps.EqualFunc(g.firstArgs, o.firstArgs, slices.Equal)
}
