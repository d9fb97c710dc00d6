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

// applier is the Machine as the library sees it (raft.FSM). The library calls all of its
// methods from one goroutine.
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

	start uint64 // the index of this node's own newest snapshot at start; 0: none
	// unreadable says why the snapshot at start could not be restored. The library's own error
	// does not.
	unreadable error
	decoder    entry.Decoder // has the memory of the last entry, which the next one takes
}

var errBroken = errors.New("this node stopped at an entry that it could not apply")

// Apply applies one entry, and answers its proposals if they come from this node.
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
		if a.raft.Load().State() != raft.Leader { // leadership was lost before the clock was told of it
			a.clock.Follow()
		}
		a.leadership.ready.Store(l.Term)
		a.changed.Broadcast()
	}
	a.applied.Broadcast()
	return nil
}

// reply gives a flight's proposals their replies. If an audit found this node's state wrong
// after the entry was sent, the replies are worth nothing. The outcome is unknown then,
// because this node does not know what the others made of the entry.
func (a *applier) reply(f *flight, cut entry.Cut) {
	if a.diverged.on() {
		a.outbox.abandon(f, api.ErrUnknownOutcome)
	} else {
		a.outbox.answer(f, cut)
	}
	close(f.done)
}

// replyRelayed does the same for the proposals that another node has logged for this one.
func (a *applier) replyRelayed(b *entry.Batch, cut entry.Cut, writers []*resp.Writer) {
	var err error
	if a.diverged.on() {
		err = api.ErrUnknownOutcome
	}
	a.outbox.relayed.Answer(b, cut, writers, err)
}

func hasTicket(p entry.Proposal) bool { return p.Ticket.Term != 0 }

// plant damages an entry if a fault is switched on. Normal builds have no faults.
func plant(b *entry.Batch, f *flight) {
	if faults.On(faults.LocalClock) {
		b.Now = faults.Now().UnixMilli()
	}
	if last := len(b.Proposals) - 1; faults.On(faults.DropTail) && f == nil && last > 0 {
		b.Proposals = b.Proposals[:last]
	}
}

// own decodes an entry, into memory that the next one will take. If it is the entry that is on
// its way from here, own takes it out of flight, and f says whom to answer. A leader gets back
// the very bytes that it sent, so it knows its entry by them; otherwise by the ID.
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

// learn updates the address book with the members. Entries from before the start of this
// process may be older than the book.
func (a *applier) learn(b *entry.Batch, index uint64) {
	for i := range b.Proposals {
		if p := &b.Proposals[i]; !p.System || fsm.Evicts(p) { // evictions come with every write at the limit
			continue
		}
		a.book.Note(a.machine.Members(), index, index > a.applied.boot.Load())
		a.changed.Broadcast()
		return
	}
}

// mark is one Audit command of an entry.
type mark struct{ nonce, rebuild string }

// marks returns the audits and rebuilds that an entry names. After a start, old entries are
// applied again. Their marks do not count.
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

// reach does what a mark asks for: right after its entry was applied, and before the next one.
func (a *applier) reach(m mark) {
	if m.rebuild == "" {
		a.audits.digests.Take(m.nonce, a.machine.Snapshot())
	} else {
		a.rebuilds.spools.Reach(m.nonce, a.machine.Snapshot)
	}
}

// StoreConfiguration notes that a change of membership was committed.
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

// Restore replaces the state by a snapshot's. At the start that is this node's own newest
// snapshot, later one that a leader sent.
func (a *applier) Restore(rc io.ReadCloser) error {
	defer rc.Close()
	in := &counted{Reader: rc}
	if err := a.machine.Restore(in); err != nil {
		a.unreadable = withWayOut(err)
		if fsm.Newer(err) { // the leader would send it again and again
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
	a.applied.restored.Store(at) // before index, or resolve would take a skipped index for a lost one
	a.applied.index.Store(at)
	a.clock.Observe(a.machine.Clocks())
	a.book.Note(a.machine.Members(), at, false)
	a.changed.Broadcast()
	a.applied.Broadcast()
	return nil
}

// counted counts the bytes that are read.
type counted struct {
	io.Reader
	bytes int64
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.bytes += int64(n)
	return n, err
}
