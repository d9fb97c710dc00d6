package acl

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp/spec"
)

// Below cluster version 4, a node running an older binary denies a user all commands if a rule
// names a command it does not know. In such a cluster, rules naming newer commands are rejected and
// no-op rules are dropped.

// addLegacy is like addCommands, for clusters below version 4. To save time, it re-evaluates the
// earlier rules only if the new rule superseded some of them: every node stalls while it parses
// rules.
func (s *selector) addLegacy(c *Commands, op string) error {
	rule, err := c.canonical(op)
	if err != nil {
		return err
	}
	if c.isUnimplemented(rule) || isAddedInV4(rule) {
		return errNeedsVersion4
	}
	if len(s.rules) >= maxRules {
		return errTooManyRules
	}
	wanted := s.granted.clone()
	changed := c.apply(&wanted, rule)
	c.updateAllowsAll(&wanted, s.fromAll)
	if rule[1] != '@' && !changed {
		return nil
	}
	rest := replaceRule(s.rules, rule)
	rest = rest[:len(rest)-1]
	keep := changed
	if len(rest) < len(s.rules) {
		without := c.grant(s.fromAll, rest)
		keep = !without.equal(&wanted)
	}
	if keep || !c.mayDrop(s.fromAll, rule) {
		rest = append(rest, rule)
	}
	if len(rest) <= len(s.rules) { // some rules were superseded
		rest = c.dropNoOps(s.fromAll, rest)
	}
	s.rules, s.granted = rest, wanted
	return nil
}

// dropNoOps removes rules that lost their effect when other rules were removed.
func (c *Commands) dropNoOps(fromAll bool, rules []string) []string {
	g := c.grant(fromAll, nil)
	return slices.DeleteFunc(rules, func(rule string) bool { return !c.apply(&g, rule) && c.mayDrop(fromAll, rule) })
}

// mayDrop reports whether a rule that has no effect can be dropped. A category rule must be kept,
// since later versions may add commands to the category. The exception is a rule for a non-empty
// category that has the same sign as the initial +@all or -@all.
func (c *Commands) mayDrop(fromAll bool, rule string) bool {
	return rule[1] != '@' || (rule[0] == '+') == fromAll && !c.isEmpty(rule[2:])
}

func (c *Commands) isEmpty(category string) bool {
	cat, _ := spec.CategoryByName(category)
	return len(c.In(cat)) == 0
}

// addedInV4 lists the commands unknown to binaries below cluster version 4. Listing a command also
// covers its subcommands.
var addedInV4 = strings.Fields("client|caching client|getredir client|pause client|tracking client|trackinginfo client|unblock client|unpause " +
	"eval eval_ro evalsha evalsha_ro fcall fcall_ro function latency lolwut monitor psubscribe publish pubsub punsubscribe spublish ssubscribe script subscribe sunsubscribe unsubscribe waitaof")

// isAddedInV4 reports whether a canonical rule names a command in addedInV4.
func isAddedInV4(rule string) bool {
	name, _, _ := strings.Cut(rule[1:], "|")
	return slices.Contains(addedInV4, name) || slices.Contains(addedInV4, rule[1:])
}

// isUnimplemented reports whether a canonical rule names a Redis command that RaftKV lacks.
func (c *Commands) isUnimplemented(rule string) bool {
	if rule[1] == '@' {
		return false
	}
	name, _, _ := strings.Cut(rule[1:], "|")
	i, implemented := c.byName[name]
	if !implemented {
		return true
	}
	_, implemented = c.byName[rule[1:]]
	return !implemented && len(c.list[i].subs) > 0
}

// restoreWriteDenial re-adds a -@write rule that may have been dropped from a selector stored below
// cluster version 4. @scripting was empty then, so a -@write that followed +@scripting had no
// effect and was dropped; without it, the user could now run FUNCTION FLUSH. Because the original
// rules are lost, -@write is added wherever it denies only scripting commands.
func (s *selector) restoreWriteDenial(c *Commands) {
	if s.fromAll {
		return
	}
	g, at, scripts := c.grant(false, nil), 0, false
	for i, rule := range s.rules {
		c.apply(&g, rule)
		if rule[1:] == "@scripting" {
			scripts = rule[0] == '+'
		}
		if scripts && !c.allowsWrites(&g) {
			at = i + 1
		}
	}
	if at == 0 {
		return
	}
	s.rules = append(replaceRule(s.rules[:at], "-@write"), s.rules[at:]...)
	s.granted = c.grant(false, s.rules)
}

// allowsWrites reports whether g allows any write command outside @scripting.
func (c *Commands) allowsWrites(g *granted) bool {
	for i := range c.list {
		if c.list[i].categories&(spec.CatWrite|spec.CatScripting) == spec.CatWrite && g.has(i) {
			return true
		}
	}
	return false
}
