package pipeline

import (
	"errors"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/router"
)

// replyWithResults writes the replies of a batch that went through the log.
func (b *Batch) replyWithResults() {
	if b.writes {
		b.lastWrite = b.cfg.Machine.Applied().Index
	}
	if _, err := b.results.firstError(); err != nil {
		if errors.Is(err, api.ErrUnknownOutcome) && b.In != nil {
			b.In.Abandon()
		}
		b.Refusal, *b.scratch = err, scratch{} // a proposal with an unknown outcome may be applied later
	}
	if n := b.results.size(); n >= conn.LargeBuffer {
		b.Held.Set(b.Held.Bytes() + n)
	}
	written := 0 // bytes of the current proposal's reply
	b.writeReplies(func(it *item) {
		if it.proposal < 0 {
			b.replyUnproposed(it)
			return
		}
		switch r := &b.results.list[it.proposal]; {
		case r.err != nil:
			b.refuse(it, r.err)
		case it.txn != nil:
			b.recordErrors(b.items, it, r.reply)
			it.txn.writeReply(b.Out.Replies, r.reply)
		case it.last: // r.reply covers every command of the proposal
			b.recordErrors(b.items, it, r.reply)
			b.Out.Replies.Raw(r.reply[written:])
			written = 0
		case len(b.Tracker.own) > 0: // an invalidation may have to follow this command's reply
			rest := r.reply[written:]
			n := resp.Len(rest)
			b.Out.Replies.Raw(rest[:n])
			written += n
		}
	})
	b.results.reset()
}

// writeReplies answers all items in order. It copies buffered replies and calls reply for the rest.
func (b *Batch) writeReplies(reply func(it *item)) {
	w := b.Out.Replies
	if b.chain.state == chainOpen { // it was not proposed, so its blocking commands have not been tried
		b.stopAt(b.chain.from)
	}
	if b.routes {
		b.settleRouted()
	}
	b.Tracker.settle(b.writes)
	for i := range b.items {
		it := &b.items[i]
		var turn *conn.Turn
		reads := it.last && it.outcome == nil && !b.writes && !b.blocking.enabled
		if reads && b.cfg.Buffers.LimitsReads() {
			b.waitBetweenReplies(func() { turn = b.awaitReplyMemory() })
			b.readErr = b.Session.Context().Err()
		}
		if it.last || it.isReply() || it.outcome != nil { // earlier items of a proposal write nothing
			b.Out.BeginReplies()
		}
		b.next, b.mark = i, w.Mark()
		if it.isReply() {
			if it.publishes {
				b.leaveGap()
			} else {
				w.Raw(b.buffered.Bytes()[it.from:it.to])
			}
			continue
		}
		proto := w.Proto()
		w.SetProto(it.proto)
		if it.outcome != nil {
			b.replyWithOutcome(it)
		} else {
			reply(it)
		}
		if it.txn == nil || !it.txn.HasLocal() { // keep the version set by a HELLO inside the transaction
			w.SetProto(proto)
		}
		if reads {
			b.cfg.Buffers.EndRead(turn, b.Out)
			b.readErr = nil
		}
		if it.silent && (it.txn == nil || !it.txn.filtered) {
			w.Truncate(b.mark)
		} else if it.reports && b.Route.Port().Routed && w.Mark() > b.mark && w.Bytes()[b.mark] != router.RefusalPrefix {
			it.reportReads(w, b.mark)
		}
		b.Tracker.writeOwn(i + 1)
		full := w.Mark() >= conn.FlushSize || turn != nil && i+1 < len(b.items) && b.sendsEarly()
		// The last reply of a tracking client is left to endReads, which adds invalidations to it.
		if full && b.Out.Sends() && (i+1 < len(b.items) || !b.Tracker.enabled()) {
			if w.Mark() < maxHeldReplies && len(b.gaps()) > 0 {
				continue
			}
			b.fillGaps()
			if b.remote.AwaitClient(b.Out.WriteReplies) != nil && !b.writes {
				return // the client is gone and nothing was proposed
			}
			b.mark = 0
		}
	}
	if b.publishes {
		b.fillGaps()
	}
}

// sendsEarly reports whether even short replies must be sent before the client takes its next conn.Turn. While memory
// is tight, there are two reasons to do so. The replies may be in a large buffer that no budget accounts for. Or the
// client has closed its sending side, and only a socket write shows whether it is gone and needs no more turns.
func (b *Batch) sendsEarly() bool {
	return b.cfg.Buffers.Tight() && b.cfg.Buffers.MaxReplies() == 1 &&
		(cap(b.Out.Replies.Bytes()) >= conn.LargeBuffer || b.In != nil && b.In.Disconnected())
}

// awaitReplyMemory waits until the node has memory for another reply.
func (b *Batch) awaitReplyMemory() *conn.Turn {
	if b.scriptReads { // Config.ScriptReads limits them, and they may run for seconds
		b.cfg.Buffers.Await(b.Session.Context())
		return nil
	}
	return b.cfg.Buffers.AwaitRead(b.Session.Context())
}

// replyUnproposed answers a denied command, or a transaction without data commands.
func (b *Batch) replyUnproposed(it *item) {
	if it.denied != nil {
		b.reject(it, it.denied)
	} else {
		it.txn.writeReply(b.Out.Replies, nil)
	}
}

// refuseAll refuses the batch and the rest of the pipeline.
func (b *Batch) refuseAll(err error) {
	b.Refusal = err
	b.writeReplies(func(it *item) { b.refuse(it, err) })
}

// refuse answers an item that the cluster did not apply, or whose outcome is unknown. If the only
// obstacle is that this node is a follower, the item may still be served.
func (b *Batch) refuse(it *item, err error) {
	if notLeader, ok := errors.AsType[*api.NotLeaderError](err); ok && !b.Identity.Trusted() {
		b.serveOnFollower(it, notLeader)
	} else {
		b.fail(it, err)
	}
}

// fail is like reject, but if the node is unavailable or the outcome is unknown, it also fails the
// data commands in the rest of the pipeline.
func (b *Batch) fail(it *item, err error) {
	if errors.Is(err, fsm.ErrUnserved) {
		b.reread(it)
		return
	}
	b.Failure = err
	if _, isReply := errors.AsType[resp.Error](err); b.Refusal == nil && !isReply && !errors.Is(err, api.ErrTooLarge) {
		b.Refusal = err
	}
	b.reject(it, err)
}

// reject answers an item with an error. Later commands are not affected.
func (b *Batch) reject(it *item, err error) {
	it.refused = true
	b.Recorder.Rejected(it.decl)
	if it.txn != nil {
		err = b.TransactionError(it.txn, err)
	}
	key, _ := it.firstKey()
	b.WriteError(b.Out.Replies, b.Route.WireError(err, key))
}

// WriteError writes an error reply to w and counts it.
func (b *Batch) WriteError(w *resp.Writer, err resp.Error) {
	mark := w.Mark()
	if b.WriteElementError(w, err); b.Route.Port().Routed && w.Mark() > mark {
		w.Bytes()[mark] = router.RefusalPrefix
	}
}

// WriteElementError is like WriteError, for an element of EXEC's reply.
func (b *Batch) WriteElementError(w *resp.Writer, err resp.Error) {
	b.Recorder.Stats.Error(string(err))
	w.Error(err)
}

// errorText returns an error's message without the ERR code, as Redis quotes it.
func errorText(err error) string { return strings.TrimPrefix(err.Error(), "ERR ") }
