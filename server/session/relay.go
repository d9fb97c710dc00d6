package session

import (
	"errors"
	"math"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp/spec"
)

// A session that forwards makes its proposals as on the leader. The Replicator has the leader log
// them, and answers when they are applied here (cluster/internal/forward). This file has what the session adds:
// it proposes again what was certainly not done, because the leader or the users have changed.

// mostTries is how often in a row the same commands are proposed. Each further try needs another
// election, or for a command that waits another change of users.
const mostTries = 16

// Relays says whether the session's writes are done on any node. Older programs cannot log them.
func (s *Session) Relays() bool {
	if !s.Forwards() {
		return false
	}
	v := s.Machine.Version()
	return v == 0 || v >= feature.Forwarding
}

// runsHere says whether a follower answers a data command with keys, instead of naming the leader.
func (s *Session) runsHere(decl *spec.Command) bool {
	return s.Relays() || decl.Kind != spec.Write && s.readsHere()
}

// misdirected says whether proposals were not done only because this node was mistaken about the
// leader or the users.
func misdirected(err error) bool {
	if err == nil {
		return false
	}
	var other *api.NotLeaderError
	return errors.As(err, &other) || errors.Is(err, api.ErrOutdated)
}

// catchUp waits until this node has applied all that was acknowledged, and says whether it leads.
func (g *segment) catchUp() (leads bool, err error) {
	if _, err := g.s.Replicator.FollowerBarrier(g.s.ctx); err != nil {
		return false, err
	}
	_, leads, _ = g.s.Replicator.Leader()
	return leads, nil
}

// resubmit proposes again, from the first proposal on that was misdirected.
func (g *segment) resubmit(ps []api.Proposal) {
	for range mostTries {
		first, err := g.wait.failure()
		if !misdirected(err) || !g.s.Relays() {
			return
		}
		leads, err := g.catchUp()
		if err != nil {
			g.wait.fail(first, err)
			return
		}
		from := 0
		for g.items[from].prop != first {
			from++
		}
		g.relayed, g.revision = !leads, math.MaxUint64 // a later change of users came after the commands
		g.recheck(from)
		ps = g.await(g.propose(ps[:first], from), first)
	}
}

// rewait has a blocking command wait again that was misdirected, for the rest of its time. If it
// does not, the result says what to answer, with why; or the command is answered already.
func (g *segment) rewait(b *blocked, why *Ending) (waits bool) {
	s, r := g.s, &g.wait.results[0]
	if !misdirected(r.err) || !s.Relays() {
		return false
	}
	if g.tries++; s.Now().Sub(b.start) > time.Second {
		g.tries = 1
	}
	if g.tries > mostTries {
		return false
	}
	if r.err = nil; *why != Served { // it took nothing, as if it was taken back
		return false
	}
	leads, err := g.catchUp()
	if err != nil {
		r.err = err
		return false
	}
	p := &g.parked[0]
	if p.Forward, p.Users = !leads, s.Users.Revision(); !b.permitted(s.Users.Table()) {
		*why = forbidden
		return false
	}
	if !b.until.IsZero() {
		g.patience = max(time.Until(b.until), 1)
	}
	if leads || g.writes {
		s.enlistParked()
		return true
	}
	g.items[0].args = p.Commands[0].Args // "$" stands for the same ID as before
	g.wait.end()
	g.parked, g.blocks = nil, true
	g.replies(g.readHere)
	g.blocks = false
	return false
}
