package auth

import (
	"strings"
	"sync/atomic"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/acl"
	"github.com/raftkv/raftkv/server/users"
)

// rulesChangedPrefix is the start of Redis's error for a queued command that is denied at EXEC.
const rulesChangedPrefix = "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
	"This command is no longer allowed for the following reason: "

// Session is the session that an Identity belongs to.
type Session interface {
	// Describe returns the session's CLIENT LIST line.
	Describe() string
	// InTransaction reports whether a transaction is being queued or executed.
	InTransaction() bool
	// Quit closes the connection after the pending replies.
	Quit()
}

// An Identity is the user of one session. Only the session's goroutine may use it, unless a
// method says otherwise.
type Identity struct {
	authority     *Authority
	session       Session
	account       atomic.Pointer[users.Account]
	guest         *users.Account // see SetGuest; nil on most ports
	table         *users.Table   // the table that account came from
	authenticated bool           // the client gave a password, or none was required when it connected
	provisional   bool           // admitted without a password before the node had caught up
	trusted       bool           // see Trust
	spared        atomic.Bool    // see Spare
}

// Init binds id to a session and makes it the default user.
func (id *Identity) Init(au *Authority, s Session) {
	id.authority, id.session = au, s
	id.ResetUser()
}

// ResetUser switches to the default user, authenticated if that user needs no password.
func (id *Identity) ResetUser() {
	caughtUp := id.authority.Users.CaughtUp() // read first, so the table is at least as recent
	id.table = id.authority.Users.Table()
	account := id.initialAccount()
	id.account.Store(account)
	id.authenticated = account.Open()
	id.provisional = id.authenticated && !caughtUp && id.guest == nil
}

// SetAccount switches to a user whose password has been verified.
func (id *Identity) SetAccount(account *users.Account) {
	id.account.Store(account)
	id.authenticated, id.provisional = true, false
}

// SetUser switches to a user who was authenticated elsewhere, and reports whether the user exists.
func (id *Identity) SetUser(name string) bool {
	t := id.authority.Users.Table()
	account := t.Get(name)
	if account == nil {
		return false
	}
	id.table = t
	id.SetAccount(account)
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

// UserTable returns the user table that the session last loaded.
func (id *Identity) UserTable() *users.Table { return id.table }

// NeedsPassword reports whether the client must authenticate before it runs other commands.
func (id *Identity) NeedsPassword() bool { return !id.authenticated && !id.initialAccount().Open() }

// RefreshUser reloads the session's user if the user table has changed. It returns false if the
// user was deleted.
func (id *Identity) RefreshUser() bool {
	return id.trusted || !id.provisional && id.authority.Users.IsCurrent(id.table) || id.reload()
}

func (id *Identity) reload() bool {
	caughtUp := id.authority.Users.CaughtUp()
	id.table = id.authority.Users.Table()
	if id.IsGuest() {
		return true
	}
	if id.provisional && caughtUp { // the node now knows whether a password is required
		id.provisional, id.authenticated = false, id.table.Default().Open()
	}
	latest := id.table.Get(id.Account().Name)
	if !id.Account().Same(latest) {
		return false
	}
	id.account.Store(latest)
	return true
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
	if d.Reason != acl.DeniedPattern { // Redis denies these in the handler and does not log them
		id.LogDenial(acl.Entry{Reason: d.Reason, User: a.Name, Object: d.Object(decl, args)})
	}
	return denialError(a, d, decl, args)
}

// Reauthorize is like Authorize but calls Revalidate first.
func (id *Identity) Reauthorize(decl *spec.Command, args [][]byte) error {
	if err := id.Revalidate(); err != nil {
		return err
	}
	return id.Authorize(decl, args)
}

// AuthorizeQueued is like Authorize, for a queued command that EXEC is about to run as account a.
func (id *Identity) AuthorizeQueued(a *users.Account, decl *spec.Command, args [][]byte) error {
	d := a.Check(decl, args)
	switch d.Reason {
	case acl.Allowed:
		return nil
	case acl.DeniedPattern:
		return denialError(a, d, decl, args)
	}
	id.LogDenial(acl.Entry{Reason: d.Reason, Context: "multi", User: a.Name, Object: d.Object(decl, args)})
	switch d.Reason {
	case acl.DeniedKey:
		return resp.Error(rulesChangedPrefix + "no permission to touch the specified keys")
	case acl.DeniedChannel:
		return resp.Error(rulesChangedPrefix + "no permission to access one of the channels used as arguments")
	}
	return resp.Error(rulesChangedPrefix + "no permission to execute the command or subcommand")
}

// WrongPassword logs a failed login and returns its error. An unknown user gets the same error as
// a wrong password, so the reply does not reveal which users exist.
func (id *Identity) WrongPassword(user, command []byte) error {
	id.LogDenial(acl.Entry{Reason: acl.DeniedAuth, User: string(user), Object: string(command)})
	return resp.ErrWrongPass
}

// LogDenial adds e to ACL LOG on behalf of the session.
func (id *Identity) LogDenial(e acl.Entry) {
	if e.Context == "" && id.session.InTransaction() {
		e.Context = "multi"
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
