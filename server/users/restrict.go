package users

import (
	"strings"

	"github.com/raftkv/raftkv/server/internal/acl"
)

// Restrictions are what the other members' configurations require of the default user. They apply until the log
// defines that user, and only where the node's own configuration is more open.
type Restrictions struct {
	// Login and Permissions are the stored rules of a member's default user, or empty. Login supplies the passwords
	// if the node's own default user needs none, and Permissions supplies the rest if that user is unrestricted.
	Login, Permissions string
	// Unknown disables an open and unrestricted default user, because the cluster may have restrictions.
	Unknown bool
}

// Disabled is the Login of a default user whose password this node cannot learn.
const Disabled = "off"

// Restrict puts r into effect.
func (u *Users) Restrict(r Restrictions) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.restrictions = r
	u.publishLocked(u.Table().raw)
}

// Restrictions returns the restrictions in effect.
func (t *Table) Restrictions() Restrictions { return t.restrictions }

// WasRestricted reports whether the node restricted the default user when it last stopped, although the log did not.
func (u *Users) WasRestricted() bool { return u.wasRestricted }

// Inherits reports whether the default user is restricted by the other members' configurations.
func (t *Table) Inherits() bool { return t.Default().inherited }

// restrict returns the default user that applies in place of own.
func (t *Table) restrict(own *Account) *Account {
	r, login, user := t.restrictions, own.User, own.User
	load := func(rules string) *acl.User {
		loaded, _ := t.owner.Commands.Load(Default, strings.Split(rules, "\n")) // unknown rules grant nothing
		return loaded
	}
	if r.Unknown && own.Open() && own.All() {
		r.Login = Disabled
	}
	if r.Login != "" && own.Open() {
		login = load(r.Login)
	}
	if r.Permissions != "" && own.All() {
		user = load(r.Permissions)
	}
	if login == own.User && user == own.User {
		return own
	}
	a := t.owner.configuredAccount(WithLogin(user, login))
	a.defined, a.inherited, a.locked = own.defined, true, own.Open() && r.Login == Disabled
	return a
}

// WithLogin returns u with the passwords and the on or off state of login.
func WithLogin(u, login *acl.User) *acl.User {
	u, _ = u.Modify(LoginRules(login)) // these rules are always valid
	return u
}

// WithPasswords returns u with the passwords of from. It stays on or off.
func WithPasswords(u, from *acl.User) *acl.User { return WithEnabled(WithLogin(u, from), u.On()) }

// WithEnabled returns u, switched on or off.
func WithEnabled(u *acl.User, on bool) *acl.User {
	rule := "off"
	if on {
		rule = "on"
	}
	u, _ = u.Modify([]string{rule}) // these rules are always valid
	return u
}

// LoginRules returns the rules that give another user the same login as u.
func LoginRules(u *acl.User) []string {
	rules := []string{"resetpass", "off"}
	if u.On() {
		rules[1] = "on"
	}
	if u.NoPass() {
		rules = append(rules, "nopass")
	}
	for _, hash := range u.Passwords() {
		rules = append(rules, "#"+hash.String())
	}
	return rules
}
