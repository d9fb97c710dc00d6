package session

import (
	"cmp"
	"context"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/users"
)

// checkStanding lets the current command proceed if the node knows its cluster's users well enough. Otherwise it
// refuses the command, or restarts it under newer users.
func (s *Session) checkStanding(decl *spec.Command) outcome {
	t := s.UserTable()
	switch {
	case s.Trusted(), s.txn != nil && decl.Name != "EXEC":
		return proceed
	case t.Standing() == users.Serving:
		if s.awaitHome(decl); s.shared.Users.IsCurrent(t) {
			return proceed
		}
		return restart
	}
	err := s.standingError(decl)
	if err == nil {
		return proceed
	}
	if t.Standing() != users.Removed && t.Standing() != users.Retired && t.Standing() != users.Forked {
		s.batch.Flush()
		if leader, ok := s.RedirectTarget(decl, s.args); ok && t.Standing() == users.Unknown && decl.Kind != spec.Session {
			err = &api.NotLeaderError{Leader: leader}
		} else if s.batch.Refusal == nil { // a pipeline waits only once
			s.Block(func(ctx context.Context) { _ = s.shared.Auth.Confirm(ctx) }) // the standing shows the result
			if s.shared.Users.Table().Standing() != t.Standing() {
				return restart
			}
		}
		s.batch.Refusal = cmp.Or(s.batch.Refusal, err)
	}
	s.refuse(decl, err)
	return done
}

// awaitHome lets a group update its users before the first command of a pipeline that depends on them.
func (s *Session) awaitHome(decl *spec.Command) {
	if s.shared.Auth.ShouldAwaitHome() {
		firstLogins := decl.Flags&spec.NoAuth != 0 && !s.shared.Auth.HasAskedHome() // later ones are only provisional
		if s.shared.Loading() || auth.IsHarmless(decl) && !firstLogins && decl.Name != "EXEC" {
			return
		}
		_ = s.shared.Auth.AwaitHome(s.shared.Aborted) // without a leader, the node uses the users that it has
	}
	s.homeChecked = s.nc != nil
}

// standingError applies auth.CheckStanding to the current command, or to the transaction that it runs.
func (s *Session) standingError(decl *spec.Command) error {
	t := s.UserTable()
	if s.Port().Mode == Sentinel && (decl.Name == "SUBSCRIBE" || decl.Name == "PSUBSCRIBE") { // only Sentinel events
		return nil
	}
	if (decl.Name == "SHUTDOWN" || decl.FullName() == "config|set") && s.IsOperator() { // AuthorizeLatest refuses cluster settings
		return nil
	}
	if _, keyed := spec.FirstKey(decl, s.args); t.Standing() == users.Retired && s.Routes() && (keyed || decl.Name == "EXEC") {
		s.Misroute()
		return auth.StandingError(t) // its users no longer follow the cluster's, so it must not vouch for a login
	}
	err := auth.CheckStanding(t, decl, s.args)
	for i := 0; err == nil && s.txn != nil && !s.txn.Dirty && i < len(s.txn.Queue); i++ {
		err = auth.CheckStanding(t, s.txn.Queue[i].Decl, s.txn.Queue[i].Args)
	}
	if key, keyed := spec.FirstKey(decl, s.args); err != nil && keyed && t.Standing() != users.Unknown && t.Standing() != users.Forked && !t.IsRetired() {
		return cmp.Or(s.CheckSlot(resp.Slot(key)), err)
	}
	return err
}

// subscriptionError returns an error if the node has diverged, because the client's subscriptions would then miss
// messages. A client of a Sentinel port gets the error only if the node has forked: Sentinel events need only a known
// leader, which any other diverged node still has. It is safe for concurrent use.
func (s *Session) subscriptionError() error {
	t := s.shared.Users.Table()
	if s.Port().Mode == Sentinel && t.Standing() != users.Forked {
		return nil
	}
	return auth.DivergenceError(t)
}
