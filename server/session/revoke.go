package session

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/users"
)

// This file orders the commands of a transaction that revoke access; see Command.Revokes. Other session commands run
// after the transaction's data commands. A revocation must run before them, or its writes would still reach the
// blocked clients, subscribers and replicas of the revoked user.

const errRevokesLate resp.Error = "EXECABORT Transaction discarded because of: data commands cannot follow this change of " +
	"users or clients, because WATCH or an earlier command depends on the state before it; send the change separately"

// authorizeTransaction authorizes the commands of t. Its revocations run first, if that changes no other command's
// result. An error means that the data commands must not run.
func (s *Session) authorizeTransaction(t *pipeline.Transaction, watches bool) error {
	if !t.HasLocal() || !slices.ContainsFunc(t.Queue, revokes) || !slices.ContainsFunc(t.Queue, isData) {
		s.authorizeQueue(t)
		return nil
	}
	early := 0
	if !watches {
		early = s.countEarly(t.Queue)
	}
	if early == 0 || s.checkRevokesLast(t.Queue[early:]) != nil {
		s.authorizeQueue(t) // a write that is denied no longer counts as one
		return s.checkRevokesLast(t.Queue)
	}
	s.batch.Flush()
	if err := s.checkPlacement(t); err != nil {
		return err
	}
	if err := s.revokeFirst(t, early); err != nil {
		return err
	}
	if s.hasEnded() {
		s.denyRest(t)
	} else {
		s.authorizeQueue(t)
	}
	s.batch.AuthorizedBy = s.UserTable()
	return nil
}

func isData(q pipeline.Queued) bool { return q.Local == nil }

// sessionCommand returns the session command of q, or nil for a data command.
func sessionCommand(q pipeline.Queued) *Command {
	if c, ok := q.Local.(*queuedCommand); ok {
		return c.cmd
	}
	return nil
}

func revokes(q pipeline.Queued) bool {
	cmd := sessionCommand(q)
	return cmd != nil && cmd.Revokes != nil
}

// runsFirst reports whether q keeps its order with the revocations.
func runsFirst(q pipeline.Queued) bool {
	cmd := sessionCommand(q)
	return cmd != nil && (cmd.Revokes != nil || cmd.ReadsUsers)
}

// countEarly returns the length of the longest prefix of queue that ends with a revocation, and whose revocations can
// overtake its other commands without changing who runs them, or whether they are allowed.
func (s *Session) countEarly(queue []pipeline.Queued) (early int) {
	a := s.Account()
	var overtaken []pipeline.Queued
	allowsOvertaken := func(a *users.Account) bool {
		return !slices.ContainsFunc(overtaken, func(q pipeline.Queued) bool {
			return catalog.RunsScript(q.Decl) || a.Check(q.Decl, q.Args).Reason != acl.Allowed
		})
	}
	for i, q := range queue {
		switch cmd := sessionCommand(q); {
		case q.Decl.Flags&spec.NoAuth != 0: // it may log in
			return early
		case !runsFirst(q):
			overtaken = append(overtaken, q)
		case revokes(q) && cmd.Revokes(q.Args, a.Name):
			next := q.Local.NextAccount(&q, a)
			if len(overtaken) > 0 && (cmd.Predict == nil || !allowsOvertaken(a) || !allowsOvertaken(next)) {
				return early
			}
			a = next
		}
		if revokes(q) {
			early = i + 1
		}
	}
	return early
}

// checkRevokesLast returns an error unless the revocations in queue can run after its data commands. No write may follow
// them. A read may, if Predict tells how they change the client's own user, and no login comes in between.
func (s *Session) checkRevokesLast(queue []pipeline.Queued) error {
	revoked, predicted, user := false, true, s.Account()
	for _, q := range queue {
		switch cmd := sessionCommand(q); {
		case isData(q):
			if revoked && (q.Decl.Kind == spec.Write || !predicted) {
				return errRevokesLate
			}
			continue
		case revokes(q):
			revoked, predicted = true, predicted && (cmd.Predict != nil || !cmd.Revokes(q.Args, user.Name))
		case revoked && q.Decl.Flags&spec.NoAuth != 0:
			predicted = false
		}
		user = q.Local.NextAccount(&q, user)
	}
	return nil
}

// checkPlacement returns the refusal or redirect that the data commands of t would get now, if any.
func (s *Session) checkPlacement(t *pipeline.Transaction) error {
	for _, q := range t.Queue {
		if !isData(q) {
			continue
		}
		if err := s.batch.Refusal; err != nil {
			key, _ := spec.FirstKey(q.Decl, q.Args)
			s.batch.Failure = err
			return s.WireError(err, key)
		}
		if err := s.checkRedirect(q.Decl, q.Args); err != nil {
			return err
		}
	}
	return nil
}

// revokeFirst runs the revocations among the first early commands of t, and keeps their replies for their turn. It
// stops if the cluster fails to carry one out.
func (s *Session) revokeFirst(t *pipeline.Transaction, early int) error {
	for i := range t.Queue[:early] {
		q := &t.Queue[i]
		if !runsFirst(*q) {
			continue
		}
		c, reply := q.Local.(*queuedCommand), resp.NewWriter(s.Proto(), nil)
		err := c.call(q, reply)
		if err != nil {
			if wire := s.WireError(err, nil); !isCommandError(wire) {
				s.batch.Failure, s.batch.Refusal = err, err
				return s.batch.TransactionError(t, wire)
			}
		}
		t.Begun = t.Begun || err == nil && revokes(*q)
		c.replay = func(w *resp.Writer) error {
			w.Raw(reply.Bytes())
			return err
		}
	}
	return nil
}

// isCommandError reports whether err is the fault of one command, after which Redis runs the rest of a transaction.
func isCommandError(err resp.Error) bool {
	code, _, _ := strings.Cut(string(err), " ")
	return code == "ERR" || code == "NOPERM" || code == "NOAUTH"
}

// hasEnded reports whether a change to the users has ended the session, which then runs no more commands.
func (s *Session) hasEnded() bool { return !s.RefreshUser() || s.Revoked() }

// denyRest denies the data commands of a transaction that has ended its own session.
func (s *Session) denyRest(t *pipeline.Transaction) {
	for i := range t.Queue {
		if q := &t.Queue[i]; isData(*q) {
			q.Local = &queuedCommand{s: s, denial: resp.ErrNoAuth}
		}
	}
	t.Reader = nil
	t.Resummarize()
}
