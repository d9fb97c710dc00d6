package pipeline

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/block"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// This file passes the items that slots.go would redirect to the router, if the client does not follow redirects.
// They are sent before the batch's other items run, so all groups work at the same time.

// errElsewhere is the outcome of an item that the router runs. Any other *api.MovedError has the same effect.
var errElsewhere error = &api.MovedError{}

const (
	errRoutedLogin  resp.Error = "EXECABORT Transaction discarded because of: with several groups, a transaction cannot change the user"
	errRoutedSearch resp.Error = "EXECABORT Transaction discarded because of: with several groups, a transaction cannot search"
)

// routing is a Batch's use of the router.
type routing struct {
	client *router.Client // nil until the first call
	active bool           // the batch in progress has items for the router
	calls  []*router.Call // those of its items that were sent
	splits splitMemory
}

// isRouted reports whether the router runs the item.
func (b *Batch) isRouted(it *item) bool {
	return it.outcome != nil && (it.outcome.call != nil || IsMoved(it.outcome.err) && b.Route.Routes())
}

// IsMoved reports whether a command was refused because another group owns its slot.
func IsMoved(err error) bool {
	_, moved := errors.AsType[*api.MovedError](err)
	return moved
}

// splits reports whether the router runs an item that uses several slots.
func (b *Batch) splits(it *item) bool {
	return it.decl != nil && it.decl.SplitsBySlot && it.decl.Prefix == nil && b.Route.SplitsCrossSlot()
}

// routeAll passes every item with keys to the router, which runs those of this group through a loopback. That keeps the
// order within a slot if the batch has a split command, or if slots have moved while it was routed.
func (b *Batch) routeAll(items []item) {
	for i := range items {
		if it := &items[i]; !it.isReply() && it.outcome == nil {
			if scope, _ := it.scope(); scope.Keyed {
				it.outcome, it.proposal, it.proposed = &outcome{err: errElsewhere}, -1, nil
			}
		}
	}
}

// sendRouted sends the items for the router that have not been sent.
func (b *Batch) sendRouted() {
	from := len(b.routing.calls)
	for i := range b.items {
		b.addCall(&b.items[i])
	}
	b.sendCalls(from)
}

// addCall gives an item for the router its call, or the error that prevents it.
func (b *Batch) addCall(it *item) {
	if !b.isRouted(it) || it.outcome.call != nil {
		return
	}
	if b.In == nil && len(b.routing.calls) == 0 && b.Refusal == nil {
		b.Refusal = b.confirmLogin()
	}
	call, err := b.newCall(it)
	if it.outcome = (&outcome{err: err, call: call}); err == nil {
		b.routing.calls = append(b.routing.calls, call)
	}
}

func (b *Batch) sendCalls(from int) {
	if calls := b.routing.calls[from:]; len(calls) > 0 {
		b.Router().Send(b.Session.Context(), calls...)
	}
}

// confirmLogin checks the credentials of an HTTP request against the latest users, which no other node can do.
func (b *Batch) confirmLogin() error {
	if _, err := b.readBarrier(true); err != nil {
		return err
	}
	return b.Identity.Revalidate()
}

func (b *Batch) newCall(it *item) (*router.Call, error) {
	if b.Refusal != nil {
		return nil, b.Refusal
	}
	if b.routing.splits.refused {
		return nil, api.ErrOverloaded
	}
	caller := b.Caller()
	caller.DB, caller.Proto, caller.NoTouch = it.db, it.proto, b.noTouch
	caller.NoWait = b.chain.state == chainRouted // also for the items before the chain, so that they share its commit
	// A node that lags behind the one that sends the invalidations could return an invalidated value. As in one group,
	// the reads of a batch that writes are linearizable too.
	if it.tracked || caller.Level.Kind != api.Linearizable && b.writes && b.modifies() {
		caller.Level = api.Level{}
	}
	var call *router.Call
	var err error
	switch scope, crossSlot := it.scope(); {
	case it.txn != nil:
		call, err = b.newTransactionCall(it.txn, caller, scope.Slot)
	case crossSlot != nil:
		if err = b.routing.splits.reserve(b.Session.Context(), b.cfg.LargeCommands, b.Evict, router.SplitCharge(it.decl, it.args)); err == nil {
			call, err = router.Split(caller, it.decl, it.args)
		}
	default:
		call = router.NewCall(caller, scope.Slot, it.args, catalog.Modifies(it.decl))
		call.ShortReply = hasShortReply(it.decl, it.args)
	}
	if err == nil && b.refusedSlots != nil {
		for slot := range call.Slots() {
			if err := b.refusedSlots[slot]; err != nil && !IsMoved(err) {
				b.refuseSlotsOf(call, err)
				return nil, err
			}
		}
	}
	return call, err
}

// refuseSlotsOf keeps the rest of the pipeline from overtaking a call that has failed.
func (b *Batch) refuseSlotsOf(call *router.Call, err error) {
	for slot := range call.Slots() {
		b.refuseSlot(slot, err)
	}
}

func (b *Batch) newTransactionCall(t *Transaction, caller router.Caller, slot int) (*router.Call, error) {
	if t.Reader != nil || t.Applied != nil {
		return nil, errRoutedSearch
	}
	routed := &router.Transaction{Watches: t.watches, Commands: make([]router.Queued, 0, t.dataCount)}
	for q, account := range t.withAccounts(b.Identity.Account()) {
		if account.Name != b.Identity.Account().Name {
			return nil, errRoutedLogin
		}
		routed.Commands = append(routed.Commands, router.Queued{Args: q.Args, DB: q.DB, Proto: q.proto})
	}
	return router.NewTransaction(caller, slot, routed, t.Writes), nil
}

// Caller returns the client's state for a routed command.
func (b *Batch) Caller() router.Caller {
	return router.Caller{
		Login: b.Identity.Credentials(), Name: b.Info.Name(), DB: b.db(), Proto: b.Out.Replies.Proto(),
		Level: b.Route.Level(), NoTouch: b.Info.NoTouch.Load(), NoBlock: b.In == nil,
	}
}

// Router returns the session's client of the router.
func (b *Batch) Router() *router.Client {
	if b.routing.client == nil {
		killed := b.Session.Context()
		if b.In == nil { // an HTTP request's context may end while its caller still awaits the outcome of a write
			killed = conn.HTTPConnOf(killed).Context()
		}
		b.routing.client = b.cfg.Router.NewClient(killed, tunnel.Origin{ID: b.Info.ID(), Addr: b.Identity.Address()}, b.Relayed.Set)
	}
	return b.routing.client
}

// catchUpWithRouted waits until this node has all that the client has seen of its slots in other groups.
func (b *Batch) catchUpWithRouted() error {
	return b.routing.client.CatchUp(func() error {
		_, err := b.readBarrier(true)
		return err
	})
}

// AwaitCurrent runs the batch and then a read barrier. An error also fails the rest of the pipeline.
func (b *Batch) AwaitCurrent() error {
	if b.Flush(); b.Refusal == nil {
		_, b.Refusal = b.readBarrier(true)
	}
	if b.Refusal != nil {
		b.Failure = b.Refusal
	}
	return b.Refusal
}

// CloseRouter ends the session's routed sessions in other groups.
func (b *Batch) CloseRouter() {
	if b.routing.splits.release(); b.routing.client != nil {
		b.routing.client.Close()
		b.routing = routing{}
	}
}

// onlyRouted reports whether every data command of the batch has an outcome, or will get one from the router.
func (b *Batch) onlyRouted() bool {
	return !slices.ContainsFunc(b.items, func(it item) bool { return it.outcome == nil && !it.isReply() })
}

// settleRouted runs before the batch's replies. As for this group's keys, the invalidations that the batch's writes have
// caused must be out by then.
func (b *Batch) settleRouted() {
	if b.blocking.enabled {
		return
	}
	b.sendRouted()
	if b.writes && len(b.routing.calls) > 0 {
		if b.Router().SettleWrites(b.Session.Context()); b.Chained() {
			b.Router().Settle(b.Session.Context())
		}
		b.syncChanges(b.routing.calls...)
	}
	if b.chain.state == chainRouted {
		b.settleRoutedChain()
	}
}

func (b *Batch) syncChanges(calls ...*router.Call) {
	if b.Tracker.table.Active() {
		b.cfg.Changes.Sync(b.Session.Context(), calls)
	}
}

// replyRouted answers an item that the router runs.
func (b *Batch) replyRouted(it *item) {
	b.routing.active = true
	if b.blocking.enabled {
		b.blockRouted(it)
		return
	}
	if it.outcome.call == nil { // its slot has left during the read
		from := len(b.routing.calls)
		b.addCall(it)
		b.sendCalls(from)
	}
	if it.outcome.call == nil {
		b.replyWithOutcome(it)
		return
	}
	reply, err := b.Router().Reply(b.Session.Context(), it.outcome.call)
	b.writeRouted(it, reply, err)
}

// writeRouted writes the outcome of a routed item.
func (b *Batch) writeRouted(it *item, reply []byte, err error) {
	defer b.Router().Release()
	defer b.cfg.Buffers.EndRead(nil, b.Out)
	call := it.outcome.call
	if err != nil {
		b.refuseSlotsOf(call, err)
		b.noteRoutedFailure(err)
		b.reject(it, err)
		return
	}
	if level := b.Route.Level(); !it.modifies() && level.Kind != api.Linearizable {
		b.reading = api.Reading{Kind: level.Kind, Age: level.Bound}
		if level.Kind == api.Unbounded {
			b.reading.Age = -1
		}
	}
	if t := b.Tracker; it.tracked && (t.scripts || !b.cfg.Changes.Covers(call)) { // only the other group knows a script's keys
		t.table.Flush(t.client)
	}
	if it.txn == nil {
		b.recordError(it.decl, nil, reply)
		b.Out.Replies.Raw(reply)
		return
	}
	if mayContainError(reply) {
		b.recordTransactionErrors(it, reply)
	}
	if it.aborted = isNull(reply); it.txn.HasLocal() {
		reply = slices.Clone(reply) // a session command may use the router again
	}
	it.txn.writeReply(b.Out.Replies, reply)
}

// noteRoutedFailure records a failed call. A write with an unknown outcome may still be on its way at one node while
// the next goes through another, so the connection is closed after this pipeline to keep its commands in order.
func (b *Batch) noteRoutedFailure(err error) {
	if b.Failure = err; errors.Is(err, api.ErrUnknownOutcome) {
		b.Route.Misroute()
	}
}

// blockRouted runs a blocking command in another group.
func (b *Batch) blockRouted(it *item) {
	if b.Session.FlushOutput() != nil {
		b.drop(it)
		return
	}
	b.mark = 0
	if len(it.proposed) > 0 {
		it.args = it.proposed[0].Args // keep the ID that "$" was resolved to
	}
	call, err := b.newCall(it)
	if it.outcome, it.proposed = (&outcome{err: err, call: call}), nil; err != nil {
		b.replyWithOutcome(it)
		return
	}
	b.showBlocked(it)
	b.memory.Release()
	var reply []byte
	var reason block.Reason
	b.waitBetweenReplies(func() { reply, reason, err = b.awaitRouted(it, call) })
	if errors.Is(err, context.Canceled) {
		b.replyUnserved(it, reason)
	} else {
		b.writeRouted(it, reply, err)
	}
}

// awaitRouted blocks the client until the call has an outcome. If the wait ends first, it cancels the call.
func (b *Batch) awaitRouted(it *item, call *router.Call) (reply []byte, reason block.Reason, err error) {
	ctx, cancel := context.WithCancel(b.Session.Context())
	defer cancel()
	client, until, settled := b.Router(), b.blocking.deadline, make(chan struct{})
	wait := it.newWait()
	wait.Settled = settled
	reason = b.Waiter.Block(wait, 0, func(served func()) func() { // the other group times it out
		go func() {
			reply, err = client.Block(ctx, call, until)
			close(settled)
			served()
		}()
		return cancel
	})
	if err == nil {
		b.syncChanges(call)
	}
	return reply, reason, err
}

// endRouted frees what the batch's routed items hold.
func (b *Batch) endRouted() {
	if c := b.routing.client; c != nil {
		c.End()
	}
	if b.routing.splits.refused && b.Refusal == nil { // not earlier, because it would fail the items before the refused one
		b.Refusal = api.ErrOverloaded
	}
	b.routing.splits.release()
	b.routing.active, b.routing.calls = false, nil
}

// UseRouter calls use for a session command that needs other groups. If key is nil, the command concerns all slots.
// It keeps the pipeline's order: it fails if an earlier command for its slots has, and its own failure fails the later
// commands for the key's slot.
func (b *Batch) UseRouter(key []byte, use func(context.Context, *router.Client, router.Caller) error) error {
	slots := shard.All()
	if key != nil {
		slots = shard.Range{First: resp.Slot(key), Last: resp.Slot(key)}
	}
	err := b.Refusal
	for slot, refusal := range b.refusedSlots {
		if err == nil && slots.Contains(slot) && !IsMoved(refusal) {
			err = refusal
		}
	}
	if err == nil && b.In == nil {
		err = b.confirmLogin()
	}
	if err != nil {
		b.Failure = err
		return err
	}
	if b.routing.active = true; !b.flushing { // otherwise the batch ends the calls
		defer b.endRouted()
	}
	err = use(b.Session.Context(), b.Router(), b.Caller())
	if _, isReply := errors.AsType[resp.Error](err); err == nil || isReply {
		return err
	}
	if b.noteRoutedFailure(err); key != nil {
		b.refuseSlot(slots.First, err)
	}
	return err
}

// ReadHeld runs a read without keys at the session's level, and returns the slots that the group held meanwhile. Unless
// slot is negative, the group must own it.
func (b *Batch) ReadHeld(slot int, read func() (shard.Table, error)) (shard.Table, error) {
	now, err := b.awaitLevel(true)
	if err == nil && slot >= 0 {
		err = b.awaitScope(spec.Scope{Slot: slot, Keyed: true}, false, new(time.Time))
	}
	if due, ok := b.cfg.Machine.NextDue(); err == nil && ok && due <= now && b.Route.Level().Kind != api.Unbounded {
		err = b.cfg.Barriers.Tick(b.Session.Context(), now)
	}
	if err == nil && b.cfg.Buffers.LimitsReads() {
		err = b.beginQuery()
	}
	if err != nil {
		return nil, err
	}
	return read()
}

// Resolve returns the arguments of a blocking read with each "$" replaced by its stream's last ID.
func (b *Batch) Resolve(decl *spec.Command, args [][]byte) ([][]byte, error) {
	key, _ := spec.FirstKey(decl, args)
	p := api.Content{DB: b.db(), Commands: []api.Command{{Args: args, Read: true}}}
	_, err := b.ReadHeld(resp.Slot(key), func() (shard.Table, error) {
		b.probe(&p)
		return nil, nil
	})
	return p.Commands[0].Args, err
}
