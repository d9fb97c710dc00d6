package help

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cmd/docs"
	"github.com/raftkv/raftkv/cmd/docs/reference"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/settings"
)

// The tests in this file check that package reference agrees with the declarations.

// Every command has one example that uses it. TestHelpExamples in tests/scripts runs them.
func TestEveryCommandHasAnExample(t *testing.T) {
	commands, count := declaredCommands(), map[string]int{}
	for _, e := range reference.Examples() {
		for _, name := range e.Names {
			count[name]++
			c := commands[name]
			if c == nil {
				t.Errorf("%s has an example, but is not a command", name)
				continue
			}
			uses := func(s reference.Step) bool {
				args, _ := request.SplitArgs([]byte(s.Command))
				return strings.HasPrefix(s.Command+" ", name+" ") && c.Accepts(len(args))
			}
			if isShell := e.Note != "" && strings.HasPrefix(e.Text, "$ "); !isShell && !slices.ContainsFunc(e.Steps(), uses) {
				t.Errorf("the example of %s has no valid call of it", name)
			}
		}
		for line := range strings.Lines(reference.Sample.ReplaceAllString(e.Text, "$1")) {
			if len(line) > 140 {
				t.Errorf("the example of %s has a line of %d columns", e.Names[0], len(line))
			}
		}
	}
	for name, c := range commands {
		// Some containers, such as COMMAND, also work without a subcommand.
		if runs := !c.Unavailable && (len(c.Subcommands) == 0 || c.Arity == -1); runs && count[name] != 1 {
			t.Errorf("%s has %d examples in cmd/docs/reference/examples, want 1", name, count[name])
		}
	}
}

func TestDifferences(t *testing.T) {
	x := newIndex(t, docs.Manual)
	all := x.allDifferences()
	section := x.book.Search("commands", "Differences from Redis")[0].Text
	if items := strings.Count(section, "\n- "); items != len(all) {
		t.Errorf("commands.md lists %d differences, but only %d start with commands and a colon", items, len(all))
	}
	for _, pattern := range all.Names() {
		if !slices.ContainsFunc(x.commandNames(""), reference.Entry{Names: []string{pattern}}.Covers) {
			t.Errorf("commands.md has a difference for %s, which is not a command", pattern)
		}
	}
	covered := func(name string) bool { return len(all.About(name)) > 0 }
	for name, c := range x.commands {
		if c.Differs && !slices.ContainsFunc(append(x.commandNames(name+" "), name), covered) {
			t.Errorf("%s differs from Redis, but commands.md does not say how", name)
		}
	}
}

func TestEveryErrorCodeIsExplained(t *testing.T) {
	for code := range stats.New(time.Time{}).ErrorTotals() {
		if code != "other" && len(reference.Errors().About(code)) != 1 {
			t.Errorf("errors.txt needs one entry for %s", code)
		}
	}
}

func TestEverySettingIsDescribed(t *testing.T) {
	for _, d := range settings.All() {
		hasEffect := d.Scope != settings.Inert && d.Scope != settings.Constant && d.Scope != settings.Translated
		if hasEffect && d.Flag == nil && len(reference.Settings().About(d.Name)) != 1 {
			t.Errorf("settings.txt needs one entry for %s", d.Name)
		}
	}
}

// Everything that a keyword or an error code refers to exists.
func TestReferencesResolve(t *testing.T) {
	x := newIndex(t, docs.Manual)
	for _, e := range reference.Keywords() {
		topic, words, _ := strings.Cut(e.Text, " ")
		if len(x.keyword(e.Names[len(e.Names)-1])) == 0 || words != "" && len(x.book.Search(topic, words)) == 0 {
			t.Errorf("keywords.txt refers to %q, which does not exist", e.Text)
		}
	}
	for _, e := range slices.Concat(reference.Errors(), reference.Settings(), x.allDifferences()) {
		for _, m := range regexp.MustCompile("`raftkv help (.*?)`").FindAllStringSubmatch(docs.RenderLinks(e.Text), -1) {
			if _, err := x.Answer(m[1]); err != nil {
				t.Errorf("%s: %v", e.Names[0], err)
			}
		}
	}
}
