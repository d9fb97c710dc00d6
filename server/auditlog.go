package server

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/users"
)

// auditConfiguredUsers records the users that are in effect without being replicated. That includes a default user without
// a password, so that the removal of --requirepass shows.
func (s *Server) auditConfiguredUsers() {
	if s.shared.AuditLog == nil {
		return
	}
	t := s.shared.Users.Table()
	list := t.Unlogged()
	if !t.Logged(users.Default) && !slices.ContainsFunc(list, func(u system.User) bool { return u.Name == users.Default }) {
		list = append(list, system.User{Name: users.Default, Rules: strings.Join(s.shared.Users.OwnDefault().Stored(), "\n")})
	}
	s.shared.AuditLog.ConfiguredUsers(list)
}

// enableScriptOrigins turns audit-scripts on, unless the cluster has a value, so that members without an audit log name
// the clients of their scripts too. It waits until there is a cluster whose version has the setting.
func (s *Server) enableScriptOrigins() {
	if s.awaitSettings(func(state *system.State) bool { return state.Version() >= feature.Origins }) {
		s.proposeInitialSetting(system.Value{Name: system.AuditScripts, N: 1})
	}
}
