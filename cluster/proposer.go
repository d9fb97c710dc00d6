package cluster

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
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// proposer batches proposals into log entries, with one entry in flight at a time, and ensures that
// every proposal gets an outcome.
type proposer struct {
	state      *core
	tasks      *taskGroup
	log        *slog.Logger
	machine    *fsm.Machine
	entrySteps int64
	leaderWait time.Duration
	onBatch    func(proposals int)

	clock      *clock.Clock
	disk       *diskHealth
	leadership *tracker
	lifecycle  *lifecycle
	outbox     *outbox
	evictor    Evictor // nil disables eviction

	tick  atomic.Int64 // the log clock value that a reader is waiting for
	tickC chan struct{}

	// Owned by the run goroutine.
	replies []*resp.Writer // free list of reply buffers
	encoded []byte         // scratch buffer for encoding
}

// init prepares the internal state. It must be called once, after the exported fields are set.
func (p *proposer) init() {
	p.tickC = make(chan struct{}, 1)
}

// submit queues proposals to be committed in the given order.
func (p *proposer) submit(ps []api.Proposal) {
	if err := p.checkWritable(); err != nil {
		failAll(ps, err)
		return
	}
	p.outbox.queue.Add(ps, time.Now().Add(p.leaderWait))
}

func failAll(ps []api.Proposal, err error) {
	for i := range ps {
		ps[i].Done(nil, err)
	}
}

// checkWritable returns an error if this node cannot accept proposals.
func (p *proposer) checkWritable() error {
	if p.tasks.ctx.Err() != nil {
		return api.ErrShutdown
	}
	if err := p.leadership.checkLeader(); err != nil {
		return err
	}
	if p.disk.rejectsWrites() {
		return api.ErrDiskFull
	}
	return nil
}

// run is the group commit loop. Proposals that arrive while an entry is in flight share the next
// entry.
func (p *proposer) run() {
	for p.tasks.ctx.Err() == nil {
		runtime.Gosched() // let runnable clients submit first and share the entry
		changed := p.state.changed.C()
		wanted := p.hasWork()
		if (wanted || p.outbox.waiters.Any()) && p.mayPropose() && wanted {
			start := time.Now()
			p.proposeOne()
			took := time.Since(start)
			p.outbox.linger.Await(p.tasks.ctx, took)
			p.outbox.blockedLinger.Await(p.tasks.ctx, took)
			continue
		}
		select {
		case <-p.outbox.queue.Ready():
		case <-p.outbox.waiters.Wake():
		case <-p.tickC:
		case <-changed:
		case <-p.tasks.ctx.Done():
		}
	}
}

// hasWork reports whether there is anything to propose.
func (p *proposer) hasWork() bool {
	return p.outbox.queue.Len() > 0 || p.tickWanted() || p.outbox.waiters.Due() && !p.disk.rejectsWrites()
}

// mayPropose reports whether this node can propose now. An uninitialized node bootstraps first. If
// another node leads, all pending proposals are redirected to it.
func (p *proposer) mayPropose() bool {
	if p.state.identity().State == datadir.Pristine {
		if !p.hasWork() || !p.lifecycle.standalone() {
			return false
		}
		if err := p.lifecycle.bootstrap(); err != nil {
			p.log.Error("cannot found a cluster", "error", err)
			p.outbox.queue.Refuse(p.outbox.queue.TakeAll(), api.ErrNoLeader)
		}
		return false
	}
	if _, ok := p.leadership.serving(); ok {
		return !p.outbox.paused.Load() && !p.outbox.sealed.Load()
	}
	if err := p.leadership.checkLeader(); err != nil {
		p.outbox.rejectAll(err)
	}
	return false
}

// proposeOne proposes the next entry and waits for its outcome.
func (p *proposer) proposeOne() {
	items := p.rejectUnsupported(p.outbox.queue.Take(maxEntry))
	if p.disk.rejectsWrites() {
		items = p.rejectClients(items)
	}
	if len(items) != 1 || !p.needsChunking(items[0]) {
		p.proposeWhole(items)
		return
	}
	if p.outbox.waiters.Due() { // serve blocked clients first; hundreds of chunks may follow
		p.proposeWhole(nil)
	}
	p.proposeChunk(items[0])
}

// proposeWhole proposes items in one entry, together with the blocked commands that they may
// unblock, and waits for the outcome.
func (p *proposer) proposeWhole(items []*batch.Item) {
	waiters := p.pickWaiters(items)
	if len(items) == 0 && len(waiters) == 0 && !p.tickWanted() {
		return
	}
	f := p.newEntry(waiters, items)
	if p.onBatch != nil {
		p.onBatch(len(waiters) + len(items))
	}
	p.send(f)
}

// pickWaiters returns the blocked commands that an entry containing items may serve.
func (p *proposer) pickWaiters(items []*batch.Item) (ws []*blocking.Waiter) {
	if !p.outbox.waiters.Any() || p.disk.rejectsWrites() {
		return nil
	}
	p.machine.Serving(func(serves func(db int, w *fsm.Wait, i int) int) {
		ws = p.outbox.waiters.Pick(serves, func(fill func(fsm.Fill)) {
			for _, it := range items {
				fsm.Fills(&it.Proposal.Proposal, fill)
			}
		})
	})
	return ws
}

// send submits an entry to Raft and waits for its outcome.
func (p *proposer) send(f *inflight) {
	r := p.state.raft.Load()
	p.outbox.inflight.Store(f)
	var future raft.ApplyFuture
	err := r.do(func() raft.Future {
		future = r.Apply(f.data, p.leaderWait)
		return future
	})
	switch {
	case err == nil && p.await(f, outcomeTimeout):
		p.reuse(f)
	case err == nil:
	case notAppended(err):
		p.outbox.requeue(f)
		sleep(p.tasks.ctx, time.Millisecond) // give hashicorp/raft's state time to catch up
	case errors.Is(err, raft.ErrLeadershipLost):
		p.resolve(f, future.Index())
	default:
		p.outbox.abort(f, api.ErrUnknownOutcome)
	}
}

// newEntry builds an entry with the blocked commands first.
func (p *proposer) newEntry(waiters []*blocking.Waiter, items []*batch.Item) *inflight {
	f := &inflight{waiters: waiters, items: items, done: make(chan struct{})}
	n := len(waiters) + len(items)
	ps := make([]entry.Proposal, 0, n)
	f.writers = make([]*resp.Writer, 0, n)
	add := func(it *api.Proposal) {
		ps = append(ps, it.Proposal)
		if it.Ticket.Term != 0 && !it.Waits { // the forwarding follower builds the reply
			f.writers = append(f.writers, nil)
		} else {
			f.writers = append(f.writers, p.writer(it.Proto))
		}
	}
	for _, w := range waiters {
		add(&w.Proposal)
	}
	for _, it := range items {
		add(&it.Proposal)
	}
	p.seal(f, ps)
	return f
}

// seal builds and encodes the batch for f.
func (p *proposer) seal(f *inflight, ps []entry.Proposal) {
	f.batch = p.newBatch(ps)
	p.setBudget(f)
	size := entry.HeadSize
	for i := range f.batch.Proposals {
		size += f.batch.Proposals[i].Size()
	}
	f.data = p.encode(&f.batch, size)
}

// newBatch returns a batch stamped with the current time.
func (p *proposer) newBatch(ps []entry.Proposal) entry.Batch {
	now, ahead, _ := p.clock.Stamp()
	return entry.Batch{
		Version: p.state.batchVersion(ps), ID: rand.Uint64(), Now: max(now, p.machine.Now()), Ahead: ahead, Proposals: ps,
	}
}

// encode encodes a batch of at most size bytes. The log cache retains the result, so it is
// allocated with little spare capacity. Like writer and reuse, encode must be called from the run
// goroutine.
func (p *proposer) encode(b *entry.Batch, size int) []byte {
	const large = 64 << 10 // above this, copying costs more than the spare capacity
	if size >= large {
		return entry.Append(make([]byte, 0, size), b)
	}
	p.encoded = entry.Append(p.encoded[:0], b)
	return bytes.Clone(p.encoded)
}

// writer returns an empty writer for one reply.
func (p *proposer) writer(proto int) *resp.Writer {
	last := len(p.replies) - 1
	if last < 0 {
		return resp.NewWriter(proto, nil)
	}
	w := p.replies[last]
	p.replies = p.replies[:last]
	w.Reset(proto)
	return w
}

// reuse returns a completed entry's reply buffers to the free list.
func (p *proposer) reuse(f *inflight) {
	const maxWriters, maxWriterSize = 1024, 16 << 10
	for _, w := range f.writers {
		if w != nil && len(p.replies) < maxWriters && cap(w.Bytes()) <= maxWriterSize {
			p.replies = append(p.replies, w)
		}
	}
}

// rejectClients fails client proposals with ErrDiskFull and returns the system proposals.
func (p *proposer) rejectClients(items []*batch.Item) (rest []*batch.Item) {
	var refused []*batch.Item
	for _, it := range items {
		if it.System {
			rest = append(rest, it)
		} else {
			refused = append(refused, it)
		}
	}
	p.outbox.queue.Refuse(refused, api.ErrDiskFull)
	return rest
}

// rejectUnsupported fails system commands that the cluster version does not support and returns the
// remaining proposals.
func (p *proposer) rejectUnsupported(items []*batch.Item) (rest []*batch.Item) {
	if p.machine.Version() >= feature.Newest {
		return items
	}
	return slices.DeleteFunc(items, func(it *batch.Item) bool {
		for i := range it.Commands {
			if !it.System {
				break
			}
			if why := p.machine.Admits(it.Commands[i].Args); why != nil {
				p.outbox.queue.Refuse([]*batch.Item{it}, &api.RefusedError{Reason: why.Error()})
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

// await waits for the applier to complete a committed entry and reports whether it did so in time.
func (p *proposer) await(f *inflight, limit time.Duration) bool {
	select {
	case <-f.done:
		return true
	default:
	}
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case <-f.done:
		return true
	case <-t.C:
	case <-p.tasks.ctx.Done():
	}
	p.outbox.abort(f, api.ErrUnknownOutcome)
	return false
}

// resolve determines the outcome of an entry that was in flight when leadership was lost. If the
// entry is applied locally, the applier replies. If another entry is applied at its index, the
// proposals are requeued. If a snapshot skips the index or the wait times out, the outcome is
// unknown.
func (p *proposer) resolve(f *inflight, index uint64) {
	ctx, cancel := context.WithTimeout(p.tasks.ctx, outcomeTimeout)
	defer cancel()
	for {
		moved := p.state.applied.C()
		seen := p.state.applied.index.Load()
		select {
		case <-f.done:
			return
		default:
		}
		if p.state.applied.restored.Load() >= index {
			p.outbox.abort(f, api.ErrUnknownOutcome)
			return
		}
		if seen >= index {
			p.outbox.requeue(f)
			p.state.changed.Broadcast()
			return
		}
		select {
		case <-moved:
		case <-f.done:
			return
		case <-ctx.Done():
			p.outbox.abort(f, api.ErrUnknownOutcome)
			return
		}
	}
}

// proposeSystem commits system commands and waits until they are applied. It returns a RefusedError
// if the state machine rejects them, which can happen when other entries commit after the caller's
// own checks.
func (p *proposer) proposeSystem(ctx context.Context, cmds ...entry.Command) error {
	done := make(chan error, 1)
	p.outbox.queue.Add([]api.Proposal{{
		Proposal: entry.Proposal{System: true, Commands: cmds},
		Done: func(reply []byte, err error) {
			if why, refused := bytes.CutPrefix(reply, []byte("-ERR ")); err == nil && refused {
				err = api.Refusef("%s", bytes.TrimSpace(why))
			}
			done <- err
		},
	}}, time.Now().Add(p.leaderWait))
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// proposeMarker commits an Audit command. It must be called on the leader.
func (p *proposer) proposeMarker(ctx context.Context, nonce, rebuild string) error {
	err := p.proposeSystem(ctx, system.Audit(nonce, rebuild))
	var moved *api.NotLeaderError
	if errors.As(err, &moved) {
		return api.ErrNoLeader // makes the caller retry at the new leader
	}
	return err
}

// tickWanted reports whether a reader is waiting for the log clock to advance.
func (p *proposer) tickWanted() bool { return p.tick.Load() > p.machine.Now() }
