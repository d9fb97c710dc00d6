package pipeline

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/route"
)

// sharedBarrier is the result of the read barrier that a batch's reads share.
type sharedBarrier struct {
	done bool
	now  int64
	err  error
}

// serveOnFollower answers one item on a follower that does not forward the batch, or has failed to.
func (b *Batch) serveOnFollower(it *item, notLeader *api.NotLeaderError) {
	c := route.Command{Logged: it.modifies(), Modifies: it.modifies()}
	_, c.Keyed = it.firstKey()
	switch placement, _ := route.Place(&c, &route.View{Role: route.Follower, ReadsLocally: b.Route.ReadsLocally()}); {
	case it.txn != nil && it.txn.empty():
		it.txn.writeReply(b.Out.Replies, nil)
	case placement == route.CallLeader && (it.txn == nil || it.txn.Applied == nil): // Applied needs the node that builds the reply
		b.forward(it)
	case placement == route.Read, placement == route.ReadAlone:
		b.readOne(it)
	default:
		b.fail(it, notLeader)
	}
}

// readOne reauthorizes and runs a single read, on any node, at the session's read level.
func (b *Batch) readOne(it *item) {
	if !b.barrier.done {
		b.barrier.done = true
		b.waitBetweenReplies(func() { b.barrier.now, b.barrier.err = b.awaitLevel(true) })
	}
	if err := b.barrier.err; err != nil {
		if _, keyed := it.firstKey(); !keyed && isNotLeader(err) {
			b.forward(it) // this node's state has diverged, so it must not serve reads
		} else {
			b.fail(it, err)
		}
		return
	}
	if err := b.reauthorize(it); err != nil {
		b.reject(it, err)
		return
	}
	if it.txn != nil {
		p := b.transactionProposal(it)
		it.proposed = p.Commands
		b.readTransaction(it, &p.Proposal, b.barrier.now)
		return
	}
	it.proposed = []api.Command{{Args: it.args, Read: true, Caller: b.newCaller(it.decl, it.args, b.Identity.Account(), nil)}}
	p := api.Content{DB: it.db, Commands: it.proposed}
	if b.blocking.enabled {
		if !b.blockOnFollower(it, &p) {
			return
		}
		// writeReplies takes no Turn for a command that may block, so take it here, after the wait.
		var turn *conn.Turn
		if b.cfg.Buffers.LimitsReads() {
			b.waitBetweenReplies(func() { turn = b.awaitReplyMemory() })
		}
		defer b.cfg.Buffers.EndRead(turn, b.Out)
		if b.Session.Context().Err() != nil {
			b.drop(it)
			return
		}
	}
	w := b.Out.Replies
	mark := w.Mark()
	if err := b.readAtLevel(&p, b.barrier.now, w); err != nil {
		b.fail(it, err)
		return
	}
	reply := w.Bytes()[mark:]
	if b.chargeRead(it, reply); mayContainError(reply) {
		b.recordError(it, 0, it.decl, reply)
	}
}

// forward sends an item that names no keys to the leader. The leader does not check permissions, so
// this node first brings its ACL up to date.
func (b *Batch) forward(it *item) {
	var err error
	b.waitBetweenReplies(func() { _, err = b.readBarrier(true) })
	if err != nil && !isNotLeader(err) { // a node whose data has diverged still has a current ACL
		b.fail(it, err)
		return
	}
	if err := b.reauthorize(it); err != nil {
		b.reject(it, err)
		return
	}
	var args [][]byte
	if it.txn != nil {
		args = encodeTransaction(it.txn, b.transactionProposal(it).Commands)
	} else {
		args = encodeCommand(it.args, b.newCaller(it.decl, it.args, b.Identity.Account(), nil))
	}
	version := b.cfg.Machine.Version()
	names, audited := b.originUsers(it)
	if audited != "" && version >= feature.Origins {
		args = encodeUsers(names, args)
	}
	if version >= feature.ForwardedOrigin {
		args = encodeOrigin(b.Identity.Address(), b.Info.Name(), args)
	}
	var reply []byte
	b.waitBetweenReplies(func() {
		reply, err = b.cfg.Log.Forward(lease.NewContext(b.Session.Context(), b.Lease), api.Caller{DB: it.db, Proto: it.proto}, args)
		if err == nil {
			b.awaitForwarded(it)
		}
	})
	if audited != "" && version < feature.Origins { // no other node learns the user
		b.cfg.AuditLog.Request(b.Identity.Account().Name, b.Identity.Address(), audited, cmp.Or(err, replyError(reply)))
	}
	it.proposed = nil              // the leader has run the commands
	b.barrier = sharedBarrier{}    // later reads must see this write
	if t := b.Tracker; t.scripts { // only the leader knows which keys the script read
		t.table.Flush(t.client)
	}
	switch {
	case err != nil:
		b.fail(it, err)
	case it.txn != nil:
		b.recordErrors(b.items, it, reply)
		it.txn.writeReply(b.Out.Replies, reply)
	default:
		if mayContainError(reply) {
			b.recordError(it, 0, it.decl, reply)
		}
		b.Out.Replies.Raw(reply)
	}
}

// awaitForwarded waits until this node has applied an item that the leader ran, if the item's effects
// must be visible here before its reply: as invalidations, or as events to attribute to its user. If the
// wait fails, the invalidations are late and the command is logged without its user.
func (b *Batch) awaitForwarded(it *item) {
	if b.Tracker.table.Active() || b.cfg.Events != nil && it.mayFlush() {
		_, _ = b.readBarrier(true)
	}
}

// waitBetweenReplies calls wait from within writeReplies. A tracking client gets the replies so far
// first, so that the invalidations that follow them are not delayed by a long wait.
func (b *Batch) waitBetweenReplies(wait func()) {
	t := b.Tracker
	if t.enabled() {
		b.fillGaps()
		t.flush()
		b.mark = 0
		t.table.Begin(t.client, t.reads)
	}
	wait()
	t.settle(b.writes)
}

// replyError converts an error reply to an error, and returns nil for any other reply. The result is not a resp.Error,
// because a script may have chosen the text.
func replyError(reply []byte) error {
	if text, ok := bytes.CutPrefix(reply, []byte("-")); ok {
		return errors.New(string(bytes.TrimSpace(text)))
	}
	return nil
}
