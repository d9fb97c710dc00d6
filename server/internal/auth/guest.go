package auth

import "github.com/raftkv/raftkv/server/users"

// SetGuest makes the session start as guest, an account that is local to this node, instead of the
// cluster's default user. The client can still log in as any of the cluster's users. Call SetGuest
// before other goroutines can see the session.
func (id *Identity) SetGuest(guest *users.Account) {
	id.guest = guest
	id.ResetUser()
}

// IsGuest reports whether the session runs as its guest account. It is safe for concurrent use.
func (id *Identity) IsGuest() bool { return id.Account() == id.guest }

// initialAccount returns the account of a client that has not logged in.
func (id *Identity) initialAccount() *users.Account {
	if id.guest != nil {
		return id.guest
	}
	return id.table.Default()
}

// Passwordless reports whether AUTH without a user name has no password to check.
func (id *Identity) Passwordless(t *users.Table) bool {
	return t.Default().NoPass() && (id.guest == nil || id.guest.NoPass())
}

// CheckPassword returns the account that user and password log in to, according to this node's
// current users, or the LoginError of those users. It has no side effects.
func (id *Identity) CheckPassword(user, password []byte) (*users.Account, error) {
	t := id.authority.Users.Table()
	// A user without a password accepts any password, which would bypass the guest's.
	if a, ok := t.Login(user, password); ok && (id.guest == nil || !a.NoPass() || id.guest.NoPass()) {
		return a, nil
	}
	if id.guest != nil && id.guest.Matches(password) && string(user) == id.guest.Name {
		return id.guest, nil
	}
	return nil, LoginError(t)
}
