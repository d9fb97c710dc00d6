package pipeline

import (
	"bytes"
	"errors"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/block"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/router"
)

// This file places a batch's items by slot. Before the batch runs, it waits for moves and redirects the
// items of other groups. That check can be out of date, so the state machine has the last word, and the
// items that it did not serve are placed again.
//
// A command never overtakes an unserved command of the same connection and slot: the state machine keeps
// refusing the slot until the end of the entry, and the Log refuses the proposals of later entries.

// An outcome is the result for an item that was taken out of its batch's proposals. It holds the item's reply, its
// error, or a placement which says that the router runs the item.
type outcome struct {
	reply     []byte
	err       error
	placement route.Placement
	call      *router.Call // set once the router has the item
}

// isRouted reports whether the router runs the item.
func (it *item) isRouted() bool { return it.outcome != nil && it.outcome.placement.IsRouted() }

// settle takes the item out of the batch's proposals.
func (it *item) settle(p route.Placement, err error) {
	it.outcome, it.proposal, it.proposed = &outcome{placement: p, err: err}, -1, nil
}

// command describes the item for route.Place. Dispatch has already placed the commands that span groups.
func (it *item) command() (c route.Command) {
	if c.Logged = it.logged(); it.txn == nil {
		if c.CrossSlot = c.Add(it.decl, it.args); it.decl.Reach == spec.ManySlots {
			c.Reach, c.Wrapped = spec.ManySlots, it.decl.Prefix != nil
		}
		return c
	}
	for i := 0; i < len(it.txn.Queue) && c.CrossSlot == nil; i++ {
		if q := &it.txn.Queue[i]; q.Local == nil || q.Decl.Name == "SPUBLISH" { // a shard channel counts as a key
			c.CrossSlot = c.Add(q.Decl, q.Args)
		}
	}
	for i := 0; i < len(it.txn.watches) && c.CrossSlot == nil; i++ {
		c.CrossSlot = c.AddKey(it.txn.watches[i].Key)
	}
	return c
}

// logged reports whether the item is replicated.
func (it *item) logged() bool {
	return it.txn != nil && it.txn.Writes || it.decl != nil && it.decl.Kind == spec.Write || it.logs
}

// anchorSlot makes the slot of a transaction known to all replicas, even if only its reads have keys.
func (t *Transaction) anchorSlot() {
	if t.Writes && t.Keyed && len(t.watches) == 0 && t.spansGroup() {
		t.watches = []api.Watch{{Key: t.firstKey, Version: guard.AnyVersion}}
	}
}

// runsHere reports whether this group is expected to run the transaction.
func (t *Transaction) runsHere(gate *route.Gate) bool {
	if !t.Keyed {
		return true
	}
	here, _ := gate.CheckSlot(resp.Slot(t.firstKey))
	return here
}

// placeItems gives an outcome to each item that this group will not run.
func (b *Batch) placeItems() {
	var deadline time.Time
	ctx, view, split := b.Session.Context(), b.Route.SlotView(), false
	state := view.Shards
	for i := range b.items {
		it := &b.items[i]
		if it.isReply() || it.outcome != nil {
			continue
		}
		c := it.command()
		if c.Decl = it.decl; it.txn != nil && c.CrossSlot != nil {
			c.Decl = b.cfg.Recorder.Catalog.Find([][]byte{[]byte("EXEC")})
		}
		if p, err := b.Gate.Await(ctx, &c, &view, &deadline); !p.InGroup() {
			it.settle(p, err)
			b.routes, split = b.routes || p.IsRouted(), split || p == route.Split
		}
	}
	if !b.routes || !split && state == b.Route.ShardState() {
		return
	}
	// The router runs this group's items too, through a loopback. That keeps the order within a slot if the batch has a
	// split command, or if slots have moved while it was placed.
	for i := range b.items {
		if it := &b.items[i]; !it.isReply() && it.outcome == nil && it.command().Keyed {
			it.settle(route.RouteToGroup, nil)
		}
	}
}

// replyWithOutcome answers an item that has an outcome.
func (b *Batch) replyWithOutcome(it *item) {
	switch o := it.outcome; {
	case it.isRouted():
		b.replyRouted(it)
	case o.err != nil:
		if _, isReply := errors.AsType[resp.Error](o.err); !isReply {
			b.Failure = o.err
		}
		b.reject(it, o.err)
	case it.txn != nil:
		it.txn.writeReply(b.Out.Replies, o.reply)
	default:
		b.Out.Replies.Raw(o.reply)
	}
}

// reread answers a read whose proposal failed with fsm.ErrUnserved, possibly because of another item.
func (b *Batch) reread(it *item) {
	c, view := it.command(), b.Route.SlotView()
	c.CrossSlot, c.Logged = nil, false // the first placement has dealt with these
	var p route.Placement
	var err error
	b.waitBetweenReplies(func() { p, err = b.Gate.Await(b.Session.Context(), &c, &view, &b.rereadDeadline) })
	if it.rereads++; p.InGroup() && it.rereads > maxAttempts {
		p, err = route.Refuse, resp.ErrSlotNotServed
	}
	if p.InGroup() {
		b.readOne(it)
		return
	}
	it.outcome = &outcome{placement: p, err: err}
	b.replyWithOutcome(it)
}

// unserved reports whether the state machine has refused a proposed item because of its slot or its chain.
func (b *Batch) unserved(it *item) bool {
	return it.proposal >= 0 && b.results.list[it.proposal].err == nil && len(it.proposed) > 0 && it.proposed[0].Unserved
}

func (b *Batch) anyUnserved() bool {
	if b.Route.ShardState() == nil {
		return false
	}
	for i := range b.items {
		if b.unserved(&b.items[i]) {
			return true
		}
	}
	return false
}

// resubmitUnserved places and proposes the unserved items again, until none is left.
func (b *Batch) resubmitUnserved() {
	for attempt := 1; b.anyUnserved(); attempt++ {
		pending, failed := b.settleApplied()
		if failed || attempt == maxAttempts {
			for _, it := range pending {
				it.outcome = &outcome{err: api.ErrNoLeader}
			}
			if !failed {
				b.Refusal = api.ErrNoLeader
			}
			return
		}
		b.results.reset()
		b.placeItems()
		b.reauthorizeFrom(0)
		b.retryStaleView(b.submit(b.buildProposals(nil, make([]api.Command, 0, countCommands(b.items)), 0), 0))
	}
}

// settleApplied turns the replies of the applied items into outcomes, and returns the items to run again. failed
// reports that other items remain, with errors that a retry must not hide.
func (b *Batch) settleApplied() (pending []*item, failed bool) {
	held := make(map[int]bool) // the slots of the pending items
	for i := range b.items {
		it := &b.items[i]
		if it.proposal < 0 {
			continue
		}
		r := &b.results.list[it.proposal]
		if r.err != nil && !isStaleView(r.err) {
			failed = true
			continue
		}
		var reply []byte
		if r.err == nil {
			n := resp.Len(r.reply)
			reply, r.reply = r.reply[:n], r.reply[n:]
		}
		slot := it.command().Slot
		if r.err != nil || b.unserved(it) || !it.logged() && held[slot] { // a frozen slot still serves reads
			held[slot], pending = true, append(pending, it)
		} else {
			it.outcome = &outcome{reply: bytes.Clone(reply)}
			b.recordErrors(b.items[i:i+1], it, it.outcome.reply)
		}
		it.proposal = -1
	}
	for i := range b.results.list {
		if r := &b.results.list[i]; isStaleView(r.err) {
			r.err = nil
		}
	}
	return pending, failed
}

// waitUnserved reports whether the blocked command's wait has ended because of its slot.
func (b *Batch) waitUnserved() bool {
	return errors.Is(b.results.list[0].err, fsm.ErrUnserved) || b.unserved(&b.items[0])
}

// retryUnservedWait is like retryWait, for a command that was not served.
func (b *Batch) retryUnservedWait(wait *block.Wait, reason *block.Reason) (waiting bool) {
	state := &b.blocking
	b.results.list[0] = result{} // nothing was consumed
	state.waiting[0].Commands[0].Unserved = false
	if *reason != block.Served {
		return false
	}
	if b.placeItems(); b.items[0].outcome != nil {
		b.items[0].proposed, state.waiting, state.enabled = state.waiting[0].Commands, nil, true
		b.writeReplies(b.replyWithOutcome)
		state.enabled = false
		return false
	}
	if b.In.Disconnected() {
		*reason = block.Aborted
		return false
	}
	if !wait.Deadline.IsZero() {
		state.timeout = max(time.Until(wait.Deadline), 1)
	}
	b.BeginWait()
	return true
}
