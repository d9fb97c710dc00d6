package acl

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/resp/spec"
)

// User is a user and what it may do. It never changes: Modify returns a new one.
type User struct {
	Name string

	commands  *Commands
	on        bool
	noPass    bool
	unchecked bool // skip-sanitize-payload; it is stored and shown, but RESTORE always checks
	passwords []Hash
	selectors []*selector // the first one is the user's own; never empty
	all       bool        // a selector allows everything
	rights    permission.Rights
	encoded   []byte // the rights in the form for log entries
}

// Hash is the SHA-256 of a password.
type Hash [sha256.Size]byte

// HashOf returns the hash of a password.
func HashOf(password []byte) Hash { return sha256.Sum256(password) }

func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// NewUser returns the user that ACL SETUSER makes without rules. It may do nothing.
func (c *Commands) NewUser(name string) *User {
	s := &selector{granted: c.grant(false, nil)}
	u := &User{Name: name, commands: c, selectors: []*selector{s}}
	u.settle()
	return u
}

// settle makes the ready form of the user's rules. Call it after they have changed.
func (u *User) settle() {
	u.all = slices.ContainsFunc(u.selectors, (*selector).unrestricted)
	u.rights = permission.Rights{User: u.Name}
	for _, s := range u.selectors {
		u.rights.Selectors = append(u.rights.Selectors, s.ready(u.commands))
	}
	u.encoded = u.Rights().Encode()
}

// DefaultUser returns the default user before any change. It may do everything, without a
// password.
func (c *Commands) DefaultUser() *User { return c.everything("default") }

// Everything returns a user without a name that may do everything.
func (c *Commands) Everything() *User { return c.everything("") }

func (c *Commands) everything(name string) *User {
	u, err := c.NewUser(name).Modify([]string{"+@all", "~*", "&*", "on", "nopass"})
	if err != nil {
		panic("acl: " + err.Error()) // cannot happen: these rules are valid
	}
	return u
}

// asGiven is the first rule of users that were stored at cluster version 4 or later. It
// means that no rule was left out.
const asGiven = "as-given"

// Stored returns the rules in the form for Load.
func (u *User) Stored() []string { return append([]string{asGiven}, u.Rules()...) }

// Load makes a user from the result of Stored, or of Rules in a cluster below version 4.
// If this program does not know a rule, Load returns an error that names it, and a user
// with the other rules. That user may never do more than was intended.
func (c *Commands) Load(name string, rules []string) (*User, error) {
	if len(rules) > 0 && rules[0] == asGiven {
		return c.load(name, rules[1:])
	}
	u, err := c.load(name, rules)
	u = u.clone()
	for _, s := range u.selectors {
		s.mend(c)
	}
	u.settle()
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
			if first == nil {
				first = err
			}
			next = u.without(rule)
		}
		u = next
	}
	return u, first
}

// without returns the user after an unknown rule. If the rule denies something, nobody
// knows what, so the user may do nothing.
func (u *User) without(rule string) *User {
	if strings.HasPrefix(rule, "-") {
		next := u.clone()
		next.selectors[0].setAll(u.commands, false)
		next.settle()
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

// On reports whether clients can log in as this user.
func (u *User) On() bool { return u.on }

// NoPass reports whether the user needs no password.
func (u *User) NoPass() bool { return u.noPass }

// Open reports whether clients can be this user without a password.
func (u *User) Open() bool { return u.on && u.noPass }

// All reports whether the user may do everything, so that nothing needs to be checked.
func (u *User) All() bool { return u.all }

// Hears reports whether the user may listen to a channel, or to a pattern of channels, with
// any of its selectors.
func (u *User) Hears(name string, pattern bool) bool {
	return slices.ContainsFunc(u.rights.Selectors, func(s permission.Selector) bool { return s.AllowsChannel([]byte(name), pattern) })
}

// Flags returns the flags that ACL GETUSER shows.
func (u *User) Flags() []string {
	flags := []string{"off"}
	if u.on {
		flags[0] = "on"
	}
	if u.noPass {
		flags = append(flags, "nopass")
	}
	if u.unchecked {
		return append(flags, "skip-sanitize-payload")
	}
	return append(flags, "sanitize-payload")
}

// Passwords returns the hashes of the user's passwords, in the order in which they were
// added.
func (u *User) Passwords() []Hash { return u.passwords }

// Described is a selector as text.
type Described struct{ Commands, Keys, Channels string }

// Selectors returns the user's selectors as text. The first one is the user's own.
func (u *User) Selectors() []Described {
	list := make([]Described, 0, len(u.selectors))
	for _, s := range u.selectors {
		list = append(list, Described{
			Commands: strings.Join(s.describeCommands(), " "),
			Keys:     strings.Join(s.describeKeys(), " "),
			Channels: strings.Join(s.describeChannels(), " "),
		})
	}
	return list
}

// Rules returns the rules that turn a new user into this one. They are in canonical form,
// so equal users have equal rules. No rule contains a line break.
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

// String returns the user as ACL LIST shows it.
func (u *User) String() string {
	return "user " + u.Name + " " + strings.Join(u.Rules(), " ")
}

// nobody is compared with a password if there is no user with that name.
var nobody = Hash{}

// Matches reports whether a password is valid for the user. u may be nil if there is no
// user with that name. A wrong password, a wrong name and a disabled user take the same
// time: one hash, and for each password of the user a comparison of all bytes.
func (u *User) Matches(password []byte) bool {
	given := HashOf(password)
	if u == nil || len(u.passwords) == 0 {
		subtle.ConstantTimeCompare(given[:], nobody[:])
		return u != nil && u.Open()
	}
	right := 0
	for i := range u.passwords {
		right |= subtle.ConstantTimeCompare(given[:], u.passwords[i][:])
	}
	return (right == 1 || u.noPass) && u.on
}

// Reason says why something was refused.
type Reason = permission.Reason

// Denial says why a command line is refused.
type Denial = permission.Denial

// The reasons.
const (
	Allowed       = permission.Allowed
	DeniedCommand = permission.DeniedCommand
	DeniedKey     = permission.DeniedKey
	DeniedChannel = permission.DeniedChannel
	DeniedAuth    = permission.DeniedAuth
	DeniedPattern = permission.DeniedPattern
)

// Check decides whether the user may run a command line. Nobody who is restricted may run a
// command that is not in the table.
func (u *User) Check(decl *spec.Command, args [][]byte) Denial {
	if u.all {
		return Denial{}
	}
	if decl.Flags&spec.NoAuth == 0 && !u.commands.has(decl) {
		return Denial{Reason: DeniedCommand}
	}
	return u.rights.Check(decl, args)
}

// Encoded returns what the user may do in the form for log entries. The caller must not change
// it.
func (u *User) Encoded() []byte { return u.encoded }

// Rights returns what the user may do, or nil if that is everything.
func (u *User) Rights() *permission.Rights {
	if u.all {
		return nil
	}
	return &u.rights
}
