package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/docs/reference"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server"
)

// commands renders the command reference: supported commands by group, then refused and missing
// commands.
func commands() (string, error) {
	items := make(map[string][]string)
	var refused []string
	add := func(group spec.Group, name string, c *spec.Command) {
		if c.Unavailable {
			refused = append(refused, "`"+name+"`")
			return
		}
		items[string(group)] = append(items[string(group)], item(strings.TrimSpace(name+" "+c.Syntax), c.Summary))
	}
	// The server is never started; it only supplies the declarations.
	for _, c := range server.New(server.Options{}, nil, fsm.New()).Commands() {
		if len(c.Subcommands) == 0 || c.Arity == -1 { // some containers, such as COMMAND, also work without a subcommand
			add(c.Group, c.Name, &c)
		}
		for _, sub := range c.Subcommands {
			add(c.Group, c.Name+" "+sub.Name, &sub)
		}
	}
	var b strings.Builder
	for _, g := range slices.Sorted(maps.Keys(items)) {
		slices.Sort(items[g])
		b.WriteString("### " + g + "\n\n" + strings.Join(items[g], "") + "\n")
	}
	slices.Sort(refused)
	b.WriteString("### Refused\n\nThese commands return an error that suggests an alternative:\n" + wrap(strings.Join(refused, ", ")+".", "") + "\n")
	b.WriteString("### Missing\n\nCommands of Redis and Valkey that are missing for supported data types:\n\n" + entryList(reference.Missing()))
	return b.String(), nil
}
