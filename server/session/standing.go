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

// checkStanding reports whether the node knows its cluster's users well enough to run the current command. If it
// returns false, it has answered the command, or has dispatched it again under newer users.
func (s *Session) checkStanding(decl *spec.Command) (proceed bool) {
	t := s.UserTable()
	switch {
	case s.Trusted(), s.txn != nil && decl.Name != "EXEC":
		return true
	case t.Standing() == users.Serving:
		if s.awaitHome(decl); s.shared.Users.IsCurrent(t) {
			return true
		}
		s.dispatchDeclared(s.args)
		return false
	}
	err := s.standingError(decl)
	if err == nil {
		return true
	}
	if t.Standing() != users.Removed && t.Standing() != users.Retired {
		s.batch.Flush()
		if leader, ok := s.RedirectTarget(decl, s.args); ok && t.Standing() == users.Unknown && decl.Kind != spec.Session {
			err = &api.NotLeaderError{Leader: leader}
		} else if s.batch.Refusal == nil { // a pipeline waits only once
			s.Block(func(ctx context.Context) { _ = s.shared.Auth.Confirm(ctx) }) // the standing shows the result
			if s.shared.Users.Table().Standing() != t.Standing() {
				s.dispatchDeclared(s.args)
				return false
			}
		}
		s.batch.Refusal = cmp.Or(s.batch.Refusal, err)
	}
	s.refuse(decl, err)
	return false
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
	err := auth.CheckStanding(t, decl, s.args)
	for i := 0; err == nil && s.txn != nil && !s.txn.Dirty && i < len(s.txn.Queue); i++ {
		err = auth.CheckStanding(t, s.txn.Queue[i].Decl, s.txn.Queue[i].Args)
	}
	if key, keyed := spec.FirstKey(decl, s.args); err != nil && keyed && t.Standing() != users.Unknown {
		return cmp.Or(s.CheckSlot(resp.Slot(key)), err)
	}
	return err
}

// refuse is like reject for an error after which clients retry, even a whole transaction.
func (s *Session) refuse(decl *spec.Command, err error) {
	if s.txn != nil {
		s.endTransaction()
	}
	key, _ := spec.FirstKey(decl, s.args)
	reply := s.WireError(err, key)
	if decl.Name == "PSYNC" { // after any other error, a replica discards its offset
		reply = "NOMASTERLINK " + resp.Error(err.Error())
	}
	s.shared.recorder.Rejected(decl)
	s.replyError(reply)
}
