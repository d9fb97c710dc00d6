//go:build linux

package storm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/cmd/docs/reference"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/gen/amplify"
	"github.com/raftkv/raftkv/tests/support/peer"
)

// declared returns the commands that the storm draws from: all but those that administer the cluster, name another
// server, or may change the state of their connection.
var declared = sync.OnceValue(func() (all []spec.Command) {
	for _, c := range server.New(server.Options{}, nil, fsm.New()).Commands() {
		if all = append(all, c.Subcommands...); len(c.Subcommands) == 0 {
			all = append(all, c)
		}
	}
	return slices.DeleteFunc(all, func(c spec.Command) bool {
		administers := c.Flags&spec.Admin != 0 || c.Group == spec.RaftGroup || c.Group == spec.Cluster
		stateful := c.Kind == spec.Session && (c.Flags&spec.NoScript != 0 || c.Group == spec.Connection)
		return administers || stateful || c.Unavailable || c.Name == "HELP" || strings.Contains(c.Syntax, "host")
	})
})

// drawCalls draws up to three calls. If the phase has a size, the last one is amplified. With preserve, no call
// deletes or replaces data, so that later phases still find it.
func (p *phase) drawCalls(r *rand.Rand, indexed, preserve bool) error {
	for left := oneOf(r, 1, 1, 2, 3); left > 0; left-- {
		c := drawCommand(r, p.data.shape, indexed)
		for preserve && destroys(&c) || p.route == toReplica && c.Kind == spec.Write || p.shared && !c.HasKeys() && c.Kind != spec.Read {
			c = drawCommand(r, p.data.shape, indexed)
		}
		args, err := drawArguments(r, &c, p.data)
		if err != nil {
			return err
		}
		call := amplify.Plain(args)
		if p.size > 0 && left == 1 {
			call = drawAmplified(r, args, 1+strings.Count(c.FullName(), "|"))
		}
		p.calls = append(p.calls, call)
	}
	return nil
}

func destroys(c *spec.Command) bool {
	replaces := c.Overwrites != nil || c.ReturnsValue && c.Flags&spec.DenyOOM != 0
	return replaces || c.Kind == spec.Write && !c.HasKeys() ||
		slices.ContainsFunc(c.Keys, func(k spec.KeySpec) bool { return k.Flags&(spec.OW|spec.RM|spec.Delete) != 0 })
}

// drawAmplified prefers an amplification that leaves the keys' names alone, because a call on missing keys does little.
func drawAmplified(r *rand.Rand, args []string, names int) (call amplify.Call) {
	renamed := func(arg string) bool { return arg != keyPlaceholder && strings.Contains(arg, keyPlaceholder) }
	for range 5 {
		if call = amplify.Draw(r, args, names); !slices.ContainsFunc(call.Args(kib), renamed) {
			break
		}
	}
	return call
}

// drawCommand draws a command, usually one for the shape's type. It gives a fixed probability to each of three classes,
// however many commands the class has: reads, writes that a full node refuses, and writes that it accepts.
func drawCommand(r *rand.Rand, s *shape, indexed bool) spec.Command {
	from := declared()
	narrow := func(keep func(spec.Command) bool) {
		if kept := slices.DeleteFunc(slices.Clone(from), func(c spec.Command) bool { return !keep(c) }); len(kept) > 0 {
			from = kept
		}
	}
	switch n := r.IntN(10); {
	case n == 0:
		return oneOf(r, from...)
	case n == 1:
		narrow(func(c spec.Command) bool { return c.Group == spec.Generic })
	case n < 4 && indexed:
		narrow(func(c spec.Command) bool { return c.Group == spec.Search && !c.HasKeys() })
	default:
		narrow(func(c spec.Command) bool { return slices.Contains(s.groups, c.Group) })
	}
	kind, flag := oneOf(r, spec.Read, spec.Write), oneOf(r, 0, spec.DenyOOM)
	narrow(func(c spec.Command) bool { return c.Kind == kind })
	narrow(func(c spec.Command) bool { return c.Flags&spec.DenyOOM == flag })
	return oneOf(r, from...)
}

// drawArguments returns a call of c on the keys of d. It tries generated calls on a small value, and prefers one that finds
// or changes something. If none is valid, it takes the manual's example.
func drawArguments(r *rand.Rand, c *spec.Command, d dataset) ([]string, error) {
	const attempts = 30
	g, best := gen.New(r.Uint64(), []spec.Command{*c}, nil), example(c, d)
	m, err := peer.NewMachine()
	if err != nil {
		return nil, err
	}
	d.size, d.elements = 1000, 8
	setup := append([][]string{{"FLUSHALL"}}, d.creation()...)
	for i := 0; i < attempts && len(g.Commands()) > 0; i++ {
		_, generated := g.Command()
		call := withPlaceholders(c, generated)
		switch reply, err := lastReply(m, append(setup, call)); {
		case err != nil:
			return nil, err
		case reply == "" || reply[0] == '-':
		case slices.Contains([]string{":0\r\n", "$-1\r\n", "$0\r\n\r\n", "*-1\r\n", "*0\r\n"}, reply):
			best = call
		default:
			return call, nil
		}
	}
	if best == nil {
		return nil, fmt.Errorf("%s has neither a valid generated call nor an example", c.FullName())
	}
	return best, nil
}

func lastReply(m *peer.Machine, calls [][]string) (string, error) {
	var reply []byte
	for _, call := range calls {
		var args [][]byte
		for _, word := range call {
			args = append(args, []byte(word))
		}
		var err error
		if reply, err = m.Do(peer.Call{Proto: 2, Now: 1, Args: args}); err != nil {
			return "", fmt.Errorf("%.40q: %w", call, err)
		}
	}
	return string(reply), nil
}

var examples = sync.OnceValue(reference.Examples)

// example returns the first call of c in the manual, aimed at the keys or the index of d, or nil.
func example(c *spec.Command, d dataset) []string {
	name := strings.ToUpper(strings.ReplaceAll(c.FullName(), "|", " "))
	for _, e := range examples() {
		for _, step := range e.Steps() {
			if !strings.HasPrefix(step.Command+" ", name+" ") {
				continue
			}
			args, _ := request.SplitArgs(reference.Sample.ReplaceAll([]byte(step.Command), []byte("$1"))) // tests/scripts runs the examples
			call := withPlaceholders(c, args)
			if c.Group == spec.Search && strings.HasPrefix(c.Syntax, "index") && c.Flags&spec.DenyOOM == 0 {
				call[len(strings.Fields(name))] = d.indexName()
			}
			return call
		}
	}
	return nil
}

func withPlaceholders(c *spec.Command, args [][]byte) (call []string) {
	for _, arg := range args {
		call = append(call, string(arg))
	}
	keys, _ := spec.Keys(nil, c, args)
	for _, key := range keys {
		call[key.Pos] = keyPlaceholder
	}
	return call
}
