package auth

import (
	"cmp"
	"strings"
	"sync/atomic"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/users"
)

// rulesChangedPrefix is the start of Redis's error for a queued command that is denied at EXEC.
const rulesChangedPrefix = "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
	"This command is no longer allowed for the following reason: "

// Session is the session that an Identity belongs to.
type Session interface {
	// Describe returns the session's CLIENT LIST line.
	Describe() string
	// ClientAddress returns the client's address.
	ClientAddress() string
	// InTransaction reports whether a transaction is being queued or executed.
	InTransaction() bool
	// Quit closes the connection after the pending replies.
	Quit()
	// Kill closes the connection immediately. It is safe for concurrent use.
	Kill()
	// EachGrant calls visit with the Grant of each thing that the connection holds. It is safe for concurrent use.
	EachGrant(visit func(*Grant))
}

// An Identity is the user of one session. Only the session's goroutine may use it, unless a
// method says otherwise.
type Identity struct {
	authority     *Authority
	session       Session
	account       atomic.Pointer[users.Account]
	guest         *users.Account        // see SetGuest; nil on most ports
	table         *users.Table          // the table that account came from
	authenticated bool                  // the client gave a password, or none was required when it connected
	login         atomic.Pointer[login] // nil for a guest, over HTTP, and before the client has authenticated
	recheck       func() bool           // see SetUser
	expired       bool                  // recheck has failed
	registered    bool                  // see Register
	trusted       bool                  // see Trust
	spared        atomic.Bool           // see Spare
	revoked       atomic.Bool           // see MarkRevoked
	grant         *Grant                // the last result of Grant, or nil
	offered       *Certificate          // see OfferCertificate
}

// Init binds id to a session and makes it the default user.
func (id *Identity) Init(au *Authority, s Session) {
	id.authority, id.session = au, s
	id.ResetUser()
}

// Register makes the session of a connection known to Authority.Affected, until Unregister.
func (id *Identity) Register() {
	id.registered = true
	id.ResetUser()
}

// Unregister undoes Register.
func (id *Identity) Unregister() {
	r := &id.authority.logins
	r.mu.Lock()
	defer r.mu.Unlock()
	id.registered = false
	r.removeLocked(id)
}

// ResetUser switches to the default user, authenticated if that user needs no password.
func (id *Identity) ResetUser() {
	id.table = id.authority.Users.Table()
	account := id.initialAccount()
	id.authenticated = account.Open()
	id.setLogin(account, nil, false)
}

// LogIn switches to a user for whom password has been verified. method names the command for the audit log.
func (id *Identity) LogIn(account *users.Account, password []byte, method string) {
	hash := acl.HashOf(password)
	id.authenticated = true
	id.setLogin(account, &hash, false)
	if id.authority.AuditLog != nil {
		id.authority.AuditLogin(method, account.Name, id.Address(), true)
	}
}

func (id *Identity) setLogin(account *users.Account, password *acl.Hash, certificate bool) {
	au := id.authority
	id.offered = nil
	var l *login
	if id.authenticated && account != id.guest {
		if l = (&login{user: account.Name, password: password, certificate: certificate}); au.Isolated && au.Users.CaughtUp() {
			l.state.Store(confirmed)
		}
	}
	if !id.registered {
		id.account.Store(account)
		id.login.Store(l)
	} else if au.logins.set(id, account, l); l != nil {
		au.wake()
	}
}

// SetUser switches a session without a connection to a user who was authenticated elsewhere. valid repeats that
// check, now and whenever the users change. SetUser reports whether the user exists and the check holds.
func (id *Identity) SetUser(name string, valid func() bool) bool {
	t := id.authority.Users.Table()
	account := t.Get(name)
	if account == nil || !valid() {
		return false
	}
	id.table, id.authenticated, id.recheck, id.expired = t, true, valid, false
	id.account.Store(account)
	id.login.Store(nil)
	return true
}

// Trust disables permission checks, for commands that another node has already authorized.
func (id *Identity) Trust() {
	id.trusted, id.authenticated = true, true
	id.account.Store(id.authority.Users.Trusted)
}

// Trusted reports whether Trust was called.
func (id *Identity) Trusted() bool { return id.trusted }

// Account returns the current user. It is safe for concurrent use.
func (id *Identity) Account() *users.Account { return id.account.Load() }

// Address returns the client's address.
func (id *Identity) Address() string { return id.session.ClientAddress() }

// UserTable returns the user table that the session last loaded.
func (id *Identity) UserTable() *users.Table { return id.table }

// NeedsPassword reports whether the client must authenticate before it runs other commands.
func (id *Identity) NeedsPassword() bool {
	return !id.authenticated && (id.expired || !id.initialAccount().Open())
}

// RefreshUser reloads the session's user if the user table has changed. It returns false if the
// connection must be closed; see Latest.
func (id *Identity) RefreshUser() bool {
	return id.trusted || id.authority.Users.IsCurrent(id.table) || id.reload()
}

func (id *Identity) reload() bool {
	t := id.authority.Users.Table()
	if id.recheck != nil && (id.expired || !id.recheck()) {
		id.authenticated, id.expired = false, true
	} else if !id.IsGuest() {
		latest, loggedIn := id.Latest()
		if latest == nil {
			return false
		}
		id.account.Store(latest)
		id.authenticated = id.authenticated && (loggedIn || id.recheck != nil && id.login.Load() == nil)
	}
	id.table = t
	return true
}

// Latest returns the session's user according to the current users, and whether the client counts as logged in. The
// account is nil if the user was deleted, or the client gave a password that turned out to be revoked. It is safe
// for concurrent use.
func (id *Identity) Latest() (a *users.Account, loggedIn bool) {
	return latest(id.authority.Users, id.Account(), id.login.Load())
}

// latest implements Identity.Latest for a login l, which may be nil, to account a.
func latest(u *users.Users, a *users.Account, l *login) (current *users.Account, loggedIn bool) {
	loggedIn = l != nil && l.holds(u)
	if current = u.Table().Get(a.Name); !a.Same(current) || l != nil && (l.password != nil || l.certificate) && !loggedIn {
		return nil, false
	}
	return current, loggedIn || current.Open()
}

// IsOperator reports whether the client has logged in with the password in the node's own configuration.
func (id *Identity) IsOperator() bool {
	l, own := id.login.Load(), id.authority.Users.OwnDefault()
	return l != nil && l.user == users.Default && l.password != nil && !own.NoPass() && own.MatchesHash(*l.password)
}

// Revalidate refreshes the user and returns NOAUTH if the session is no longer authenticated. If
// the user was deleted, it also ends the session.
func (id *Identity) Revalidate() error {
	if !id.RefreshUser() {
		id.session.Quit()
		return resp.ErrNoAuth
	}
	if id.NeedsPassword() {
		return resp.ErrNoAuth
	}
	return nil
}

// Authorize returns Redis's error, and logs the denial, if the user may not run a command.
func (id *Identity) Authorize(decl *spec.Command, args [][]byte) error {
	a := id.Account()
	if a.All() {
		return nil
	}
	d := a.Check(decl, args)
	if d.Reason == acl.Allowed {
		return nil
	}
	id.LogDenial(acl.Entry{Reason: d.Reason, User: a.Name, Object: d.Object(decl, args)})
	return denialError(a, d, decl, args)
}

// Reauthorize is like Authorize but calls Revalidate first, and also applies CheckStanding.
func (id *Identity) Reauthorize(decl *spec.Command, args [][]byte) error {
	if err := id.Revalidate(); err != nil {
		return err
	}
	if err := id.Authorize(decl, args); err != nil {
		return err
	}
	return CheckStanding(id.table, decl, args)
}

// AuthorizeQueued is like Authorize, for a queued command that EXEC is about to run as account a.
func (id *Identity) AuthorizeQueued(a *users.Account, decl *spec.Command, args [][]byte) error {
	d := a.Check(decl, args)
	if d.Reason == acl.Allowed {
		return nil
	}
	id.LogDenial(acl.Entry{Reason: d.Reason, Context: "multi", User: a.Name, Object: d.Object(decl, args)})
	switch d.Reason {
	case acl.DeniedPattern:
		return denialError(a, d, decl, args)
	case acl.DeniedKey:
		return resp.Error(rulesChangedPrefix + "no permission to touch the specified keys")
	case acl.DeniedChannel:
		return resp.Error(rulesChangedPrefix + "no permission to access one of the channels used as arguments")
	}
	return resp.Error(rulesChangedPrefix + "no permission to execute the command or subcommand")
}

// LogFailedLogin adds a failed login to ACL LOG and to the audit log.
func (id *Identity) LogFailedLogin(user, command []byte) {
	id.LogDenial(acl.Entry{Reason: acl.DeniedAuth, User: string(user), Object: string(command)})
	id.authority.AuditLogin(strings.ToLower(string(command)), string(user), id.Address(), false)
}

// LogDenial adds e to ACL LOG on behalf of the session, and to the audit log unless it is a failed login.
func (id *Identity) LogDenial(e acl.Entry) {
	if e.Context == "" && id.session.InTransaction() {
		e.Context = "multi"
	}
	if e.Reason != acl.DeniedAuth {
		id.authority.AuditLog.Denied(auditlog.Denial{User: e.User, Address: id.Address(), Reason: e.Reason.String(), Object: e.Object, Context: cmp.Or(e.Context, "toplevel")})
	}
	if e.Reason == acl.DeniedPattern { // Redis denies these in the handler and does not log them
		return
	}
	e.Client = strings.TrimSuffix(id.session.Describe(), "\n")
	id.authority.LogDenial(e)
}

// Spare runs f, which may delete the session's own user. In that case the connection stays open
// until the reply is written.
func (id *Identity) Spare(f func() error) error {
	id.spared.Store(true)
	defer func() {
		if id.RefreshUser() {
			id.spared.Store(false)
		} else {
			id.session.Quit()
		}
	}()
	return f()
}

// Spared reports whether the session is inside Spare, and so must not be killed when its user is
// deleted. It is safe for concurrent use.
func (id *Identity) Spared() bool { return id.spared.Load() }
