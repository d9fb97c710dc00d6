package auth

import (
	"encoding/hex"

	"github.com/raftkv/raftkv/server/internal/acl"
)

// Credentials describe a login to a node of another group, which checks them against its own users. They are encoded
// as JSON, except for the name, which may be binary.
type Credentials struct {
	User string `json:"-"`
	Born uint64 `json:",omitempty"` // tells a recreated user from the original
	// Confirmed means that the login held while the client's node was up to date. Otherwise the other fields say
	// what admitted it.
	Confirmed   bool   `json:",omitempty"`
	Password    string `json:",omitempty"` // the hash in hexadecimal, or ""
	Certificate bool   `json:",omitempty"`
}

// Credentials returns the session's login. Without a connection it counts as confirmed, so the caller must have
// called Revalidate after a read barrier.
func (id *Identity) Credentials() Credentials {
	a, l := id.Account(), id.login.Load()
	c := Credentials{User: a.Name, Born: a.Born()}
	switch {
	case l == nil:
		c.Confirmed = id.recheck != nil && !id.expired
	case l.state.Load() == confirmed:
		c.Confirmed = true
	case l.password != nil:
		c.Password = hex.EncodeToString(l.password[:])
	default:
		c.Certificate = l.certificate
	}
	return c
}

// Assume switches to the login of another node's client, and reports whether this node's users admit it. If they do
// not, every command is refused as unauthenticated.
func (id *Identity) Assume(c Credentials) bool {
	id.table = id.authority.Users.Table()
	l := &login{user: c.User, certificate: c.Certificate}
	if hash, err := hex.DecodeString(c.Password); err == nil && len(hash) == len(acl.Hash{}) {
		l.password = (*acl.Hash)(hash)
	}
	a := id.table.Get(c.User)
	id.authenticated = a != nil && a.Continues(c.Born) && (c.Confirmed || l.admits(a))
	if id.expired = !id.authenticated; id.expired {
		return false
	}
	if c.Confirmed {
		l.state.Store(confirmed)
	}
	if id.authority.logins.set(id, a, l); !c.Confirmed {
		id.authority.wake()
	}
	return true
}
