package acl

import (
	_ "embed"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
)

//go:embed names812.txt
var names812Text string

// names812 lists the commands, subcommands and categories (after "@") that rules can name from feature.RuleNames812.
// They are those of Redis 8.12 with its bundled modules, and of Valkey 9.2, that neither Redis 7.2 nor cluster
// version 15 has. The list is sorted.
var names812 = strings.Fields(names812Text)

func isName812(name string) bool {
	_, found := slices.BinarySearch(names812, name)
	return found
}

// needsNames812 reports whether a word of a user's canonical rules is a command rule that binaries below
// feature.RuleNames812 cannot parse.
func needsNames812(rule string) bool {
	if strings.HasPrefix(rule, "+commandlog|") { // they read it as a rule for a first argument
		return false
	}
	return (strings.HasPrefix(rule, "+") || strings.HasPrefix(rule, "-")) && isName812(rule[1:])
}

// StoredAt returns stored rules, one per line, in the form that all binaries at a cluster version can parse. It omits
// the rules that need feature.RuleNames812, which have no effect below that version. A node's configuration may have
// such rules at any version, but an older binary would deny the user all commands because of them.
func StoredAt(version uint64, rules string) string {
	if version >= feature.RuleNames812 {
		return rules
	}
	lines := slices.DeleteFunc(strings.Split(rules, "\n"), needsNames812)
	for i, line := range lines {
		if strings.HasPrefix(line, "(") { // no word of a selector contains a space
			words := strings.Split(line[1:len(line)-1], " ")
			lines[i] = "(" + strings.Join(slices.DeleteFunc(words, needsNames812), " ") + ")"
		}
	}
	return strings.Join(lines, "\n")
}

// At returns u without the rules that StoredAt omits.
func (u *User) At(version uint64) *User {
	if version >= feature.RuleNames812 {
		return u
	}
	next := u.clone()
	for _, s := range next.selectors {
		s.rules = slices.DeleteFunc(s.rules, needsNames812)
	}
	return next
}
