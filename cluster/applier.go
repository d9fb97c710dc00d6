package cluster

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

var _ raft.ConfigurationStore = (*applier)(nil)

// applier adapts fsm.Machine to raft.FSM. hashicorp/raft calls all of its methods from one
// goroutine.
type applier struct {
	*core
	audits      *audits
	book        *datadir.Book
	clock       *clock.Clock
	disk        *diskState
	diverged    *diverged
	leadership  *leadership
	outbox      *outbox
	rebuilds    *rebuilds
	relayer     *relayer
	snapshotter *snapshotter
	terms       *terms

	start uint64 // index of the newest local snapshot at startup, or 0
	// restoreErr is why the startup snapshot could not be restored. hashicorp/raft's error omits
	// the cause.
	unreadable error
	decoder    entry.Decoder // reuses its buffers from entry to entry
}

var errBroken = errors.New("this node stopped at an entry that it could not apply")

// Apply applies one entry and replies to the proposals that originated on this node.
func (a *applier) Apply(l *raft.Log) any {
	if !faults.On(faults.ApplyEarly) && !a.disk.Await(l.Index) {
		a.applied.broken.Store(true)
	}
	if a.applied.broken.Load() {
		return nil
	}
	at := fsm.Position{Index: l.Index, Term: l.Term}
	b, f, err := a.own(l)
	if err != nil {
		a.applied.broken.Store(true)
		a.fail(withWayOut(fmt.Errorf("log entry %d cannot be applied: %w", l.Index, err)))
		return nil
	}
	var writers []*resp.Writer
	marks := a.marks(l, b)
	plant(b, f)
	if f == nil {
		writers = a.outbox.relayed.Claim(b, l.Term)
	} else if writers = f.writers; slices.ContainsFunc(b.Proposals, hasTicket) {
		a.relayer.leader.Committed(l.Term, l.Index)
	}
	a.outbox.queue.Busy()
	began := time.Now()
	var cut entry.Cut
	a.watchdog.Run(poison.Entry(at), b, func() { cut = a.machine.Apply(at, b, writers) })
	ended := time.Now()
	a.outbox.queue.Idle(ended.Add(a.cfg.LeaderWait))
	for _, m := range marks {
		a.reach(m)
	}
	a.clock.Observe(a.machine.Clocks())
	a.learn(b, l.Index)
	a.snapshotter.recent.applied.writes.Add(writesIn(b))
	if f != nil {
		a.reply(f, cut)
	} else if writers != nil {
		a.replyRelayed(b, cut, writers)
	}
	a.snapshotter.recent.applied.bytes.Add(a.snapshotter.cadence.Weight(len(l.Data), ended.Sub(began)))
	a.applied.index.Store(l.Index)
	if b.ID == a.terms.opening.Load() {
		a.clock.Lead()
		if a.raft.Load().State() != raft.Leader { // leadership was lost before the call to Lead
			a.clock.Follow()
		}
		a.leadership.ready.Store(l.Term)
		a.changed.Broadcast()
	}
	a.applied.Broadcast()
	return nil
}

// reply completes an in-flight entry. If an audit has found this node diverged since the entry was
// proposed, the local replies cannot be trusted, so the outcome is unknown.
func (a *applier) reply(f *flight, cut entry.Cut) {
	if a.diverged.on() {
		a.outbox.abandon(f, api.ErrUnknownOutcome)
	} else {
		a.outbox.answer(f, cut)
	}
	close(f.done)
}

// replyForwarded is like reply for proposals that this node forwarded to the leader.
func (a *applier) replyRelayed(b *entry.Batch, cut entry.Cut, writers []*resp.Writer) {
	var err error
	if a.diverged.on() {
		err = api.ErrUnknownOutcome
	}
	a.outbox.relayed.Answer(b, cut, writers, err)
}

func hasTicket(p entry.Proposal) bool { return p.Ticket.Term != 0 }

// injectFaults corrupts an entry if a fault is enabled. It is a no-op in normal builds.
func plant(b *entry.Batch, f *flight) {
	if faults.On(faults.LocalClock) {
		b.Now = faults.Now().UnixMilli()
	}
	if last := len(b.Proposals) - 1; faults.On(faults.DropTail) && f == nil && last > 0 {
		b.Proposals = b.Proposals[:last]
	}
}

// claim decodes an entry; the batch is valid until dec is used again. If the entry is the one in
// flight from this node, claim takes ownership and returns it as f. The leader gets back the slice
// it proposed, so comparing pointers usually avoids decoding; otherwise the batch ID decides.
func (a *applier) own(l *raft.Log) (b *entry.Batch, f *flight, err error) {
	f = a.outbox.flight.Load()
	same := f != nil && len(l.Data) > 0 && &l.Data[0] == &f.data[0]
	if !same {
		if b, err = a.decoder.Decode(l.Data); err != nil {
			return nil, nil, err
		}
		same = f != nil && b.ID == f.batch.ID
	}
	if same && a.outbox.flight.CompareAndSwap(f, nil) {
		return &f.batch, f, nil
	}
	if b == nil {
		b, err = a.decoder.Decode(l.Data)
	}
	return b, nil, err
}

// updateAddressBook records membership changes in the address book. Entries replayed after a
// restart may be older than the book.
func (a *applier) learn(b *entry.Batch, index uint64) {
	for i := range b.Proposals {
		if p := &b.Proposals[i]; !p.System || fsm.Evicts(p) { // at maxmemory every write carries an eviction
			continue
		}
		a.book.Note(a.machine.Members(), index, index > a.applied.boot.Load())
		a.changed.Broadcast()
		return
	}
}

// auditMarker is an Audit command in a log entry.
type mark struct{ nonce, rebuild string }

// auditMarkers returns the Audit commands in an entry. It ignores entries replayed after a restart.
func (a *applier) marks(l *raft.Log, b *entry.Batch) []mark {
	var found []mark
	for i := range b.Proposals {
		p := &b.Proposals[i]
		for j := range p.Commands {
			if !p.System {
				break
			}
			if nonce, rebuild, ok := system.AuditMark(&p.Commands[j]); ok {
				found = append(found, mark{nonce, rebuild})
			}
		}
	}
	if l.Index <= a.applied.boot.Load() {
		return nil
	}
	return found
}

// handleMarker starts a digest or a rebuild copy. It runs after the marker's entry and before the
// next.
func (a *applier) reach(m mark) {
	if m.rebuild == "" {
		a.audits.digests.Take(m.nonce, a.machine.Snapshot())
	} else {
		a.rebuilds.spools.Reach(m.nonce, a.machine.Snapshot)
	}
}

// StoreConfiguration records that a configuration change was committed.
func (a *applier) StoreConfiguration(index uint64, _ raft.Configuration) {
	if a.applied.broken.Load() {
		return
	}
	a.applied.index.Store(index)
	a.applied.Broadcast()
	a.changed.Broadcast()
}

// Snapshot returns the current state.
func (a *applier) Snapshot() (raft.FSMSnapshot, error) {
	if a.applied.broken.Load() {
		return nil, errBroken
	}
	if err := a.rebuilds.takeOver(); err != nil {
		return nil, err
	}
	if !a.diverged.keeps() {
		return nil, errDiverged
	}
	return &snapshot{s: a.snapshotter, state: a.machine.Snapshot(), covers: a.snapshotter.recent.applied.now()}, nil
}

// Restore replaces the state with a snapshot: the newest local snapshot at startup, and later any
// snapshot sent by a leader.
func (a *applier) Restore(rc io.ReadCloser) error {
	defer rc.Close()
	in := &counted{Reader: rc}
	if err := a.machine.Restore(in); err != nil {
		a.unreadable = withWayOut(err)
		if fsm.Newer(err) { // the leader would resend it forever
			a.fail(a.unreadable)
		}
		return err
	}
	at := a.machine.Applied().Index
	if at > a.start {
		a.diverged.installed(at)
	}
	a.snapshotter.recent.note(a.snapshotter.recent.applied.now(), in.bytes)
	a.outbox.relayed.Abandon()
	a.applied.restored.Store(at) // before index, or resolve would mistake a skipped entry for a lost entry
	a.applied.index.Store(at)
	a.clock.Observe(a.machine.Clocks())
	a.book.Note(a.machine.Members(), at, false)
	a.changed.Broadcast()
	a.applied.Broadcast()
	return nil
}

type counted struct {
	io.Reader
	bytes int64
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.bytes += int64(n)
	return n, err
}
