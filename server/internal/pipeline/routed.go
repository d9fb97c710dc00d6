package pipeline

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/block"
	"github.com/raftkv/raftkv/server/internal/remote"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/internal/tunnel"
	"github.com/raftkv/raftkv/server/users"
)

// This file passes the routed items to a remote.Sender, and writes their replies. They are sent before the batch's other
// items run, so all groups work at the same time.

const (
	errRoutedLogin  resp.Error = "EXECABORT Transaction discarded because of: with several groups, a transaction cannot change the user"
	errRoutedSearch resp.Error = "EXECABORT Transaction discarded because of: with several groups, a transaction cannot search"
)

// UseRouter calls use for a session command that needs other groups. If key is nil, the command concerns all slots.
// It keeps the pipeline's order: it fails if an earlier command for its slots has, and its own failure fails the later
// commands for the key's slot.
func (b *Batch) UseRouter(key []byte, use func(context.Context, *router.Client, router.Caller) error) error {
	sender := b.sender()
	err := cmp.Or(b.Refusal, sender.Refusal(key))
	if err == nil {
		err = b.confirmLogin()
	}
	if err != nil {
		b.Failure = err
		return err
	}
	if b.routes = true; !b.flushing { // otherwise the batch ends the calls
		defer b.endRouted()
	}
	err = use(b.Session.Context(), sender.Client, b.caller())
	if _, isReply := errors.AsType[resp.Error](err); err != nil && !isReply {
		b.Failure = err
		sender.FailKey(key, err)
	}
	return err
}

// CloseRouter ends the session's routed sessions in other groups.
func (b *Batch) CloseRouter() {
	b.remote.Close()
	b.remote, b.routes = nil, false
}

func (b *Batch) sender() *remote.Sender {
	if b.remote == nil {
		killed := b.Session.Context()
		if b.In == nil { // an HTTP request's context may end while its caller still awaits the outcome of a write
			killed = conn.HTTPConnOf(killed).Context()
		}
		b.remote = &remote.Sender{
			Client: b.cfg.Router.NewClient(killed, tunnel.Origin{ID: b.Info.ID(), Addr: b.Identity.Address()}, b.Relayed.Set),
			Route:  b.Route, Gate: &b.Gate, LargeCommands: b.cfg.LargeCommands, Evict: b.Evict,
		}
	}
	return b.remote
}

// caller returns the client's state for a routed command.
func (b *Batch) caller() router.Caller {
	return router.Caller{
		Login: b.Identity.Credentials(), Name: b.Info.Name(), DB: b.db(), Proto: b.Out.Replies.Proto(),
		Level: b.Route.Level(), NoTouch: b.Info.NoTouch.Load(), NoBlock: b.In == nil,
	}
}

// confirmLogin checks the credentials of an HTTP request against the latest users, which no other node can do.
func (b *Batch) confirmLogin() error {
	if b.In != nil {
		return nil
	}
	if _, err := b.readBarrier(true); err != nil {
		return err
	}
	return b.Identity.Revalidate()
}

// sendRouted sends the routed items that have not been sent. Those that cannot be sent get an error instead.
func (b *Batch) sendRouted() {
	sender := b.sender()
	for i := range b.items {
		it := &b.items[i]
		if !it.isRouted() || it.outcome.call != nil {
			continue
		}
		if len(sender.Calls()) == 0 && b.Refusal == nil {
			b.Refusal = b.confirmLogin()
		}
		if b.makeCall(it) {
			sender.Add(it.outcome.call)
		}
	}
	sender.SendAdded(b.Session.Context())
}

// makeCall gives a routed item its call, and reports whether it could. Otherwise the item's outcome becomes the error.
func (b *Batch) makeCall(it *item) bool {
	r := remote.Request{Caller: b.caller(), Slot: it.command().Slot, Writes: it.modifies()}
	r.Caller.DB, r.Caller.Proto, r.Caller.NoTouch = it.db, it.proto, b.noTouch
	if it.arrived != 0 {
		r.Caller.Age = max(b.cfg.Wall().UnixMilli()-it.arrived, 0)
	}
	r.Caller.NoWait = b.chain.state == chainRouted // also for the items before the chain, so that they share its commit
	// A node that lags behind the one that sends the invalidations could return an invalidated value. As in one group,
	// the reads of a batch that writes are linearizable too.
	if it.tracked || r.Caller.Level.Kind != api.Linearizable && b.writes && b.modifies() {
		r.Caller.Level = api.Level{}
	}
	if it.reports = it.tracked && it.runsScript(); it.reports {
		r.Caller.ReportsReads = true
		b.Tracker.trackDeclared(it)
	}
	if r.Writes && b.Refusal == nil {
		b.Refusal = b.Route.ConfirmRoutedWrite()
	}
	err := b.Refusal
	if it.txn == nil {
		r.Decl, r.Args, r.Split, r.ShortReply = it.decl, it.args, it.outcome.placement == route.Split, hasShortReply(it.decl, it.args)
	} else if err == nil {
		r.Transaction, err = it.txn.routed(b.Identity.Account())
	}
	if err == nil {
		it.outcome.call, err = b.sender().NewCall(b.Session.Context(), &r)
	}
	if err != nil {
		*it.outcome = outcome{placement: route.Refuse, err: err}
	}
	return err == nil
}

// routed returns the form of t in which another group runs it as the given account.
func (t *Transaction) routed(a *users.Account) (*router.Transaction, error) {
	if t.Reader != nil || t.Applied != nil {
		return nil, errRoutedSearch
	}
	routed := &router.Transaction{Watches: t.watches, Commands: make([]router.Queued, 0, t.dataCount)}
	for q, account := range t.withAccounts(a) {
		if account.Name != a.Name {
			return nil, errRoutedLogin
		}
		routed.Commands = append(routed.Commands, router.Queued{Args: q.Args, DB: q.DB, Proto: q.proto})
	}
	return routed, nil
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
	if calls := b.remote.Calls(); b.writes && len(calls) > 0 {
		if b.remote.SettleWrites(b.Session.Context()); b.Chained() {
			b.remote.Settle(b.Session.Context())
		}
		b.syncChanges(calls...)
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
	b.routes = true
	if b.blocking.enabled {
		b.blockRouted(it)
		return
	}
	if it.outcome.call == nil { // its slot has left during the read
		b.sendRouted()
	}
	if it.outcome.call == nil {
		b.replyWithOutcome(it)
		return
	}
	reply, err := b.remote.Reply(b.Session.Context(), it.outcome.call)
	b.writeRouted(it, reply, err)
}

// writeRouted writes the outcome of a routed item.
func (b *Batch) writeRouted(it *item, reply []byte, err error) {
	defer b.remote.Release()
	defer b.cfg.Buffers.EndRead(nil, b.Out)
	call := it.outcome.call
	if err != nil {
		b.Failure = err
		b.remote.Fail(call, err)
		b.reject(it, err)
		return
	}
	if level := b.Route.Level(); !it.modifies() && level.Kind != api.Linearizable {
		b.reading = api.Reading{Kind: level.Kind, Age: level.Bound}
		if level.Kind == api.Unbounded {
			b.reading.Age = -1
		}
	}
	if it.reports && !call.Rejected() {
		reply = b.Tracker.takeReport(reply)
	}
	if t := b.Tracker; it.tracked && !b.cfg.Changes.Covers(call) {
		t.table.Flush(t.client)
	}
	if it.txn == nil {
		b.recordError(it, 0, it.decl, reply)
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
	if it.proposed = nil; !b.makeCall(it) {
		b.replyWithOutcome(it)
		return
	}
	b.showBlocked(it)
	b.memory.Release()
	var reply []byte
	var reason block.Reason
	var err error
	b.waitBetweenReplies(func() { reply, reason, err = b.awaitRouted(it, it.outcome.call) })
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
	client, until, settled := b.remote, b.blocking.deadline, make(chan struct{})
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
	if reason == block.TimedOut && errors.Is(err, context.Canceled) && b.cfg.Machine.RunsAtTimeout(it.args) { // CLIENT UNBLOCK
		reply, err = client.TimeOut(b.Session.Context(), call)
	}
	if err == nil {
		b.syncChanges(call)
	}
	return reply, reason, err
}

// endRouted frees what the batch's routed items hold.
func (b *Batch) endRouted() {
	if b.routes = false; b.remote != nil {
		b.Refusal = cmp.Or(b.Refusal, b.remote.End()) // not earlier, because it would fail the items before the refused one
	}
}
