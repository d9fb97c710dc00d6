// Package write implements the write path. The Proposer batches proposals into log entries (group
// commit), and the Outbox holds each proposal until its outcome is known. Followers forward to the
// leader. The package does not apply entries.
package write

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/internal/blocking"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Proposer batches proposals into log entries, and ensures that every proposal gets an outcome. It keeps
// one entry in flight, or several if the followers are distant (overlap.go).
type Proposer struct {
	State      *replica.State
	Tasks      *task.Group
	Log        *slog.Logger
	Machine    *fsm.Machine
	EntrySteps int64 // work budget of an entry; 0 means the default
	LeaderWait time.Duration
	OnBatch    func(proposals int) // may be nil

	Clock      *clock.Clock
	Disk       *replica.DiskHealth
	Peers      Peers
	Leadership Leadership
	Lifecycle  Lifecycle
	Outbox     *Outbox
	Audience   Audience
	Evictor    Evictor // nil disables eviction

	wantedLogClock atomic.Int64 // the log clock value that a reader is waiting for
	entryScale     atomic.Int32 // see entrysize.go
	tickC          chan struct{}
	hold           atomic.Pointer[hold]

	finished chan *Inflight // overlapping entries that have an outcome

	// Owned by the Run goroutine.
	window  window
	replies []*resp.Writer // free list of reply buffers
	encoded []byte         // scratch buffer for encoding
}

// Init prepares the internal state. It must be called once, after the exported fields are set.
func (p *Proposer) Init() {
	p.tickC = make(chan struct{}, 1)
	p.finished = make(chan *Inflight, maxOverlapping)
}

// Submit queues proposals to be committed in the given order.
func (p *Proposer) Submit(ps []api.Proposal) {
	if err := p.checkWritable(ps); err != nil {
		failAll(ps, err)
		return
	}
	p.Outbox.Queue.Add(ps, time.Now().Add(p.LeaderWait))
}

func failAll(ps []api.Proposal, err error) {
	for i := range ps {
		ps[i].Done(nil, err)
	}
}

// checkWritable returns an error if this node cannot accept proposals. On a full disk, it accepts
// those that begin with a delete or a change of metadata.
func (p *Proposer) checkWritable(ps []api.Proposal) error {
	if p.Tasks.Ctx.Err() != nil {
		return api.ErrShutdown
	}
	if err := p.Leadership.CheckLeader(); err != nil {
		return err
	}
	if p.Disk.RejectsWrites() && (len(ps) == 0 || p.Disk.QuorumFull.Load() || p.effectOf(&ps[0].Proposal) == mayAdd || p.State.Raft.Load() == nil) {
		return api.ErrDiskFull
	}
	return nil
}

// Run is the group commit loop. Proposals that arrive while an entry is in flight share the next
// entry.
func (p *Proposer) Run() {
	defer p.awaitOverlapping()
	for p.Tasks.Ctx.Err() == nil {
		runtime.Gosched() // let runnable clients submit first and share the entry
		p.awaitSpace()
		p.awaitHold()
		changed := p.State.Changed.C()
		if p.step() {
			continue
		}
		select {
		case f := <-p.finished:
			p.retire(f)
		case <-p.Outbox.Queue.Ready():
		case <-p.Outbox.Waiters.Wake():
		case <-p.tickC:
		case <-changed:
		case <-p.Tasks.Ctx.Done():
		}
	}
}

// step proposes at most one entry. It returns false if nothing can be done until an event occurs.
func (p *Proposer) step() bool {
	if p.mayOverlap() {
		return p.proposeOverlapping()
	}
	if p.window.open > 0 {
		p.awaitOverlapping()
		return true
	}
	wanted := p.hasWork()
	if !wanted && !p.Outbox.Waiters.Any() || !p.mayPropose() || !wanted {
		return false
	}
	start := time.Now()
	p.window.exclusive = false
	p.proposeOne()
	took := time.Since(start)
	p.Outbox.linger.Await(p.Tasks.Ctx, took)
	p.Outbox.blockedLinger.Await(p.Tasks.Ctx, took)
	return true
}

// hasWork reports whether there is anything to propose.
func (p *Proposer) hasWork() bool {
	return p.Outbox.Queue.Len() > 0 || p.logClockBehind() || p.Outbox.Waiters.Due() && !p.Disk.RejectsWrites()
}

// mayPropose reports whether this node can propose now. An uninitialized node bootstraps first. If
// another node leads, all pending proposals are redirected to it.
func (p *Proposer) mayPropose() bool {
	if p.State.Identity().State == datadir.Uninitialized {
		if !p.hasWork() || !p.Lifecycle.Standalone() {
			return false
		}
		if err := p.Lifecycle.Bootstrap(); err != nil {
			p.Log.Error("cannot bootstrap a cluster", "error", err)
			p.Outbox.Queue.Refuse(p.Outbox.Queue.TakeAll(), api.ErrNoLeader)
		}
		return false
	}
	if _, ok := p.Leadership.Serving(); ok {
		return !p.Outbox.paused.Load() && !p.Outbox.sealed.Load()
	}
	if err := p.Leadership.CheckLeader(); err != nil {
		p.Outbox.rejectAll(err)
	}
	return false
}

// proposeOne proposes the next entry and waits for its outcome.
func (p *Proposer) proposeOne() {
	items := p.rejectUnsupported(p.Outbox.Queue.Take(p.EntrySize()))
	if p.Disk.RejectsWrites() {
		items = p.admitToReserve(items)
	} else {
		p.Disk.ResetOverdraft()
	}
	if len(items) != 1 || !p.needsChunking(items[0]) {
		p.proposeWhole(items)
		return
	}
	if p.Outbox.Waiters.Due() { // serve blocked clients first; hundreds of chunks may follow
		p.proposeWhole(nil)
	}
	p.proposeChunk(items[0])
}

// proposeWhole proposes items in one entry, together with the blocked commands that they may
// unblock, and waits for the outcome.
func (p *Proposer) proposeWhole(items []*batch.Item) {
	waiters := p.pickWaiters(items)
	if len(items) == 0 && len(waiters) == 0 && !p.logClockBehind() {
		return
	}
	p.send(p.newEntry(waiters, items))
}

// pickWaiters returns the blocked commands that an entry containing items may serve.
func (p *Proposer) pickWaiters(items []*batch.Item) (ws []*blocking.Waiter) {
	if !p.Outbox.Waiters.Any() || p.Disk.RejectsWrites() {
		return nil
	}
	// An earlier entry had so many bytes of replies that it postponed some blocked clients. Pause, so that the served
	// clients can read their replies, or be disconnected, before more are produced.
	if burst := p.Outbox.burst.Swap(0); burst != 0 {
		const maxPause = 100 * time.Millisecond
		sleep.For(p.Tasks.Ctx, min(time.Duration(float64(time.Second)*float64(burst)/float64(max(p.freeMemory(), burst))), maxPause))
	}
	p.Machine.Serving(p.Clock.Now(), func(serves func(db int, w *fsm.Wait, i int) int) {
		ws = p.Outbox.Waiters.Pick(serves, func(fill func(fsm.Fill)) {
			for _, it := range items {
				p.Machine.Fills(&it.Proposal.Proposal, fill)
			}
		})
	})
	return ws
}

// send submits an entry to Raft and waits for its outcome.
func (p *Proposer) send(f *Inflight) {
	p.commit(f, func() {})
	p.learn(f)
}

// commit submits an entry to Raft, calls submitted once its position among this node's entries is
// fixed or it is certain to get none, and waits until f.done is closed.
//
// commit checks the leases for the last time. The process may be paused right after that check, but the entry still
// precedes all later writes. Later writes at this node wait for submitted. Later writes at another node need another
// leader, and PinTerm keeps the entry out of any term that follows that leader's.
func (p *Proposer) commit(f *Inflight, submitted func()) {
	r := p.State.Raft.Load()
	f.proposed = time.Now()
	p.Outbox.trans.PinTerm()
	release := func() {
		p.Outbox.trans.UnpinTerm()
		submitted()
	}
	p.Outbox.add(f)
	if p.Outbox.paused.Load() || !f.leasesValid() { // checked after add, so that no entry is appended once Drain has returned
		release()
		p.Outbox.requeue(f)
		return
	}
	var future raft.ApplyFuture
	err := r.Do(func() raft.Future {
		future = r.Apply(f.data, p.LeaderWait)
		release()
		return future
	})
	if future == nil {
		release()
	}
	switch {
	case err == nil:
		p.await(f, replica.OutcomeTimeout)
	case notAppended(err):
		p.Outbox.requeue(f)
		sleep.For(p.Tasks.Ctx, time.Millisecond) // give hashicorp/raft's state time to catch up
	case errors.Is(err, raft.ErrLeadershipLost):
		p.resolve(f, future.Index())
	default:
		p.Outbox.abort(f, api.ErrUnknownOutcome)
	}
}

// learn adapts to the outcome of an entry, and reuses its buffers if the applier has replied.
func (p *Proposer) learn(f *Inflight) {
	if f.replied {
		p.window.observe(f, p.State.Timings.RecentFsync)
		p.resizeEntries(f)
		p.recycleWriters(f)
	}
}

// newEntry builds an entry with the blocked commands first.
func (p *Proposer) newEntry(waiters []*blocking.Waiter, items []*batch.Item) *Inflight {
	f := &Inflight{waiters: waiters, items: items, done: make(chan struct{})}
	n := len(waiters) + len(items)
	ps := make([]entry.Proposal, 0, n)
	f.Writers = make([]*resp.Writer, 0, n)
	add := func(it *api.Proposal) {
		if ps = append(ps, it.Proposal); it.Lease != nil {
			f.leased = true
		}
		if it.Ticket.Term != 0 && !it.Waits { // the forwarding follower builds the reply
			f.Writers = append(f.Writers, nil)
		} else {
			f.Writers = append(f.Writers, p.writer(it.Proto))
		}
	}
	for _, w := range waiters {
		add(&w.Proposal)
	}
	for _, it := range items {
		add(&it.Proposal)
	}
	p.buildBatch(f, ps)
	if p.OnBatch != nil {
		p.OnBatch(n)
	}
	return f
}

// buildBatch builds and encodes the batch for f.
func (p *Proposer) buildBatch(f *Inflight, ps []entry.Proposal) {
	p.paceWrites(ps)
	f.batch = p.NewBatch(ps)
	f.batch.Subscribers = p.Audience.BeginEntry(f.done)
	p.countReceivers(f)
	p.setBudget(f)
	size := entry.HeadSize + len(f.batch.Receivers)*entry.ReceiversSize
	for i := range f.batch.Proposals {
		size += f.batch.Proposals[i].Size()
	}
	f.data = p.encode(&f.batch, size)
}

// countReceivers records in f's batch what PUBLISH returns in its scripts.
func (p *Proposer) countReceivers(f *Inflight) {
	if !f.batch.Subscribers || !f.batch.CountsReceivers() {
		return
	}
	names := p.Machine.ScriptChannels(f.batch.Proposals)
	if len(names) == 0 {
		return
	}
	if channel, shard := p.Audience.CountReceivers(names, f.done); channel != nil {
		f.batch.SetReceivers(names, channel, shard)
	}
}

// NewBatch returns a batch stamped with the current time.
func (p *Proposer) NewBatch(ps []entry.Proposal) entry.Batch {
	now, ahead, _ := p.Clock.Stamp()
	return entry.Batch{
		Version: p.State.BatchVersion(ps), ID: rand.Uint64(), Now: max(now, p.Machine.Now()), WallOffset: ahead, Proposals: ps,
	}
}

// encode encodes a batch of at most size bytes. The log cache retains the result, so it is
// allocated with little spare capacity. encode, writer and recycleWriters must be called only from the Run
// goroutine.
func (p *Proposer) encode(b *entry.Batch, size int) []byte {
	const large = 64 << 10 // above this size, wasting some capacity is cheaper than copying
	if size >= large {
		return entry.Append(bigcopy.Buffer(size), b)
	}
	p.encoded = entry.Append(p.encoded[:0], b)
	return bytes.Clone(p.encoded)
}

// writer returns an empty writer for one reply.
func (p *Proposer) writer(proto int) *resp.Writer {
	last := len(p.replies) - 1
	if last < 0 {
		return resp.NewWriter(proto, nil)
	}
	w := p.replies[last]
	// Clear the slot, or the backing array would keep the buffer alive even after it has grown large.
	p.replies[last], p.replies = nil, p.replies[:last]
	w.Reset(proto)
	return w
}

// recycleWriters returns a completed entry's reply buffers to the free list.
func (p *Proposer) recycleWriters(f *Inflight) {
	const maxWriters, maxWriterSize = 1024, 16 << 10
	for _, w := range f.Writers {
		if w != nil && len(p.replies) < maxWriters && cap(w.Bytes()) <= maxWriterSize {
			p.replies = append(p.replies, w)
		}
	}
}

// rejectUnsupported fails system commands that the cluster version does not support and returns the
// remaining proposals. It runs between two entries, when the applied version is exact.
func (p *Proposer) rejectUnsupported(items []*batch.Item) (rest []*batch.Item) {
	if p.Machine.Version() >= feature.Newest {
		return items
	}
	return slices.DeleteFunc(items, func(it *batch.Item) bool {
		for i := range it.Commands {
			if !it.System {
				break
			}
			if why := p.Machine.CheckSupported(it.Commands[i].Args); why != nil {
				p.Outbox.Queue.Refuse([]*batch.Item{it}, &api.RefusedError{Reason: why.Error()})
				return true
			}
		}
		return false
	})
}

// notAppended reports whether a raft.Apply error guarantees that the entry was not appended.
func notAppended(err error) bool {
	return errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) ||
		errors.Is(err, raft.ErrLeadershipTransferInProgress) || errors.Is(err, logstore.ErrNoSpace)
}

// await waits for the applier to complete a committed entry, and aborts the entry after limit.
func (p *Proposer) await(f *Inflight, limit time.Duration) {
	select {
	case <-f.done:
		return
	default:
	}
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case <-f.done:
		return
	case <-t.C:
	case <-p.Tasks.Ctx.Done():
	}
	p.Outbox.abort(f, api.ErrUnknownOutcome)
}

// resolve determines the outcome of an entry that was in flight when leadership was lost. If the
// entry is applied locally, the applier replies. If a different entry is applied at its index, the
// proposals are requeued. If an installed snapshot covers the index or the wait times out, the
// outcome is unknown.
func (p *Proposer) resolve(f *Inflight, index uint64) {
	ctx, cancel := context.WithTimeout(p.Tasks.Ctx, replica.OutcomeTimeout)
	defer cancel()
	for {
		moved := p.State.Applied.C()
		seen := p.State.Applied.Index.Load()
		select {
		case <-f.done:
			return
		default:
		}
		if p.State.Applied.Restored.Load() >= index {
			p.Outbox.abort(f, api.ErrUnknownOutcome)
			return
		}
		if seen >= index {
			p.Outbox.requeue(f)
			p.State.Changed.Broadcast()
			return
		}
		select {
		case <-moved:
		case <-f.done:
			return
		case <-ctx.Done():
			p.Outbox.abort(f, p.Outbox.Explain(api.ErrUnknownOutcome))
			return
		}
	}
}

// ProposeSystem commits system commands and waits until they are applied. It returns a RefusedError
// if the state machine rejects them, which can happen when other entries commit after the caller's
// own checks. The commands name the author in ctx as their origin.
func (p *Proposer) ProposeSystem(ctx context.Context, cmds ...entry.Command) error {
	done := make(chan error, 1)
	cmds = slices.Clone(cmds)
	for i := range cmds {
		cmds[i] = api.AuthorOf(ctx).Attribute(cmds[i])
	}
	p.Outbox.Queue.Add([]api.Proposal{{
		Proposal: entry.Proposal{System: true, Commands: cmds},
		Done: func(reply []byte, err error) {
			if why, refused := bytes.CutPrefix(reply, []byte("-ERR ")); err == nil && refused {
				err = api.Refusef("%s", bytes.TrimSpace(why))
			}
			done <- err
		},
	}}, time.Now().Add(p.LeaderWait))
	if p.Machine.Shards() != nil { // the expected clients may be waiting for this step of a move
		p.Outbox.linger.Hurry()
		p.Outbox.blockedLinger.Hurry()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ProposeMarker commits an Audit command. It must be called on the leader.
func (p *Proposer) ProposeMarker(ctx context.Context, nonce, rebuild string) error {
	err := p.ProposeSystem(ctx, system.Audit(nonce, rebuild))
	if _, ok := errors.AsType[*api.NotLeaderError](err); ok {
		return api.ErrNoLeader // makes the caller retry at the new leader
	}
	return err
}

// logClockBehind reports whether a reader is waiting for the log clock to advance.
func (p *Proposer) logClockBehind() bool { return p.wantedLogClock.Load() > p.Machine.Now() }
