package acl

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/resp/spec"
)

// User is an ACL user and its permissions. It is immutable; Modify returns a copy.
type User struct {
	Name string

	commands     *Commands
	on           bool
	noPass       bool
	skipSanitize bool // skip-sanitize-payload; stored and reported, but RESTORE always validates
	passwords    []Hash
	selectors    []*selector // never empty; the first is the root selector
	unrestricted bool        // at least one selector is unrestricted
	compiled     permission.Permissions
	encoded      []byte // the compiled permissions, encoded for Raft log entries
}

// Hash is the SHA-256 of a password.
type Hash [sha256.Size]byte

// HashOf returns the hash of a password.
func HashOf(password []byte) Hash { return sha256.Sum256(password) }

func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// NewUser returns a disabled user without permissions, like ACL SETUSER without rules.
func (c *Commands) NewUser(name string) *User {
	s := &selector{granted: c.grant(false, nil)}
	u := &User{Name: name, commands: c, selectors: []*selector{s}}
	u.compile()
	return u
}

// NewUserWith is like NewUser, but follows o.AllChannels.
func (c *Commands) NewUserWith(name string, o Options) *User {
	u := c.NewUser(name)
	u.selectors[0].allChannels = o.AllChannels
	u.compile()
	return u
}

// compile rebuilds the derived fields. It must be called after the rules change.
func (u *User) compile() {
	u.unrestricted = slices.ContainsFunc(u.selectors, (*selector).unrestricted)
	u.compiled = permission.Permissions{User: u.Name}
	for _, s := range u.selectors {
		u.compiled.Selectors = append(u.compiled.Selectors, s.compile(u.commands))
	}
	u.encoded = u.encode()
}

// DefaultUser returns the initial default user: unrestricted and without a password.
func (c *Commands) DefaultUser() *User { return c.everything("default") }

// Everything returns an unnamed, unrestricted user.
func (c *Commands) Everything() *User { return c.everything("") }

func (c *Commands) everything(name string) *User {
	u, err := c.NewUser(name).Modify([]string{"+@all", "~*", "&*", "on", "nopass"})
	if err != nil {
		panic("acl: " + err.Error()) // unreachable: the rules are valid
	}
	return u
}

// verbatimMarker precedes the stored rules of a user written at cluster version 4 or later. It
// indicates that rules without effect were kept rather than dropped.
const verbatimMarker = "as-given"

// Stored returns the rules in the form that Load accepts.
func (u *User) Stored() []string { return append([]string{verbatimMarker}, u.Rules()...) }

// Load builds a user from stored rules: the result of Stored or, below cluster version 4, of Rules.
// If this binary does not know a rule, Load returns an error that names the rule, along with a user
// that has no more than the intended permissions.
func (c *Commands) Load(name string, rules []string) (*User, error) {
	if len(rules) > 0 && rules[0] == verbatimMarker {
		return c.load(name, rules[1:])
	}
	u, err := c.load(name, rules)
	u = u.clone()
	for _, s := range u.selectors {
		s.restoreWriteDenial(c)
	}
	u.compile()
	return u, err
}

func (c *Commands) load(name string, rules []string) (*User, error) {
	u := c.NewUser(name)
	if all, err := u.Modify(rules); err == nil {
		return all, nil
	}
	var first error
	for _, rule := range rules {
		next, err := u.Modify([]string{rule})
		if err != nil {
			first = cmp.Or(first, err)
			next = u.skipUnknown(rule)
		}
		u = next
	}
	return u, first
}

// skipUnknown returns the user that results from skipping an unknown rule. An unknown deny rule
// could cover any command, so in that case all commands are denied.
func (u *User) skipUnknown(rule string) *User {
	if strings.HasPrefix(rule, "-") {
		next := u.clone()
		next.selectors[0].setAll(u.commands, false)
		next.compile()
		return next
	}
	return u
}

func (u *User) clone() *User {
	c := *u
	c.passwords = slices.Clone(u.passwords)
	c.selectors = make([]*selector, len(u.selectors))
	for i, s := range u.selectors {
		c.selectors[i] = s.clone()
	}
	return &c
}

// On reports whether the user is enabled.
func (u *User) On() bool { return u.on }

// NoPass reports whether the user needs no password.
func (u *User) NoPass() bool { return u.noPass }

// Open reports whether the user is enabled and needs no password.
func (u *User) Open() bool { return u.on && u.noPass }

// All reports whether the user is unrestricted, so that checks can be skipped.
func (u *User) All() bool { return u.unrestricted }

// CanSubscribe reports whether any selector allows subscribing to the channel or pattern.
func (u *User) CanSubscribe(name string, pattern bool) bool {
	return slices.ContainsFunc(u.compiled.Selectors, func(s permission.Selector) bool { return s.AllowsChannel([]byte(name), pattern) })
}

// Flags returns the flags reported by ACL GETUSER.
func (u *User) Flags() []string {
	flags := []string{"off"}
	if u.on {
		flags[0] = "on"
	}
	if u.noPass {
		flags = append(flags, "nopass")
	}
	if u.skipSanitize {
		return append(flags, "skip-sanitize-payload")
	}
	return append(flags, "sanitize-payload")
}

// Passwords returns the password hashes in the order they were added.
func (u *User) Passwords() []Hash { return u.passwords }

// SelectorText is a selector formatted for ACL GETUSER.
type SelectorText struct{ Commands, Keys, Channels string }

// Selectors returns the user's selectors, starting with the root selector.
func (u *User) Selectors() []SelectorText {
	list := make([]SelectorText, 0, len(u.selectors))
	for _, s := range u.selectors {
		list = append(list, SelectorText{
			Commands: strings.Join(s.describeCommands(), " "),
			Keys:     strings.Join(s.describeKeys(), " "),
			Channels: strings.Join(s.describeChannels(), " "),
		})
	}
	return list
}

// Rules returns the rules that recreate u from a new user. They are canonical, so equal users have
// equal rules, and contain no line breaks.
func (u *User) Rules() []string {
	rules := u.Flags()
	for _, p := range u.passwords {
		rules = append(rules, "#"+p.String())
	}
	for i, s := range u.selectors {
		if i == 0 {
			rules = append(rules, s.describe()...)
			continue
		}
		words := s.describe()
		for j, w := range words {
			words[j] = quote(w)
		}
		rules = append(rules, "("+strings.Join(words, " ")+")")
	}
	return rules
}

// String returns the user's line in ACL LIST.
func (u *User) String() string {
	return "user " + u.Name + " " + strings.Join(u.Rules(), " ")
}

// dummyHash is compared against when there is no real hash, to keep timing uniform.
var dummyHash = Hash{}

// Matches reports whether password is valid for u, which may be nil for an unknown user. A wrong
// password, an unknown user and a disabled user all cost one hash plus constant-time comparisons.
func (u *User) Matches(password []byte) bool { return u.MatchesHash(HashOf(password)) }

// MatchesHash is Matches for the hash of a password.
func (u *User) MatchesHash(given Hash) bool {
	if u == nil || len(u.passwords) == 0 {
		subtle.ConstantTimeCompare(given[:], dummyHash[:])
		return u != nil && u.Open()
	}
	matched := 0
	for i := range u.passwords {
		matched |= subtle.ConstantTimeCompare(given[:], u.passwords[i][:])
	}
	return (matched == 1 || u.noPass) && u.on
}

// Reason is the cause of a denial.
type Reason = permission.Reason

// Denial describes why a command was denied.
type Denial = permission.Denial

// The Reason values.
const (
	Allowed       = permission.Allowed
	DeniedCommand = permission.DeniedCommand
	DeniedKey     = permission.DeniedKey
	DeniedChannel = permission.DeniedChannel
	DeniedAuth    = permission.DeniedAuth
	DeniedPattern = permission.DeniedPattern
)

// Check checks whether the user may run a command. Restricted users may not run commands that are
// missing from the table.
func (u *User) Check(decl *spec.Command, args [][]byte) Denial {
	if u.unrestricted {
		return Denial{}
	}
	if decl.Flags&spec.NoAuth == 0 && !u.commands.has(decl) {
		return Denial{Reason: DeniedCommand}
	}
	if d := u.compiled.Check(decl, args); d.Reason != Allowed {
		return d
	}
	return u.checkImplied(decl, args)
}

// Encoded returns the user's permissions encoded for a log entry. The caller must not modify the
// result.
func (u *User) Encoded() []byte { return u.encoded }

// Permissions returns the user's compiled permissions, or nil if the user is unrestricted.
func (u *User) Permissions() *permission.Permissions {
	if u.unrestricted {
		return nil
	}
	return &u.compiled
}
