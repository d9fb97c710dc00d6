package acl

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/permission"
)

// selector is a set of commands plus the keys and channels they may access. It is immutable once
// its User is built.
type selector struct {
	allKeys     bool
	allChannels bool
	keys        []permission.KeyPattern // empty if allKeys
	channels    []string                // empty if allChannels

	// rules are the canonical command rules, in order. They apply on top of +@all (which includes
	// future commands) if fromAll is set, and on top of -@all otherwise.
	fromAll bool
	rules   []string
	granted
}

// readWrite is the access granted by ~pattern.
const readWrite = permission.Reading | permission.Writing

// keyRule formats a key pattern as a rule. It keeps %RW~* distinct from ~*, which means allkeys and
// cannot be followed by more patterns.
func keyRule(p permission.KeyPattern) string {
	switch p.May {
	case permission.Reading:
		return "%R~" + p.Text
	case permission.Writing:
		return "%W~" + p.Text
	}
	if p.Text == "*" {
		return "%RW~*"
	}
	return "~" + p.Text
}

func (s *selector) clone() *selector {
	c := *s
	c.keys, c.channels, c.rules = slices.Clone(s.keys), slices.Clone(s.channels), slices.Clone(s.rules)
	return &c // granted is copy-on-write
}

// unrestricted reports whether the selector allows everything.
func (s *selector) unrestricted() bool { return s.allowsAll && s.allKeys && s.allChannels }

// set applies one key, channel or command rule. legacy is set if the cluster version is below 4.
// See redis/src/acl.c:ACLSetSelector (7.2).
func (s *selector) set(c *Commands, op string, legacy bool) error {
	switch lower := strings.ToLower(op); {
	case lower == "allkeys" || lower == "~*":
		s.allKeys, s.keys = true, nil
	case lower == "resetkeys":
		s.allKeys, s.keys = false, nil
	case lower == "allchannels" || lower == "&*":
		s.allChannels, s.channels = true, nil
	case lower == "resetchannels":
		s.allChannels, s.channels = false, nil
	case lower == "alldbs": // Valkey's rule for what every selector allows here
	case lower == "allcommands" || lower == "+@all":
		s.setAll(c, true)
	case lower == "nocommands" || lower == "-@all":
		s.setAll(c, false)
	case op[0] == '~' || op[0] == '%':
		return s.addKeys(op)
	case op[0] == '&':
		return s.addChannels(op[1:])
	case (op[0] == '+' || op[0] == '-') && legacy:
		return s.addLegacy(c, op)
	case op[0] == '+' || op[0] == '-':
		return s.addCommands(c, op)
	default:
		return errSyntax
	}
	return nil
}

// compile converts s to the form used by permission checks.
func (s *selector) compile(c *Commands) permission.Selector {
	return permission.Selector{Commands: c.compile(&s.granted), AllKeys: s.allKeys, AllChannels: s.allChannels, Keys: s.keys, Channels: s.channels}
}

func (s *selector) setAll(c *Commands, all bool) {
	s.fromAll, s.rules = all, nil
	s.granted = c.grant(all, nil)
}

func (s *selector) addKeys(op string) error {
	if s.allKeys {
		return errAfterAllKeys
	}
	access, text := readWrite, op[1:]
	if op[0] == '%' {
		letters, rest, _ := strings.Cut(text, "~") // a missing ~ means the empty key, as in Redis
		var ok bool
		if access, ok = parseAccess(letters); !ok {
			return errSyntax
		}
		text = rest
	}
	if hasSpace(text) {
		return errSyntax
	}
	for i := range s.keys {
		if s.keys[i].Text == text {
			s.keys[i].May |= access
			return nil
		}
	}
	s.keys = append(s.keys, permission.KeyPattern{Text: text, May: access})
	return nil
}

// parseAccess parses the R and W flags of a key rule such as %RW~pattern.
func parseAccess(letters string) (access permission.Access, ok bool) {
	for _, l := range strings.ToUpper(letters) {
		bit := permission.Access(0)
		switch l {
		case 'R':
			bit = permission.Reading
		case 'W':
			bit = permission.Writing
		}
		if bit == 0 || access&bit != 0 {
			return 0, false
		}
		access |= bit
	}
	return access, access != 0
}

func (s *selector) addChannels(pattern string) error {
	switch {
	case s.allChannels:
		return errAfterAllChannels
	case hasSpace(pattern):
		return errSyntax
	}
	if !slices.Contains(s.channels, pattern) {
		s.channels = append(s.channels, pattern)
	}
	return nil
}

// describe returns rules that recreate s.
func (s *selector) describe() []string {
	rules := s.describeKeys()
	if s.allChannels {
		rules = append(rules, "&*")
	} else {
		rules = append(rules, "resetchannels")
		rules = append(rules, s.describeChannels()...)
	}
	return append(rules, s.describeCommands()...)
}

func (s *selector) describeKeys() []string {
	if s.allKeys {
		return []string{"~*"}
	}
	rules := make([]string, 0, len(s.keys))
	for _, p := range s.keys {
		rules = append(rules, keyRule(p))
	}
	return rules
}

func (s *selector) describeChannels() []string {
	if s.allChannels {
		return []string{"&*"}
	}
	rules := make([]string, 0, len(s.channels))
	for _, p := range s.channels {
		rules = append(rules, "&"+p)
	}
	return rules
}

func (s *selector) describeCommands() []string {
	if s.fromAll {
		return append([]string{"+@all"}, s.rules...)
	}
	return append([]string{"-@all"}, s.rules...)
}

// hasSpace reports whether text contains white space or a NUL.
func hasSpace(text string) bool { return strings.ContainsAny(text, " \t\n\v\f\r\x00") }
