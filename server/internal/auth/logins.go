package auth

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/users"
)

// The states of a login. As in Redis, a login outlives its password. But the node's users may have been stale when
// it accepted the login, so the password must stay valid until the node has next caught up.
const (
	provisional int32 = iota
	confirmed
	ended
)

// A login is the credentials that a connection was admitted with.
type login struct {
	user        string
	password    *acl.Hash // nil if none was required
	certificate bool      // a client certificate named the user
	state       atomic.Int32
}

// holds reports whether the login is still valid. Once it has returned false, it always does.
func (l *login) holds(u *users.Users) bool {
	// A joining node passes through every earlier password.
	if t := u.Table(); l.state.Load() == provisional && t.Standing() != users.Unknown {
		a := t.Get(l.user)
		if a == nil || !l.admits(a) {
			l.state.CompareAndSwap(provisional, ended)
		}
	}
	return l.state.Load() != ended
}

func (l *login) admits(a *users.Account) bool {
	return a.Open() || l.certificate && a.On() || l.password != nil && a.MatchesHash(*l.password)
}

// registry indexes the connections by user, and tracks their provisional logins.
type registry struct {
	mu      sync.Mutex
	byUser  map[string]map[*Identity]struct{}
	pending map[*Identity]uint64 // the value of round at the login
	// switched has the connections that held something when they last logged in, and so depend on earlier logins.
	switched map[*Identity]struct{}
	round    uint64 // counts the attempts to catch up
	joined   uint64 // the last round that began before the node joined a cluster
}

// set gives id another account and login, which may be nil.
func (r *registry) set(id *Identity, a *users.Account, l *login) {
	hasGrants := id.hasGrants()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.removeLocked(id)
	id.account.Store(a)
	id.login.Store(l)
	if r.byUser == nil {
		r.byUser, r.pending = make(map[string]map[*Identity]struct{}), make(map[*Identity]uint64)
		r.switched = make(map[*Identity]struct{})
	}
	if hasGrants {
		r.switched[id] = struct{}{}
	}
	if r.byUser[a.Name] == nil {
		r.byUser[a.Name] = make(map[*Identity]struct{})
	}
	r.byUser[a.Name][id] = struct{}{}
	if hasGrants || l != nil && l.state.Load() == provisional {
		r.pending[id] = r.round
	}
}

func (r *registry) removeLocked(id *Identity) {
	name := id.Account().Name
	if delete(r.byUser[name], id); len(r.byUser[name]) == 0 {
		delete(r.byUser, name)
	}
	delete(r.pending, id)
	delete(r.switched, id)
}

// eachLoginLocked calls visit for the login of id, if any, and for the earlier logins that id still depends on.
func (r *registry) eachLoginLocked(id *Identity, visit func(*login)) {
	if l := id.login.Load(); l != nil {
		visit(l)
	}
	if _, ok := r.switched[id]; ok {
		id.session.EachGrant(func(g *Grant) {
			if g.login != nil {
				visit(g.login)
			}
		})
	}
}

// begin starts a round, which can confirm the logins so far.
func (r *registry) begin() (round uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.round++
	return r.round
}

// confirm settles the logins that preceded a round, in which u has caught up.
func (r *registry) confirm(round uint64, u *users.Users) {
	r.mu.Lock()
	defer r.mu.Unlock()
	later := make(map[*Identity]uint64) // a new map, because the old one keeps the size of the largest burst
	for id, at := range r.pending {
		if at >= round {
			later[id] = at
			continue
		}
		r.eachLoginLocked(id, func(l *login) {
			if l.holds(u) {
				l.state.CompareAndSwap(provisional, confirmed)
			}
		})
	}
	r.pending = later
}

// resetLocked makes all logins provisional again, and voids the rounds in flight.
func (r *registry) resetLocked() {
	r.joined = r.round
	for _, ids := range r.byUser {
		for id := range ids {
			r.eachLoginLocked(id, func(l *login) {
				l.state.CompareAndSwap(confirmed, provisional)
				r.pending[id] = r.round
			})
		}
	}
}

// HasProvisional reports whether any login awaits Confirm.
func (au *Authority) HasProvisional() bool {
	au.logins.mu.Lock()
	defer au.logins.mu.Unlock()
	return len(au.logins.pending) > 0
}

// Affected returns the connections that may depend on the users that have changed since the last call. A connection
// may be listed twice.
func (au *Authority) Affected() (list []Session) {
	names, all := au.Users.TakeChanged()
	r := &au.logins
	r.mu.Lock()
	defer r.mu.Unlock()
	if all {
		names = slices.Collect(maps.Keys(r.byUser))
		au.wake()
	}
	if len(names) > 0 {
		for id := range r.switched {
			list = append(list, id.session)
		}
	}
	for _, name := range names {
		for id := range r.byUser[name] {
			list = append(list, id.session)
		}
	}
	return list
}
