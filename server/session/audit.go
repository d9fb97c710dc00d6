package session

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/observe/events"
)

// auditedRequests are the session commands that the audit log records on the client's node, whatever their result.
var auditedRequests = []string{
	"acl|deluser", "acl|load", "acl|save", "acl|setuser", "config|set", "debug", "raft.join", "raft.leave",
	"raft.rebuild", "raft.token|create", "raft.token|off", "raft.transfer", "raft.upgrade", "sentinel|failover", "shutdown",
	"raft.demote", "raft.promote|commit", "raft.promote|forget", "raft.promote|groups", "raft.promote|rejoin",
}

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
	if s.shared.AuditLog == nil || decl.Flags&spec.Admin == 0 && decl.Group != spec.RaftGroup && decl.Container != "SENTINEL" {
		return
	}
	if decl.Name == "RAFT.UPGRADE" && len(args) > 1 { // DRYRUN
		return
	}
	changesGroups := decl.Container == "RAFT.GROUP" && decl.Name != "LIST" && decl.Name != "HELP"
	if name := decl.FullName(); changesGroups || slices.Contains(auditedRequests, name) {
		s.shared.AuditLog.Request(s.Account().Name, s.ClientAddress(), name, err)
	}
}

// auditMissingLogin records a command that needs a login, once per connection.
func (s *Session) auditMissingLogin(decl *spec.Command) {
	if s.shared.AuditLog != nil && !s.loginMissed {
		s.loginMissed = true
		s.shared.AuditLog.Denied(auditlog.Denial{Address: s.ClientAddress(), Reason: "login", Object: decl.FullName(), Context: "toplevel"})
	}
}
