package pipeline

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/block"
	"github.com/raftkv/raftkv/server/internal/router"
)

// This file routes a batch's items by slot. Before the batch runs, it waits for moves and redirects the
// items of other groups. That check can be out of date, so the state machine has the last word, and the
// items that it did not serve are routed again.
//
// A command never overtakes an unserved command of the same connection and slot: the state machine keeps
// refusing the slot until the end of the entry, and the Log refuses the proposals of later entries.

// An outcome is the answer to an item that takes no further part in its batch.
type outcome struct {
	reply []byte
	err   error
	call  *router.Call // set once the router has the item
}

// NewPipeline forgets which slots the previous pipeline was refused.
func (b *Batch) NewPipeline() { b.refusedSlots = nil }

// CheckQueued returns the error with which Redis Cluster would refuse to queue a data command.
func (b *Batch) CheckQueued(decl *spec.Command, args [][]byte) error {
	if !b.Route.RefusesCrossSlot() {
		return nil
	}
	var scope spec.Scope
	if err := scope.Add(decl, args); err != nil || !scope.Keyed {
		return b.Route.ExplainCrossSlot(nil, err)
	}
	return b.checkSlot(scope.Slot)
}

// checkSlot returns an *api.MovedError if another group owns a slot. The rest of the pipeline then gets it too.
func (b *Batch) checkSlot(slot int) error {
	err := b.Route.CheckSlot(slot)
	if !IsMoved(err) {
		return nil
	}
	if b.refusedSlots[slot] == nil {
		b.refuseSlot(slot, err)
	}
	return err
}

// Passes reports whether err only means that a command will run in another group, to which a router sends it.
func (b *Batch) Passes(err error) bool {
	return IsMoved(err) && (b.Route.Routes() || b.Route.Port().Routed)
}

// refuseSlot fails a slot's commands in the rest of the pipeline, even if the slot arrives meanwhile.
func (b *Batch) refuseSlot(slot int, err error) {
	if b.refusedSlots == nil {
		b.refusedSlots = make(map[int]error)
	}
	b.refusedSlots[slot] = err
}

// AtHome runs a command for the home group, unless an earlier one of the pipeline was refused. These commands
// keep their order as those of one slot do.
func (b *Batch) AtHome(run func() error) error {
	const homeSlot = -1
	if err := b.refusedSlots[homeSlot]; err != nil {
		return err
	}
	err := run()
	if errors.Is(err, api.ErrNoLeader) || errors.Is(err, resp.ErrHomeDown) {
		b.refuseSlot(homeSlot, err)
	}
	return err
}

// scope returns what the item uses. After an error, it has the slot of the first key.
func (it *item) scope() (s spec.Scope, err error) {
	if it.txn == nil {
		err = s.Add(it.decl, it.args)
		return s, err
	}
	for i := range it.txn.Queue {
		q := &it.txn.Queue[i]
		if q.Local != nil && q.Decl.Name != "SPUBLISH" { // a shard channel counts as a key
			continue
		}
		if err := s.Add(q.Decl, q.Args); err != nil {
			return s, err
		}
	}
	for i := 0; i < len(it.txn.watches) && err == nil; i++ {
		err = s.AddKey(it.txn.watches[i].Key)
	}
	return s, err
}

// logged reports whether the item is replicated.
func (it *item) logged() bool {
	return it.txn != nil && it.txn.Writes || it.decl != nil && it.decl.Kind == spec.Write || it.logs
}

// spansGroup reports whether a command may concern any of the group's slots, as FLUSHALL and DBSIZE do.
func spansGroup(decl *spec.Command, args [][]byte) bool {
	if decl.HasOneKey() {
		return false
	}
	_, keyed := spec.FirstKey(decl, args)
	return !keyed
}

func (t *Transaction) spansGroup() bool {
	for _, q := range t.dataCommands {
		if spansGroup(q.Decl, q.Args) {
			return true
		}
	}
	return t.dataCount == 0
}

// separateGroupWide flushes the batch before and after an item that spans the group, because retries
// keep the order only within a slot.
func (b *Batch) separateGroupWide(spans bool) {
	if spans || b.spansGroup {
		b.Flush()
	}
	b.spansGroup = spans
}

// anchorSlot makes the slot of a transaction known to all replicas, even if only its reads have keys.
func (b *Batch) anchorSlot(t *Transaction) {
	if b.spansGroup && t.Writes && t.Keyed && len(t.watches) == 0 {
		t.watches = []api.Watch{{Key: t.firstKey, Version: guard.AnyVersion}}
	}
}

// routeSlots gives an outcome to each item that this group will not run.
func (b *Batch) routeSlots(items []item) {
	var deadline time.Time
	state, routes, split := b.Route.ShardState(), b.Route.Routes(), false
	for i := range items {
		it := &items[i]
		if it.isReply() || it.outcome != nil {
			continue
		}
		scope, err := it.scope()
		switch {
		case err != nil && b.splits(it):
			err, split = errElsewhere, true
		case err != nil && it.decl == nil:
			err = b.Route.CrossSlot(b.declOf("EXEC"), err)
		case err != nil:
			err = b.Route.CrossSlot(it.decl, err)
		case routes && scope.Keyed && !state.Settled(scope.Slot) && state.Access(scope.Slot) == shard.Foreign:
			err = errElsewhere
		}
		if err == nil {
			err = b.awaitScope(scope, it.logged(), &deadline)
		}
		if err != nil {
			it.outcome, it.proposal, it.proposed = &outcome{err: err}, -1, nil
			b.routing.active = b.routing.active || b.isRouted(it)
		}
	}
	if b.routing.active && (split || state != b.Route.ShardState()) {
		b.routeAll(items)
	}
}

func (b *Batch) declOf(name string) *spec.Command {
	return b.cfg.Recorder.Catalog.Find([][]byte{[]byte(name)})
}

// awaitScope returns nil once this group serves a scope. It sets a zero deadline when it first needs one.
func (b *Batch) awaitScope(scope spec.Scope, write bool, deadline *time.Time) error {
	if b.refusedSlots != nil && scope.Keyed && b.refusedSlots[scope.Slot] != nil { // even a nil map costs a call
		return b.refusedSlots[scope.Slot]
	}
	state := b.Route.ShardState()
	if guard.Serves(state, scope, write) {
		return nil
	}
	if deadline.IsZero() {
		*deadline = b.Route.MoveDeadline(time.Now())
		if state.Status == shard.Waiting || state.Status == shard.Recovered {
			_, _ = b.awaitLevel(true) // the group may be active, and this node behind
		}
	}
	err := b.Route.AwaitScope(b.Session.Context(), scope, write, *deadline)
	if err != nil && scope.Keyed {
		b.refuseSlot(scope.Slot, err)
	}
	return err
}

// routeWatch returns nil once this group serves the keys of a WATCH.
func (b *Batch) routeWatch(keys [][]byte) error {
	var scope spec.Scope
	if slices.ContainsFunc(keys, func(key []byte) bool { return scope.AddKey(key) != nil }) {
		if err := b.Route.CrossSlot(b.declOf("WATCH"), resp.ErrCrossSlot); err != nil {
			return err
		}
	}
	return b.awaitScope(scope, false, new(time.Time))
}

// replyWithOutcome answers an item that has an outcome.
func (b *Batch) replyWithOutcome(it *item) {
	switch o := it.outcome; {
	case b.isRouted(it):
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
	scope, _ := it.scope()
	var err error
	b.waitBetweenReplies(func() { err = b.awaitScope(scope, false, &b.rereadDeadline) })
	if it.rereads++; err == nil && it.rereads > maxAttempts {
		err = resp.ErrSlotNotServed
	}
	if err == nil {
		b.readOne(it)
		return
	}
	it.outcome = &outcome{err: err}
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

// resubmitUnserved routes and proposes the unserved items again, until none is left.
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
		b.routeSlots(b.items)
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
		scope, _ := it.scope()
		if r.err != nil || b.unserved(it) || !it.logged() && held[scope.Slot] { // a frozen slot still serves reads
			held[scope.Slot], pending = true, append(pending, it)
		} else {
			it.outcome = &outcome{reply: bytes.Clone(reply)}
			b.recordErrors(b.items[i:i+1], it, reply)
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

// waitUnserved reports whether the parked command's wait has ended because of its slot.
func (b *Batch) waitUnserved() bool {
	return errors.Is(b.results.list[0].err, fsm.ErrUnserved) || b.unserved(&b.items[0])
}

// retryUnservedWait is like retryWait, for a command that was not served.
func (b *Batch) retryUnservedWait(wait *block.Wait, reason *block.Reason) (waiting bool) {
	state := &b.blocking
	b.results.list[0] = result{} // nothing was consumed
	state.parked[0].Commands[0].Unserved = false
	if *reason != block.Served {
		return false
	}
	if b.routeSlots(b.items); b.items[0].outcome != nil {
		b.items[0].proposed, state.parked, state.enabled = state.parked[0].Commands, nil, true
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
