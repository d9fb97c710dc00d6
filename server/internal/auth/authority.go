// Package auth authenticates sessions and authorizes their commands against the replicated users.
// The ACL rules themselves are in server/internal/acl.
package auth

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/peerusers"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/users"
)

// maxLoggedName is the number of bytes of a key or user name that ACL LOG keeps.
const maxLoggedName = 1024

// ErrUserDeleted is returned for an HTTP request whose user has just been deleted or has lost its password.
const ErrUserDeleted resp.Error = "NOAUTH the user was deleted, or its password was changed"

// Cluster is used to find out whether this node's users are current, and to catch up if not.
type Cluster interface {
	route.LeaderSource
	// Settled reports whether the leader has applied everything acknowledged in earlier terms.
	Settled() bool
	// Members returns all members sorted by ID. It is cheap and local, and leaves Reachable,
	// MatchIndex, Lag and LastContactMS unset.
	Members() []api.MemberStatus
	FollowerBarrier(ctx context.Context) (now int64, err error)
}

// An Authority is the authorization state shared by all sessions. It is safe for concurrent use.
type Authority struct {
	NodeID   string
	Users    *users.Users
	Catalog  *catalog.Commands
	Cluster  Cluster
	Now      func() time.Time
	Stopping context.Context // canceled when shutdown begins
	// SyncHome waits until this node's group has the home group's users.
	SyncHome func(context.Context) error
	// Isolated is set if the server belongs to no node, so its users cannot be stale once it has caught up.
	Isolated bool
	AuditLog *auditlog.Log    // may be nil
	Peers    *peerusers.Peers // nil if Isolated is set

	logins  registry
	contact homeContact
	woken   chan struct{} // wakes Run; capacity 1
}

// Init prepares the internal state. It must be called once, before any other method.
func (au *Authority) Init() { au.woken, au.contact.epoch = make(chan struct{}, 1), time.Now() }

// UsersCurrent reports whether this node is known to have applied every acknowledged ACL change. A
// follower or a new leader may be behind.
func (au *Authority) UsersCurrent() bool {
	if au.Users.Table().Standing() == users.Unknown { // a joining node lists only itself
		return false
	}
	if _, self, _ := au.Cluster.Leader(); self && au.Cluster.Settled() {
		return true
	}
	members := au.Cluster.Members()
	return len(members) == 1 && members[0].ID == au.NodeID
}

// SyncUsers waits until this node has applied the user changes acknowledged so far, and reports
// whether it had to wait. Call it before denying a request, because another node may have just
// granted the permission.
func (au *Authority) SyncUsers(ctx context.Context) (waited bool) {
	if au.UsersCurrent() {
		return false
	}
	_, _ = au.catchUp(ctx) // without a leader, fall back on the local users
	return true
}

// Check returns Redis's error, or ErrUserDeleted, if user may not run the command line. It also
// applies CheckStanding.
func (au *Authority) Check(user string, args [][]byte) error {
	t := au.Users.Table()
	a := t.Get(user)
	if a == nil {
		return ErrUserDeleted
	}
	decl, ok := au.Catalog.Lookup(args)
	if !ok {
		return resp.UnknownCommand(args)
	}
	if d := a.Check(decl, args); d.Reason != acl.Allowed {
		return denialError(a, d, decl, args)
	}
	return CheckStanding(t, decl, args)
}

// LogDenial timestamps e, truncates its names and adds it to ACL LOG.
func (au *Authority) LogDenial(e acl.Entry) {
	e.Context = cmp.Or(e.Context, "toplevel")
	const maxClientLine = 4 << 10
	// Clone the truncated strings, because a substring would keep the whole text in memory.
	e.Client = strings.Clone(e.Client[:min(len(e.Client), maxClientLine)])
	e.Object = strings.Clone(e.Object[:min(len(e.Object), maxLoggedName)])
	e.User = strings.Clone(e.User[:min(len(e.User), maxLoggedName)])
	e.At = au.Now()
	au.Users.Log.Add(e)
}

// AuditLogin records a login with a password. The name in a failed login may be a mistyped password, so it is recorded only
// if such a user exists.
func (au *Authority) AuditLogin(method, user, address string, ok bool) {
	if au.AuditLog == nil {
		return
	}
	switch a := au.Users.Table().Get(user); {
	case ok:
		au.AuditLog.Login(method, user, address)
	case a == nil:
		au.AuditLog.FailedLogin(method, "", address, "unknown-user")
	case !a.On():
		au.AuditLog.FailedLogin(method, user, address, "disabled-user")
	default:
		au.AuditLog.FailedLogin(method, user, address, "wrong-password")
	}
}

// AuditDenial records d if err, a result of Check, is a denial.
func (au *Authority) AuditDenial(err error, d auditlog.Denial) {
	if err != nil && strings.HasPrefix(err.Error(), "NOPERM") {
		au.AuditLog.Denied(d)
	}
}

// IsPatternDenial reports whether err denies only SORT's BY or GET option, not the command.
func IsPatternDenial(err error) bool {
	return err == resp.SortDenied("BY") || err == resp.SortDenied("GET")
}

func denialError(a *users.Account, d acl.Denial, decl *spec.Command, args [][]byte) resp.Error {
	if d.Reason == acl.DeniedPattern {
		return resp.SortDenied(strings.ToUpper(string(args[d.Arg])))
	}
	return resp.Error("NOPERM " + a.Permissions().Text(d, decl))
}
