package auth

import "github.com/raftkv/raftkv/server/users"

// A Grant is the login under which a connection began something that outlasts its command, such as a subscription.
// It keeps following that user after the connection has logged in as another. It is immutable.
type Grant struct {
	id      *Identity
	account *users.Account
	login   *login // nil if the client had not authenticated
}

// Grant returns the Grant of the current login.
func (id *Identity) Grant() *Grant {
	if g := id.grant; g == nil || g.account != id.Account() || g.login != id.login.Load() {
		id.grant = &Grant{id, id.Account(), id.login.Load()}
	}
	return id.grant
}

// IsGuest reports whether the Grant is that of the port's guest account, which never changes.
func (g *Grant) IsGuest() bool { return g.account == g.id.guest }

// Account returns the Grant's user according to the current users, or nil if the user was deleted or the login has
// ended.
func (g *Grant) Account() *users.Account {
	if a, loggedIn := latest(g.id.authority.Users, g.account, g.login); loggedIn {
		return a
	}
	return nil
}

// AllowsSubscription implements pubsub.Owner. If it returns false, the connection is closed, so that the client does
// not miss a message without learning of it.
func (g *Grant) AllowsSubscription(name string, pattern bool) bool {
	if g.id.Revoked() {
		return false
	}
	if g.IsGuest() {
		return true
	}
	if a := g.Account(); a != nil && a.CanSubscribe(name, pattern) {
		return true
	}
	if g.id.MarkRevoked(); !g.id.Spared() {
		go g.id.session.Kill() // the caller holds a lock that Kill needs
	}
	return false
}

// MarkRevoked records that a change to the users ends the connection. It is safe for concurrent use.
func (id *Identity) MarkRevoked() { id.revoked.Store(true) }

// Revoked reports whether MarkRevoked was called. It is safe for concurrent use.
func (id *Identity) Revoked() bool { return id.revoked.Load() }

// hasGrants reports whether the session holds anything under a Grant.
func (id *Identity) hasGrants() (has bool) {
	if id.grant != nil {
		id.session.EachGrant(func(*Grant) { has = true })
	}
	return has
}
