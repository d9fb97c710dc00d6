// Package gen generates random command lines from the syntax in the command declarations. Most are
// valid and use keys of the right type. Keys and members come from a small pool, so that commands
// interact. Some commands have an extreme value, a repeated option, the wrong arity, or a key of
// another type. The package does not run commands.
package gen

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp/spec"
)

// Generator generates command lines, deterministically for a given seed and declarations.
type Generator struct {
	*rand.Rand
	// Now is the base for absolute times, in Unix milliseconds.
	Now int64
	// Near selects TTLs that expire within a few commands. Otherwise TTLs are long and far enough
	// apart that clock skew cannot reorder them.
	Near bool
	// Long makes some values too long to be stored inline in a table entry.
	Long bool
	// Dumps are serialized values for RESTORE.
	Dumps [][]byte

	all    []*spec.Command
	syntax map[*spec.Command][]spec.Argument
	theme  []*spec.Command // the commands of the current theme
	few    bool            // use only a few keys
	latest int             // millisecond part of the last generated stream ID
	common []*spec.Command // commands that belong to no type
	group  spec.Group      // group of the current command
	name   string          // its full name
	kind   string          // the type of its keys
	times  int             // repeat count of the last repeated argument
}

// New returns a Generator for specs. It omits the tokens that allowed rejects, and the commands
// that allowed rejects with an empty token.
func New(seed uint64, specs []spec.Command, allowed func(command, token string) bool) *Generator {
	g := &Generator{Rand: rand.New(rand.NewPCG(seed, 1)), syntax: map[*spec.Command][]spec.Argument{}}
	for i := range specs {
		// Redis has no RAFT commands, and the declared syntax cannot express an index's definition.
		if specs[i].Group != spec.RaftGroup && (specs[i].Group != spec.Search || specs[i].HasKeys()) {
			g.add(&specs[i], allowed)
		}
	}
	g.Theme()
	return g
}

func (g *Generator) add(c *spec.Command, allowed func(command, token string) bool) {
	for i := range c.Subcommands {
		g.add(&c.Subcommands[i], allowed)
	}
	if len(c.Subcommands) > 0 || allowed != nil && !allowed(c.FullName(), "") {
		return
	}
	g.all, g.syntax[c] = append(g.all, c), c.Arguments()
	if allowed != nil {
		g.syntax[c] = trim(g.syntax[c], func(token string) bool { return allowed(c.FullName(), token) })
	}
	if kinds[c.Group] == "" {
		g.common = append(g.common, c)
	}
}

// trim removes the arguments introduced by rejected tokens.
func trim(args []spec.Argument, allowed func(token string) bool) []spec.Argument {
	for i := range args {
		args[i].Arguments = trim(args[i].Arguments, allowed)
	}
	return slices.DeleteFunc(args, func(a spec.Argument) bool {
		empty := (a.Type == spec.Block || a.Type == spec.OneOf) && len(a.Arguments) == 0
		return a.Token != "" && !allowed(a.Token) || empty
	})
}

// Commands returns the commands that g can generate.
func (g *Generator) Commands() []*spec.Command { return g.all }

// Theme chooses one to three groups, or all, for the next commands, and whether they use
// all keys or only a few.
func (g *Generator) Theme() {
	g.few, g.latest = g.IntN(2) == 0, 1
	var groups []spec.Group
	for _, c := range g.all {
		if kinds[c.Group] != "" && !slices.Contains(groups, c.Group) {
			groups = append(groups, c.Group)
		}
	}
	g.Shuffle(len(groups), func(i, j int) { groups[i], groups[j] = groups[j], groups[i] })
	if g.IntN(4) > 0 {
		groups = groups[:min(len(groups), 1+g.IntN(3))]
	}
	g.theme = g.theme[:0]
	for _, c := range g.all {
		if slices.Contains(groups, c.Group) {
			for range 1 + weights[c.FullName()] {
				g.theme = append(g.theme, c)
			}
		}
	}
}

// Command generates one command line.
func (g *Generator) Command() (*spec.Command, [][]byte) {
	c := g.choose()
	switch c.Name {
	case "FLUSHALL", "FLUSHDB", "SWAPDB": // or the databases would nearly always be empty
		if g.IntN(15) > 0 {
			c = g.choose()
		}
	}
	previous := g.group
	g.group, g.name, g.times = c.Group, c.FullName(), 1
	if g.kind = kinds[c.Group]; g.kind == "" {
		g.kind = g.pick("s", "h", "l", "t", "z", "x")
		if previous.Module() != "" && kinds[previous] != "" { // only generators with such commands have such keys
			g.kind = kinds[previous]
		}
	}
	var args [][]byte
	for word := range strings.SplitSeq(strings.ToUpper(g.name), "|") {
		args = append(args, g.anyCase(word))
	}
	names := len(args)
	args = g.sequence(args, g.syntax[c])
	g.fit(args)
	args = g.fitArea(args)
	args = g.fitProducer(args)
	return c, g.mutate(args, names)
}

func (g *Generator) choose() *spec.Command {
	if len(g.theme) == 0 || len(g.common) > 0 && g.IntN(5) == 0 {
		return g.common[g.IntN(len(g.common))]
	}
	return g.theme[g.IntN(len(g.theme))]
}

// mutate injects typical user mistakes into some commands.
func (g *Generator) mutate(args [][]byte, names int) [][]byte {
	switch g.IntN(60) {
	case 0:
		return append(args, g.any())
	case 1:
		return args[:max(len(args)-1, 1)]
	case 2:
		if at := g.IntN(len(args)); at >= names {
			args[at] = g.extreme()
		}
	case 3:
		if at := names + 1; at < len(args) {
			at += g.IntN(len(args) - at)
			return slices.Insert(args, at, g.any())
		}
	}
	return args
}

func (g *Generator) anyCase(word string) []byte {
	if g.IntN(8) == 0 {
		return bytes.ToLower([]byte(word))
	}
	return []byte(word)
}

// Pick returns a random element of from.
func (g *Generator) Pick(from ...string) string { return g.pick(from...) }

func (g *Generator) pick(from ...string) string { return from[g.IntN(len(from))] }

// sequence generates arguments in declared order. Adjacent options may be shuffled.
func (g *Generator) sequence(args [][]byte, list []spec.Argument) [][]byte {
	for i := 0; i < len(list); {
		options := i
		for options < len(list) && list[options].Optional && list[options].Type != spec.Key {
			options++
		}
		if options > i {
			for _, at := range g.order(options - i) {
				args = g.given(args, list, i+at)
			}
			i = options
			continue
		}
		args = g.given(args, list, i)
		i++
	}
	return args
}

// order returns an ordering of n options: declared or shuffled, sometimes with a duplicate.
func (g *Generator) order(n int) []int {
	order := make([]int, n)
	for i := range order {
		order[i] = i
	}
	if g.IntN(2) == 0 {
		g.Shuffle(n, func(i, j int) { order[i], order[j] = order[j], order[i] })
	}
	if g.IntN(20) == 0 {
		order = append(order, g.IntN(n))
	}
	return order
}

// given generates the argument list[at], repeating it where allowed.
func (g *Generator) given(args [][]byte, list []spec.Argument, at int) [][]byte {
	a := &list[at]
	if a.Optional && g.IntN(3) > 0 {
		return args
	}
	times := 1
	switch {
	case !a.Multiple:
	case counted(list, at):
		if times = g.times; g.IntN(25) == 0 {
			times = 1 + g.IntN(3)
		}
	default:
		times += g.IntN(3)
		switch {
		case g.name == "xreadgroup" && g.IntN(4) > 0: // every key needs the group
			times = 1
		case g.IntN(200) == 0:
			times += 500 + g.IntN(60) // too many for any compact encoding
		}
		g.times = times
	}
	for n := range times {
		if a.Token != "" && (n == 0 || a.MultipleToken || a.Type == spec.PureToken) {
			args = append(args, g.anyCase(a.Token))
		}
		args = g.argument(args, a)
	}
	return args
}

// counted reports whether an argument's repeat count is fixed by a preceding number or by another
// argument.
func counted(list []spec.Argument, at int) bool {
	name := list[at].Name
	return name == "weight" || name == "id" && at > 0 && list[at-1].Multiple ||
		at > 0 && isCount(list[at-1].Name)
}

func isCount(name string) bool { return name == "numkeys" || name == "numfields" || name == "numids" }

func (g *Generator) argument(args [][]byte, a *spec.Argument) [][]byte {
	switch a.Type {
	case spec.PureToken:
		return args
	case spec.Block:
		return g.sequence(args, a.Arguments)
	case spec.OneOf:
		i := g.IntN(len(a.Arguments))
		if g.name == "xadd" && a.Arguments[i].Token == "*" && g.IntN(8) > 0 { // an ID from the current time would make small IDs invalid
			i = len(a.Arguments) - 1
		}
		return g.sequence(args, a.Arguments[i:i+1])
	case spec.Key:
		return append(args, g.key())
	}
	return append(args, g.word(a))
}

// Only restricts typed commands to one group or command. An empty name allows all.
func (g *Generator) Only(name string) error {
	if name == "" {
		return nil
	}
	kept := slices.DeleteFunc(slices.Clone(g.all), func(c *spec.Command) bool {
		return !strings.EqualFold(string(c.Group), name) && !strings.EqualFold(c.FullName(), name) && !strings.EqualFold(c.Container, name)
	})
	if len(kept) == 0 {
		return fmt.Errorf("no command or group is named %q", name)
	}
	g.all = kept
	g.Theme()
	return nil
}
