package session

import (
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// barrier is a read barrier that all reads of one segment share.
type barrier struct {
	done bool
	now  int64
	err  error
}

// refuse answers a command that was not done, or whose outcome is unknown. A follower may
// still answer it by itself, or forward it.
func (g *segment) refuse(it *item, err error) {
	var other *api.NotLeaderError
	if errors.As(err, &other) && !g.s.remote {
		g.followItem(it, other)
		return
	}
	g.fail(it, err)
}

// fail writes an error reply. The data commands after it in the pipeline fail, too.
func (g *segment) fail(it *item, err error) {
	g.s.failure = err
	it.refused = true
	if it.decl != nil {
		g.s.rejected(it.decl)
	}
	if g.s.refused == nil && isRefusal(err) {
		g.s.refused = err
	}
	g.s.writeError(g.s.out.w, wireError(err, it, g.s))
}

// follow answers a whole segment on a follower.
func (g *segment) follow(leader system.Member) {
	other := &api.NotLeaderError{Leader: leader}
	g.replies(func(it *item) { g.refuse(it, other) })
}

// followItem answers one command on a follower. A command with keys is redirected to the
// leader, unless it reads and the session reads here. One without keys is never redirected: a read is
// answered here, a write is forwarded.
func (g *segment) followItem(it *item, other *api.NotLeaderError) {
	_, keyed := it.firstKey()
	switch {
	case it.txn != nil && it.txn.empty():
		g.exec(it, nil)
	case it.writes() && !keyed:
		g.forward(it)
	case !it.writes() && (!keyed || g.s.readsHere()):
		g.readHere(it)
	default:
		g.fail(it, other)
	}
}

// readHere reads on a follower, at the session's level as on the leader.
func (g *segment) readHere(it *item) {
	if !g.now.done {
		g.now.done = true
		g.waitAgain(func() { g.now.now, g.now.err = g.awaitLevel(true) })
	}
	if err := g.now.err; err != nil {
		var other *api.NotLeaderError
		if _, keyed := it.firstKey(); !keyed && errors.As(err, &other) {
			g.forward(it) // this node's state differs: it must not answer
		} else {
			g.fail(it, err)
		}
		return
	}
	if err := g.permittedStill(it); err != nil {
		g.deny(it, err)
		return
	}
	if it.txn != nil {
		p := g.proposal(it)
		it.sent = p.Commands
		g.readTransaction(it, &p.Proposal, g.now.now)
		return
	}
	p := api.Content{DB: it.db, Commands: []api.Command{{Args: it.args, Read: true, Caller: g.s.calls(it.decl, it.args, g.s.access.account, nil)}}}
	it.sent = p.Commands
	if g.blocks && !g.awaitHere(it, &p) {
		return
	}
	w := g.s.out.w
	mark := w.Mark()
	if err := g.readAtLevel(&p, g.now.now, w); err != nil {
		g.fail(it, err)
	} else if reply := w.Bytes()[mark:]; mayHoldError(reply) {
		g.oneReply(it.decl, it.witness(0), reply)
	}
}

// outdated says whether the users have changed since the segment's commands were
// permitted. A barrier can bring such a change to a node that was behind.
func (g *segment) outdated() bool {
	return !g.s.remote && g.table != nil && !g.s.Users.InForce(g.table)
}

// permittedStill checks the user's permission again after a barrier: what another node had
// taken from the user before the command came must not be possible here.
func (g *segment) permittedStill(it *item) error {
	if !g.outdated() {
		return nil
	}
	if it.txn == nil {
		return g.s.permittedNow(it.decl, it.args)
	}
	if !g.s.refresh() {
		g.s.closing = true
		return resp.ErrNoAuth
	}
	if g.s.NeedsPassword() {
		return resp.ErrNoAuth
	}
	a := g.s.access.account
	for i := range it.txn.queue {
		q := &it.txn.queue[i]
		if q.cmd != nil {
			a = g.s.foreseen(a, q).Account
		} else if err := g.s.permittedAtExec(a, q); err != nil {
			return resp.Error("EXECABORT Transaction discarded because of: " + textOf(err))
		}
	}
	return nil
}

// deny answers a command that its user may not run. The commands after it may still run.
func (g *segment) deny(it *item, err error) {
	it.refused = true
	if it.decl != nil {
		g.s.rejected(it.decl)
	}
	g.s.writeError(g.s.out.w, wireError(err, it, g.s))
}

// forward lets the leader run a write without keys. Later reads here must see the write, so
// they need a new barrier. The leader does not check the client's permission, so the users
// that this node knows must be up to date.
func (g *segment) forward(it *item) {
	var other *api.NotLeaderError // this node's state differs, but its users are up to date
	var err error
	g.waitAgain(func() { _, err = g.s.Replicator.FollowerBarrier(g.s.ctx) })
	if err != nil && !errors.As(err, &other) {
		g.fail(it, err)
		return
	}
	if err := g.permittedStill(it); err != nil {
		g.deny(it, err)
		return
	}
	var args [][]byte
	if it.txn != nil {
		args = it.txn.encode(g.proposal(it).Commands)
	} else {
		args = wrap(it.args, g.s.calls(it.decl, it.args, g.s.access.account, nil))
	}
	var reply []byte
	g.waitAgain(func() {
		reply, err = g.s.Replicator.Forward(g.s.ctx, api.Caller{DB: it.db, Proto: it.proto}, args)
	})
	g.now = barrier{}
	if c := &g.s.caching; c.scripts { // only the leader knows what a script has read
		g.s.Tracking.Renew(c.client)
	}
	switch {
	case err != nil:
		g.fail(it, err)
	case it.txn != nil:
		g.replied(it, reply)
		g.exec(it, reply)
	default:
		if mayHoldError(reply) {
			g.oneReply(it.decl, it.witness(0), reply)
		}
		g.s.out.w.Raw(reply)
	}
}

// writes says whether the item goes into the log.
func (it *item) writes() bool {
	if it.txn != nil {
		return it.txn.writes
	}
	return it.decl.Kind == spec.Write && !readsOnly(it.decl)
}

// firstKey is the key whose slot is the item's.
func (it *item) firstKey() ([]byte, bool) {
	if it.txn != nil {
		return it.txn.firstKey, it.txn.keyed
	}
	return spec.FirstKey(it.decl, it.args)
}
