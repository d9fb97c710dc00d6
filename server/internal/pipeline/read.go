package pipeline

import (
	"errors"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/route"
)

// freshnessInterval is how often a node runs a read barrier while clients use RAFT.LEVEL LOCAL, so
// that it can report how stale its state is.
const freshnessInterval = 100 * time.Millisecond

// read answers a batch without writes from the local state machine, after one shared barrier.
func (b *Batch) read() {
	ps := b.buildInScratch()
	if len(ps) == 0 {
		b.writeReplies(b.replyUnproposed)
		return
	}
	now, err := b.awaitLevel(b.Route.ReadsLocally())
	b.endBarrier()
	if err != nil {
		b.refuseAll(err)
		return
	}
	if b.usersChanged() {
		b.barrier = sharedBarrier{done: true, now: now}
		b.writeReplies(b.readOne)
		return
	}
	b.writeReplies(func(it *item) {
		switch {
		case it.proposal < 0:
			it.txn.writeReply(b.Out.Replies, nil)
		case it.txn != nil:
			b.readTransaction(it, &ps[it.proposal].Proposal, now)
		case it.last:
			if err := b.readProposal(it, &ps[it.proposal].Proposal, now); err != nil {
				forProposal(b.items, it.proposal, func(it *item) { b.refuse(it, err) })
			}
		}
	})
}

// readProposal runs a read-only proposal and writes the replies directly to the output. it must be
// the proposal's last item.
func (b *Batch) readProposal(it *item, p *api.Content, now int64) error {
	w := b.Out.Replies
	mark := w.Mark()
	err := b.readAtLevel(p, now, w)
	if err == nil {
		b.recordErrors(b.items, it, w.Bytes()[mark:])
	}
	return err
}

// readTransaction answers an EXEC without writes.
func (b *Batch) readTransaction(it *item, p *api.Content, now int64) {
	if !it.txn.HasLocal() {
		if err := b.readProposal(it, p, now); err != nil {
			b.refuse(it, err)
		}
		return
	}
	w := resp.NewWriter(it.proto, nil)
	b.reader = it.txn.Reader
	err := b.readAtLevel(p, now, w)
	if b.reader = nil; err != nil {
		b.refuse(it, err)
		return
	}
	b.recordErrors(b.items, it, w.Bytes())
	it.txn.writeReply(b.Out.Replies, w.Bytes())
}

// SyncKeys prepares the local state for WATCH to read the versions of keys. It is linearizable at
// every read level, works wherever a GET would, and removes keys that have expired. If routed is
// set, another group has the versions.
func (b *Batch) SyncKeys(decl *spec.Command, keys [][]byte) (routed bool, err error) {
	if b.Route.ChecksSlots() {
		c := route.Command{Decl: decl}
		for i := 0; i < len(keys) && c.CrossSlot == nil; i++ {
			c.CrossSlot = c.AddKey(keys[i])
		}
		if placement, err := b.Gate.AwaitOnce(b.Session.Context(), c); !placement.InGroup() {
			return err == nil, err
		}
	}
	local := b.Route.ReadsLocally()
	if b.Refusal == nil || local && isNotLeader(b.Refusal) {
		now, err := b.readBarrier(local)
		if err == nil {
			watches := make([]api.Watch, len(keys))
			for i, key := range keys {
				watches[i] = api.Watch{DB: b.db(), Key: key}
			}
			err = b.readAt(&api.Content{Atomic: true, Watches: watches}, now, nil)
		}
		if err == nil {
			return false, nil
		}
		if errors.Is(err, fsm.ErrUnserved) { // the slot has just left
			return b.SyncKeys(decl, keys)
		}
		b.Refusal = err
	}
	return false, b.Route.WireError(b.Refusal, keys[0])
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

// CatchUp implements route.Node.
func (b *Batch) CatchUp() { _, _ = b.awaitLevel(true) }

// LastReading reports how the session's last read was served.
func (b *Batch) LastReading() api.Reading { return b.reading }

// awaitLevel waits until the local state is recent enough for the session's read level, and returns
// the time to read at.
func (b *Batch) awaitLevel(allowFollower bool) (now int64, err error) {
	if level := b.Route.Level(); level.Kind != api.Linearizable {
		if b.remote != nil { // this node may lack what the client has seen of its slots in other groups
			if err := b.remote.CatchUp(func() error { _, err := b.readBarrier(true); return err }); err != nil {
				return 0, err
			}
		}
		renew := freshnessInterval
		if level.Kind == api.Bounded {
			renew = level.Bound / 2 // renew early, so that a client that reads steadily never waits
		}
		f, err := b.cfg.Barriers.Freshness(renew)
		switch {
		case err != nil:
			return 0, err
		case level.Kind == api.Unbounded:
			b.reading = api.Reading{Kind: api.Unbounded, Age: f.Age}
			if due, ok := b.cfg.Machine.NextDue(); ok { // only the leader may expire keys
				return min(f.Now, due-1), nil
			}
			return f.Now, nil
		case f.Age >= 0 && f.Age <= level.Bound:
			b.reading = api.Reading{Kind: api.Bounded, Age: f.Age}
			return f.Then, nil
		}
	}
	b.reading = api.Reading{}
	return b.readBarrier(allowFollower)
}

// readBarrier waits until this node has applied everything acknowledged before the call.
func (b *Batch) readBarrier(allowFollower bool) (now int64, err error) {
	if allowFollower {
		now, err = b.cfg.Barriers.FollowerBarrier(b.Session.Context())
	} else {
		now, err = b.cfg.Barriers.ReadBarrier(b.Session.Context())
	}
	if err == nil { // the group may have just regained its leader, and have missed changes to the users
		err = b.cfg.Auth.AwaitHome(b.Session.Context())
	}
	return now, err
}

// readAtLevel reads at the time returned by awaitLevel. If a key has expired by then but the log
// has not recorded that yet, a read at the local level uses the log's latest timestamp instead of
// waiting.
func (b *Batch) readAtLevel(p *api.Content, now int64, w *resp.Writer) error {
	if b.Tracker.scripts {
		defer b.Tracker.flushIfOvertaken(p)
	}
	if b.Route.Level().Kind != api.Unbounded {
		return b.readAt(p, now, w)
	}
	if err := b.readMachine(p, now, w); !errors.Is(err, fsm.ErrTickNeeded) {
		return err
	}
	return b.readMachine(p, 0, w)
}

// readAt reads at the time returned by a barrier. If a key has expired by then but the log has not
// recorded that yet, readAt first waits for an entry with a later timestamp.
func (b *Batch) readAt(p *api.Content, now int64, w *resp.Writer) error {
	if hasScript(p) {
		ctx := b.Session.Context()
		select {
		case b.cfg.ScriptReads <- struct{}{}:
			defer func() { <-b.cfg.ScriptReads }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for range 3 { // one Tick is enough unless a snapshot is installed in between
		err := b.readMachine(p, now, w)
		if !errors.Is(err, fsm.ErrTickNeeded) {
			return err
		}
		if err := b.cfg.Barriers.Tick(b.Session.Context(), now); err != nil {
			return err
		}
	}
	return api.ErrOverloaded
}

// hasScript reports whether a read-only proposal runs a script.
func hasScript(p *api.Content) bool {
	for i := range p.Commands {
		if p.Commands[i].Caller != nil {
			return true
		}
	}
	return false
}

// forProposal calls f for each item carried by the proposal with the given index.
func forProposal(items []item, proposal int, f func(*item)) {
	for i := range items {
		if it := &items[i]; it.proposal == proposal {
			f(it)
		}
	}
}
