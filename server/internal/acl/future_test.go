package acl

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp/spec"
)

// futureCommands is the table of a later version that implements two more Redis commands.
func futureCommands() []spec.Command {
	function := spec.Command{Name: "FUNCTION", Group: spec.Scripting, Subcommands: []spec.Command{
		{Name: "FLUSH", Container: "FUNCTION", Group: spec.Scripting, Kind: spec.Write},
		{Name: "LIST", Container: "FUNCTION", Group: spec.Scripting},
	}}
	monitor := spec.Command{Name: "MONITOR", Group: spec.Server, Flags: spec.Admin}
	return spec.NewTable(append(decls(), function, monitor), func(c *spec.Command) *spec.Command { return c }).All()
}

// allowedInFuture returns the new commands that rules allow in that version.
func allowedInFuture(t *testing.T, rules []string) string {
	t.Helper()
	table := futureCommands()
	u, err := NewCommands(table).Load("u", rules)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for i := range table {
		for _, c := range append(table[i].Subcommands, table[i]) {
			name := c.FullName()
			if (strings.HasPrefix(name, "function|") || name == "monitor") && u.Check(&c, nil).Reason == Allowed {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// A rule for a missing command or an empty category takes effect once the command exists.
func TestRulesApplyToFutureCommands(t *testing.T) {
	for _, tt := range []struct{ rules, want string }{
		{"+@scripting", "function|flush function|list"},
		{"+@scripting -@write", "function|list"},
		{"+@scripting -function|flush", "function|list"},
		{"+@all", "function|flush function|list monitor"},
		{"+@all -function", "monitor"},
		{"+@all -MONITOR -Function|List", "function|flush"},
		{"+@all -@admin +monitor", "function|flush function|list monitor"},
		{"+function|list", "function|list"},
		{"+function -function|flush", "function|list"},
		{"+@read -@admin +@slow -@dangerous", "function|flush function|list"},
		{"+get", ""},
	} {
		u := user(t, strings.Fields(tt.rules)...)
		if got := allowedInFuture(t, u.Stored()); got != tt.want {
			t.Errorf("%s allows %q, want %q", tt.rules, got, tt.want)
		}
	}
	if u := user(t, "+@all", "-monitor", "~*", "&*"); !u.All() {
		t.Error("a user with all current commands must still be restricted")
	}
}

// Rules may name exactly the commands of Redis 7.2, and errors match Redis's.
func TestRedisCommandNames(t *testing.T) {
	for _, tt := range []struct {
		rule string
		want error // the error of Redis 7.2
	}{
		{"+eval_ro", nil}, {"-eval_ro", nil}, {"+eval_ro|x", nil}, {"-client|pause", nil}, {"+client|pause", nil}, {"+SCRIPT|Kill", nil}, {"-function", nil},
		{"-eval_ro|x", errUnknown}, {"+script|x", errUnknown}, {"+script|", errSyntax}, {"+script|kill|x", errFirstArgOfSub}, {"+client|pause|x", errFirstArgOfSub},
		{"+client|x", errUnknown}, {"+sentinel", nil}, {"+sentinel|masters", nil}, {"+sentinel|x", errUnknown}, {"+nosuch", errUnknown}, {"-nosuch", errUnknown},
	} {
		_, err := commands.NewUser("u").Modify([]string{tt.rule})
		if !errors.Is(err, tt.want) {
			t.Errorf("%s: %v, want %v", tt.rule, err, tt.want)
		}
		legacy := tt.want
		if legacy == nil {
			legacy = errNeedsVersion4
		}
		if _, err := commands.NewUser("u").ModifyWith([]string{"(" + tt.rule + ")"}, Options{Legacy: true}); !errors.Is(err, legacy) {
			t.Errorf("%s below version 4: %v, want %v", tt.rule, err, legacy)
		}
	}
}

// For users stored by an older binary, -@write is restored after +@scripting if it may have been
// dropped.
func TestLegacyUsers(t *testing.T) {
	for _, tt := range []struct{ given, want string }{
		{"+@scripting -@write", "-@all +@scripting -@write"},
		{"+@scripting", "-@all +@scripting -@write"}, // ambiguous
		{"+get +@scripting -@write +set", "-@all +get +@scripting -@write +set"},
		{"+set +@scripting", "-@all +set +@scripting"}, // -@write would have been kept
		{"+set +@scripting -@string -@write +mget", "-@all +set +@scripting -@string +mget -@write"},
		{"+@write +@scripting", "-@all +@write +@scripting"},
		{"+@all -@write", "+@all -@write"},
		{"+@read", "-@all +@read"},
		{"+@scripting -@scripting", "-@all"},
	} {
		old, err := commands.NewUser("u").ModifyWith(strings.Fields(tt.given+" ("+tt.given+")"), Options{Legacy: true})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []*Commands{commands, NewCommands(futureCommands())} {
			u, err := c.Load("u", old.Rules())
			if err != nil {
				t.Fatal(err)
			}
			for _, s := range u.Selectors() {
				if s.Commands != tt.want {
					t.Errorf("%s was stored as %s and became %s, want %s", tt.given, old, s.Commands, tt.want)
				}
			}
		}
	}
}
