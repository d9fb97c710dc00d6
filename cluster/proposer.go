package cluster

import (
	"bytes"
	"context"
	"errors"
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

// proposer turns proposals into log entries, one at a time, and makes sure that each
// proposal gets its outcome.
type proposer struct {
	*core
	clock      *clock.Clock
	disk       *diskState
	leadership *leadership
	lifecycle  *lifecycle
	outbox     *outbox
	evictor    Evictor // nil: nothing is evicted

	tick  atomic.Int64 // somebody waits for the logged clock to reach this
	tickC chan struct{}

	// Only the goroutine that runs propose uses these:
	replies []*resp.Writer // spare writers
	encoded []byte         // memory for the next entry's binary form
}

// submit hands over proposals to be logged in this order; see server.Replicator.
func (p *proposer) submit(ps []api.Proposal) {
	if err := p.refusal(); err != nil {
		refuseAll(ps, err)
		return
	}
	p.outbox.queue.Add(ps, time.Now().Add(p.cfg.LeaderWait))
}

func refuseAll(ps []api.Proposal, err error) {
	for i := range ps {
		ps[i].Done(nil, err)
	}
}

// refusal says why this node takes no proposals; nil if it does.
func (p *proposer) refusal() error {
	if p.ctx.Err() != nil {
		return api.ErrShutdown
	}
	if err := p.leadership.elsewhere(); err != nil {
		return err
	}
	if p.disk.refuses() {
		return api.ErrDiskFull
	}
	return nil
}

// propose makes entries from the waiting proposals, one at a time. Whatever arrives while
// an entry is on its way goes into the next.
func (p *proposer) propose() {
	for p.ctx.Err() == nil {
		runtime.Gosched() // clients whose commands have arrived go first, and share the entry
		changed := p.changed.C()
		wanted := p.wanted()
		if (wanted || p.outbox.waiters.Any()) && p.mayPropose() && wanted {
			start := time.Now()
			p.proposeOne()
			took := time.Since(start)
			p.outbox.crowd.Await(p.ctx, took)
			p.outbox.takers.Await(p.ctx, took)
			continue
		}
		select {
		case <-p.outbox.queue.Ready():
		case <-p.outbox.waiters.Wake():
		case <-p.tickC:
		case <-changed:
		case <-p.ctx.Done():
		}
	}
}

// wanted reports whether there is something for the next entry.
func (p *proposer) wanted() bool {
	return p.outbox.queue.Len() > 0 || p.tickWanted() || p.outbox.waiters.Due() && !p.disk.refuses()
}

// mayPropose reports whether this node can log entries now. A pristine node founds its
// cluster first. If another node leads, all that waits is refused with its name.
func (p *proposer) mayPropose() bool {
	if p.identity().State == datadir.Pristine {
		if !p.wanted() || !p.lifecycle.alone() {
			return false
		}
		if err := p.lifecycle.foundCluster(); err != nil {
			p.log.Error("cannot found a cluster", "error", err)
			p.outbox.queue.Refuse(p.outbox.queue.TakeAll(), api.ErrNoLeader)
		}
		return false
	}
	if _, ok := p.leadership.serving(); ok {
		return !p.outbox.held.Load() && !p.outbox.sealed.Load()
	}
	if err := p.leadership.elsewhere(); err != nil {
		p.outbox.refuse(err)
	}
	return false
}

// proposeOne logs the next entry and waits for its outcome.
func (p *proposer) proposeOne() {
	items := p.refuseNewer(p.outbox.queue.Take(maxEntry))
	if p.disk.refuses() {
		items = p.refuseClients(items)
	}
	if len(items) != 1 || !p.inPieces(items[0]) {
		p.proposeWhole(items)
		return
	}
	if p.outbox.waiters.Due() { // something is there for them, and there may be hundreds of pieces
		p.proposeWhole(nil)
	}
	p.proposePiece(items[0])
}

// proposeWhole logs proposals in one entry, with the blocking commands that it may serve, and
// waits for its outcome.
func (p *proposer) proposeWhole(items []*batch.Item) {
	waiters := p.pickWaiters(items)
	if len(items) == 0 && len(waiters) == 0 && !p.tickWanted() {
		return
	}
	f := p.newFlight(waiters, items)
	if p.cfg.OnBatch != nil {
		p.cfg.OnBatch(len(waiters) + len(items))
	}
	p.send(f)
}

// pickWaiters returns the blocking commands that may be served in an entry with these
// proposals.
func (p *proposer) pickWaiters(items []*batch.Item) (ws []*blocking.Waiter) {
	if !p.outbox.waiters.Any() || p.disk.refuses() {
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

// send logs an entry and waits for its outcome.
func (p *proposer) send(f *flight) {
	r := p.raft.Load()
	p.outbox.flight.Store(f)
	var future raft.ApplyFuture
	err := r.ask(func() raft.Future {
		future = r.Apply(f.data, p.cfg.LeaderWait)
		return future
	})
	switch {
	case err == nil && p.await(f, outcomeWait):
		p.reuse(f)
	case err == nil:
	case notDone(err):
		p.outbox.putBack(f)
		pause(p.ctx, time.Millisecond) // until the library's state shows it, too
	case errors.Is(err, raft.ErrLeadershipLost):
		p.resolve(f, future.Index())
	default:
		p.outbox.giveUp(f, api.ErrUnknownOutcome)
	}
}

// newFlight makes an entry from proposals. Those that wait come first.
func (p *proposer) newFlight(waiters []*blocking.Waiter, items []*batch.Item) *flight {
	f := &flight{waiters: waiters, items: items, done: make(chan struct{})}
	n := len(waiters) + len(items)
	ps := make([]entry.Proposal, 0, n)
	f.writers = make([]*resp.Writer, 0, n)
	add := func(it *api.Proposal) {
		ps = append(ps, it.Proposal)
		if it.Ticket.Term != 0 && !it.Waits { // its follower makes the reply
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

// seal completes a flight with the entry for these proposals.
func (p *proposer) seal(f *flight, ps []entry.Proposal) {
	f.batch = p.newBatch(ps)
	p.limit(f)
	size := entry.HeadSize
	for i := range f.batch.Proposals {
		size += f.batch.Proposals[i].Size()
	}
	f.data = p.encode(&f.batch, size)
}

// newBatch makes an entry that tells the present time.
func (p *proposer) newBatch(ps []entry.Proposal) entry.Batch {
	now, ahead, _ := p.clock.Stamp()
	return entry.Batch{
		Version: p.batchVersion(ps), ID: rand.Uint64(), Now: max(now, p.machine.Now()), Ahead: ahead, Proposals: ps,
	}
}

// encode returns the binary form of a batch, which has at most that size. The log's cache
// keeps it for long, so it gets little more memory than it needs. Only the goroutine of propose
// calls this, writer and reuse.
func (p *proposer) encode(b *entry.Batch, size int) []byte {
	const large = 64 << 10 // from here on, the copy costs more than the spare bytes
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

// reuse keeps the writers of a flight that was answered.
func (p *proposer) reuse(f *flight) {
	const most, largest = 1024, 16 << 10
	for _, w := range f.writers {
		if w != nil && len(p.replies) < most && cap(w.Bytes()) <= largest {
			p.replies = append(p.replies, w)
		}
	}
}

// refuseClients refuses the proposals of clients, because there is no disk space, and
// returns those of the cluster itself.
func (p *proposer) refuseClients(items []*batch.Item) (rest []*batch.Item) {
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

// refuseNewer refuses system commands that not all members would understand, and returns
// the rest.
func (p *proposer) refuseNewer(items []*batch.Item) (rest []*batch.Item) {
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

// notDone reports whether an error of raft.Apply means that the entry was
// certainly not logged.
func notDone(err error) bool {
	return errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) ||
		errors.Is(err, raft.ErrLeadershipTransferInProgress) || errors.Is(err, logstore.ErrNoSpace)
}

// await waits for the applier to answer a committed entry, and reports whether it did so in
// time.
func (p *proposer) await(f *flight, limit time.Duration) bool {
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
	case <-p.ctx.Done():
	}
	p.outbox.giveUp(f, api.ErrUnknownOutcome)
	return false
}

// resolve finds out what became of an entry if this node lost its leadership while the entry
// was on its way. If this node's own Machine applies it, the applier answers. If the Machine
// applies something else at its index, it was certainly not done. If a snapshot skips the
// index, or time runs out, the outcome is not known.
func (p *proposer) resolve(f *flight, index uint64) {
	ctx, cancel := context.WithTimeout(p.ctx, outcomeWait)
	defer cancel()
	for {
		moved := p.applied.C()
		seen := p.applied.index.Load()
		select {
		case <-f.done:
			return
		default:
		}
		if p.applied.restored.Load() >= index {
			p.outbox.giveUp(f, api.ErrUnknownOutcome)
			return
		}
		if seen >= index {
			p.outbox.putBack(f)
			p.changed.Broadcast()
			return
		}
		select {
		case <-moved:
		case <-f.done:
			return
		case <-ctx.Done():
			p.outbox.giveUp(f, api.ErrUnknownOutcome)
			return
		}
	}
}

// logSystem logs system commands as an entry like any other, and waits for it. If the
// replicated state refuses them, the error is a RefusedError. Only that state knows what was
// logged after this node looked at it and before the entry.
func (p *proposer) logSystem(ctx context.Context, cmds ...entry.Command) error {
	done := make(chan error, 1)
	p.outbox.queue.Add([]api.Proposal{{
		Proposal: entry.Proposal{System: true, Commands: cmds},
		Done: func(reply []byte, err error) {
			if why, refused := bytes.CutPrefix(reply, []byte("-ERR ")); err == nil && refused {
				err = refusedf("%s", bytes.TrimSpace(why))
			}
			done <- err
		},
	}}, time.Now().Add(p.cfg.LeaderWait))
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// logMark logs an Audit command, on the leader.
func (p *proposer) logMark(ctx context.Context, nonce, rebuild string) error {
	err := p.logSystem(ctx, system.Audit(nonce, rebuild))
	var moved *api.NotLeaderError
	if errors.As(err, &moved) {
		return api.ErrNoLeader // the caller then looks for the new leader
	}
	return err
}

// batchVersion is the version of an entry of these proposals. It is the cluster's version as
// applied here, or the one that the entry raises it to.
func (c *core) batchVersion(ps []entry.Proposal) uint16 {
	v := max(c.machine.Version(), feature.First)
	for i := range ps {
		if !ps[i].System {
			continue
		}
		for j := range ps[i].Commands {
			v = max(v, system.RaisesTo(&ps[i].Commands[j]))
		}
	}
	return uint16(v)
}

// tickWanted reports whether somebody waits for the logged clock to move.
func (p *proposer) tickWanted() bool { return p.tick.Load() > p.machine.Now() }
