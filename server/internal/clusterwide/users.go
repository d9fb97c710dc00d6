package clusterwide

import (
	"context"
	"slices"
)

var syncUsersTopic = topic[bool, bool]{"users.sync", func(s *Service, _ bool) bool {
	ctx, cancel := context.WithTimeout(s.sh.Aborted, queryTimeout)
	defer cancel()
	defer s.sh.EnforceUsers()
	return s.sh.Auth.SyncUsers(ctx)
}}

// SyncUsers waits until the members have enforced all committed changes to the users, so that a
// revoked password or permission no longer works anywhere. A member that does not answer gets the
// changes from the log later, so it does not fail the command.
func (v View) SyncUsers() {
	if v.all {
		syncUsersTopic.gather(v, true)
	}
}

var fileUsersTopic = topic[bool, []string]{"users.file", func(s *Service, _ bool) []string {
	return s.sh.Users.FileNames()
}}

// FileUsers returns the names that the nodes' ACL files had at startup, with duplicates. It leaves
// out the nodes that do not answer.
func (v View) FileUsers() []string { return slices.Concat(fileUsersTopic.gather(v, true).answers...) }
