package acl

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp/spec"
)

// maxRules caps the command rules per selector, because adding a rule takes linear time. It is
// about ten times the number of Redis commands.
const maxRules = 4096

// addCommands applies a +x or -x rule, replacing earlier rules for x and its subcommands. A rule
// with no effect is kept, because it may affect commands added in later versions. See
// redis/src/acl.c:ACLUpdateCommandRules (7.2).
func (s *selector) addCommands(c *Commands, op string) error {
	rule, err := c.canonical(op)
	if err != nil {
		return err
	}
	if len(s.rules) >= maxRules {
		return errTooManyRules
	}
	s.granted = s.granted.clone()
	c.apply(&s.granted, rule)
	c.updateAllowsAll(&s.granted, s.fromAll)
	s.rules = replaceRule(s.rules, rule)
	return nil
}

// replaceRule returns a copy of rules with rule appended and the rules it supersedes removed.
func replaceRule(rules []string, rule string) []string {
	target, subPrefix := rule[1:], rule[1:]+"|"
	rest := slices.DeleteFunc(slices.Clone(rules), func(old string) bool {
		return old[1:] == target || strings.HasPrefix(old[1:], subPrefix)
	})
	return append(rest, rule)
}

// lower lowercases ASCII letters bytewise, like Redis. A first-argument rule need not be valid
// UTF-8.
func lower(text string) string {
	b := []byte(text)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
	return string(b)
}

// canonical validates a command rule and returns it in lower case.
func (c *Commands) canonical(op string) (string, error) {
	rule := lower(op)
	name := rule[1:]
	if category, ok := strings.CutPrefix(name, "@"); ok {
		if _, ok := spec.CategoryByName(category); !ok && !isName812(name) {
			return "", errUnknown
		}
		return rule, nil
	}
	if c.exists(name) {
		return rule, nil
	}
	bar := strings.LastIndexByte(name, '|')
	if rule[0] == '-' || bar < 0 {
		return "", errUnknown
	}
	switch command, arg := name[:bar], name[bar+1:]; {
	case !c.exists(command):
		return "", errUnknown
	case strings.Contains(command, "|"):
		return "", errFirstArgOfSub
	case arg == "" || hasSpace(arg):
		return "", errSyntax
	case c.hasSubcommands(command):
		return "", errUnknown
	}
	return rule, nil
}
