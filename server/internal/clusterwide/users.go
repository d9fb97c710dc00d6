package clusterwide

import "context"

var syncUsersTopic = topic[bool, bool]{"users.sync", func(s *Service, _ bool) bool {
	ctx, cancel := context.WithTimeout(s.sh.Aborted, queryTimeout)
	defer cancel()
	return s.sh.Auth.SyncUsers(ctx)
}}

// SyncUsers waits until the members have applied all committed changes to the users, so that a
// revoked password or permission no longer works anywhere. A member that does not answer gets the
// changes from the log later, so it does not fail the command.
func (v View) SyncUsers() {
	if v.all {
		syncUsersTopic.gather(v, true)
	}
}
