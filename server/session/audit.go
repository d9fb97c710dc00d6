package session

import (
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/observe/events"
)

// ClientAddress returns the client's address, even over HTTP.
func (s *Session) ClientAddress() string { return events.Address(s.ctx, s.Addr()) }

// Stamp returns the stamp of the session's user as the author of a change.
func (s *Session) Stamp() system.Stamp {
	stamp := s.Account().Stamp()
	stamp.Address = s.ClientAddress()
	return stamp
}

// auditRequest records a session command that has run, if it is administrative.
func (s *Session) auditRequest(decl *spec.Command, args [][]byte, err error) {
	if s.shared.AuditLog != nil && auditlog.IsRequest(decl, args) {
		s.shared.AuditLog.Request(s.Account().Name, s.ClientAddress(), decl.FullName(), err)
	}
}

// auditDownload records that the current command is about to send a copy of the data.
func (s *Session) auditDownload() {
	if s.shared.AuditLog != nil {
		s.shared.AuditLog.Started(s.Account().Name, s.ClientAddress(), s.shared.Catalog.Find(s.args).FullName())
	}
}

// auditMissingLogin records a command that needs a login, once per connection.
func (s *Session) auditMissingLogin(decl *spec.Command) {
	if s.shared.AuditLog != nil && !s.loginMissed {
		s.loginMissed = true
		s.shared.AuditLog.Denied(auditlog.Denial{Address: s.ClientAddress(), Reason: "login", Object: decl.FullName(), Context: "toplevel"})
	}
}
