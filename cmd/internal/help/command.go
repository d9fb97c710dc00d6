package help

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/docs"
	"github.com/raftkv/raftkv/cmd/docs/reference"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server"
)

// raftPrefix starts the names of the commands that Redis lacks.
const raftPrefix = "RAFT."

func declaredCommands() map[string]*spec.Command {
	all := make(map[string]*spec.Command)
	// The server is never started; it only supplies the declarations.
	for _, c := range server.New(server.Options{}, nil, fsm.New()).Commands() {
		all[c.Name] = &c
		for _, sub := range c.Subcommands {
			all[c.Name+" "+sub.Name] = &sub
		}
	}
	return all
}

// commandNames returns the sorted names that start with prefix.
func (x *Index) commandNames(prefix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(x.commands)), func(name string) bool { return !strings.HasPrefix(name, prefix) })
}

// command describes the Redis command with an upper-case name.
func (x *Index) command(name string) []answer {
	name = strings.ReplaceAll(name, "|", " ") // as in ACL rules and COMMAND LIST
	var text string
	switch c, missing, family := x.commands[name], reference.Missing().About(name), spec.UnsupportedFamily([]byte(name)); {
	case c != nil:
		text = x.describe(name, c)
	case len(missing) > 0:
		text = paragraph("RaftKV lacks " + name + ". " + missing[0])
	case family != "":
		text = paragraph("RaftKV lacks " + name + ", because it has no " + family + ". See `raftkv help commands`.")
	case strings.HasPrefix(name, "DEBUG "): // its subcommands are not declared as such
		return x.command("DEBUG")
	default:
		return nil
	}
	return []answer{{text, "raftkv help " + name, "the Redis command"}}
}

func (x *Index) describe(name string, c *spec.Command) string {
	parts := []string{docs.Wrap(name+" "+c.Syntax, lineWidth-4, "    ") + "\n"}
	if c.Unavailable {
		parts = append(parts, paragraph("RaftKV refuses this command: "+strings.TrimPrefix(c.Summary, "Not available: ")))
		if c.Group == spec.Cluster {
			parts = append(parts, paragraph("For the slots of a cluster with several groups, see `raftkv help sharding`."))
		}
		return strings.Join(parts, "\n")
	}
	summary := c.Summary
	if _, replacement, ok := strings.Cut(c.Deprecated, "; "); ok {
		summary += " Redis has deprecated it in favor of " + replacement + "."
	}
	parts = append(parts, paragraph(summary))
	if len(c.Subcommands) > 0 {
		parts = append(parts, x.listSubcommands(name))
	}
	if text := example(name); text != "" {
		parts = append(parts, text)
	}
	if text := x.differences(name, c); text != "" {
		parts = append(parts, text)
	}
	return strings.Join(parts, "\n")
}

func (x *Index) listSubcommands(container string) string {
	text, refused := "Subcommands (raftkv help "+container+" NAME has the details):\n", []string(nil)
	for _, name := range x.commandNames(container + " ") {
		if sub := x.commands[name]; sub.Unavailable {
			refused = append(refused, sub.Name)
		} else {
			text += row(sub.Name, sub.Summary, 26)
		}
	}
	if len(refused) > 0 {
		text += "\n" + paragraph("RaftKV refuses "+strings.Join(refused, ", ")+".")
	}
	return text
}

// example returns the example of a command, or "" if it has none.
func example(name string) string {
	for _, e := range reference.Examples() {
		if !e.Covers(name) {
			continue
		}
		title := "Example"
		if e.Where != "" {
			title += ", " + e.Where
		}
		if reference.Sample.MatchString(e.Text) {
			title += " (some values vary)"
		}
		text := fmt.Sprintf("%s:\n  %s\n", title, strings.ReplaceAll(reference.Sample.ReplaceAllString(e.Text, "$1"), "\n", "\n  "))
		if e.Note != "" {
			text += "\n" + paragraph(e.Note)
		}
		return text
	}
	return ""
}

// differences says how a command differs from Redis's. It returns "" for a container whose subcommands have nothing in
// common.
func (x *Index) differences(name string, c *spec.Command) string {
	all := x.allDifferences()
	texts := all.About(name)
	if len(c.Subcommands) > 0 {
		texts = all.About(name + " ")
	}
	switch {
	case strings.HasPrefix(name, raftPrefix):
		return "Redis has no such command.\n"
	case len(texts) == 0 && len(c.Subcommands) > 0:
		return ""
	case len(texts) == 0:
		return "It works as in Redis.\n"
	}
	list := "Differences from Redis:\n"
	for _, text := range texts {
		list += row("-", text, 4)
	}
	return list
}

// differenceItem matches a list item that starts with the names of commands and a colon.
var differenceItem = regexp.MustCompile("(?m)^- `([^:]+)`: (.*(?:\n  .*)*)")

// allDifferences returns the items of the manual's section on how commands differ from Redis's.
func (x *Index) allDifferences() (all reference.Entries) {
	found := x.book.Search("commands", "Differences from Redis")
	if len(found) == 0 {
		return nil
	}
	for _, m := range differenceItem.FindAllStringSubmatch(found[0].Text, -1) {
		names := strings.Split(strings.Join(strings.Fields(m[1]), " "), "`, `")
		all = append(all, reference.Entry{Names: names, Text: m[2]})
	}
	return all
}
