package generic

import (
	"bytes"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp/spec"
)

// TestDeclarationsAreConsistent checks invariants that the compiler cannot.
func TestDeclarationsAreConsistent(t *testing.T) {
	// spec.NewTable panics on bad syntax and duplicates. Call All twice to check that it is
	// repeatable.
	All(types.Table())
	spec.NewTable(All(types.Table()), func(c *command.Command) *spec.Command { return &c.Command })
	for _, c := range flat(All(types.Table())) {
		handlers := 0
		for _, set := range []bool{c.Read != nil, c.Write != nil, c.Script != nil, c.Plain != nil, c.InMachine, len(c.Sub) > 0} {
			if set {
				handlers++
			}
		}
		if handlers != 1 {
			t.Errorf("%s has %d handlers", c.FullName(), handlers)
		}
		if len(c.Subcommands) != len(c.Sub) {
			t.Errorf("%s: %d declared subcommands, %d with handlers", c.FullName(), len(c.Subcommands), len(c.Sub))
		}
		if c.Summary == "" || c.Since == "" || c.Cost == "" || c.Group == "" {
			t.Errorf("%s: a field of its documentation is empty", c.FullName())
		}
	}
}

// flat lists commands, each followed by its subcommands.
func flat(commands []command.Command) []command.Command {
	var all []command.Command
	for _, c := range commands {
		all = append(append(all, c), c.Sub...)
	}
	return all
}

// parseReply reads a RESP2 reply as strings, numbers and slices.
func parseReply(t *testing.T, b []byte) (v any, rest []byte) {
	t.Helper()
	line, rest, _ := bytes.Cut(b, []byte("\r\n"))
	n, _ := strconv.Atoi(string(line[1:]))
	switch line[0] {
	case '*':
		list := make([]any, n)
		for i := range list {
			list[i], rest = parseReply(t, rest)
		}
		return list, rest
	case '$':
		return string(rest[:n]), rest[n+2:]
	case ':':
		return n, rest
	}
	return string(line[1:]), rest
}
