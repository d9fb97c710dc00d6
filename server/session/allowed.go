package session

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/observe/auditlog"
)

const (
	// errMonitorKeyspace and errDebugDenied are Redis's texts. Redis treats a monitor as a replica.
	errMonitorKeyspace resp.Error = "ERR Replica can't interact with the keyspace"
	errDebugDenied     resp.Error = "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can run it from a local connection, " +
		"otherwise you need to set this option in the configuration file, and then restart the server."
)

// checkAllowed returns an error if the session's state or its user's permissions forbid the current
// command. cmd is nil for a data command.
func (s *Session) checkAllowed(decl *spec.Command, cmd *Command) error {
	switch {
	case s.restrict != nil && s.restrict(decl) != nil:
		return s.restrict(decl)
	case s.NeedsPassword() && decl.Flags&spec.NoAuth == 0:
		s.auditMissingLogin(decl)
		return resp.ErrNoAuth
	case decl.Prefix != nil && decl.Prefix.Name == resp.Idempotent && s.nc != nil && s.routed == nil: // reserved for HTTP
		return resp.UnknownCommand(s.args)
	case decl.Flags&spec.Admin != 0 && decl.Name == "DEBUG" && !debugAllowed(s.shared.Debug, s.Addr()):
		s.shared.AuditLog.Denied(auditlog.Denial{User: s.Account().Name, Address: s.ClientAddress(), Reason: "command", Object: "debug", Context: "toplevel"})
		return errDebugDenied
	case s.txn != nil && decl.Flags&spec.NoMulti != 0 && (cmd == nil || !cmd.Immediate):
		return resp.ErrNoMultiCommand
	}
	var err error
	if a := s.Account(); !a.All() && a.Check(decl, s.args).Reason != acl.Allowed {
		if s.SyncUsers() { // another node may have just granted the permission
			err = s.Reauthorize(decl, s.args)
		} else {
			err = s.Authorize(decl, s.args)
		}
	}
	switch {
	case err == nil && decl.Kind != spec.Session && s.Monitoring.Load():
		return errMonitorKeyspace
	case err == nil && s.Subscribed() && s.Proto() == 2 && !allowedWhileSubscribed(decl):
		return resp.Error("ERR Can't execute '" + decl.FullName() + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	case s.txn == nil, err != nil && !auth.IsPatternDenial(err): // Redis reports a denied SORT BY or GET option only at EXEC
		return err
	case cmd != nil && cmd.EndsMulti:
		return nil
	}
	return s.batch.AdmitQueued(s.txn, s.args)
}

// debugAllowed reports whether enable-debug-command lets the client at addr run DEBUG.
func debugAllowed(setting, addr string) bool {
	return setting == "yes" || setting == "local" && conn.IsLocal(addr)
}

// allowedWhileSubscribed reports whether a RESP2 subscriber may run a command. The replies to these
// commands have the same shape as messages.
func allowedWhileSubscribed(decl *spec.Command) bool {
	switch decl.Name {
	case "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE", "PING", "QUIT", "RESET":
		return decl.Container == ""
	}
	return false
}
