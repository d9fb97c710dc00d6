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
	state      *core
	tasks      *taskGroup
	machine    *fsm.Machine
	watchdog   *poison.Watchdog
	leaderWait time.Duration

	auditor           *auditor
	book              *datadir.Book
	clock             *clock.Clock
	disk              *diskHealth
	divergence        *divergence
	leadership        *tracker
	outbox            *outbox
	rebuilder         *rebuilder
	proposalForwarder *proposalForwarder
	snapshotter       *snapshotter
	terms             *termOpener

	start uint64 // index of the newest local snapshot at startup, or 0
	// restoreErr is why the startup snapshot could not be restored. hashicorp/raft's error omits
	// the cause.
	restoreErr error
	decoder    entry.Decoder // reuses its buffers from entry to entry
}

var errBroken = errors.New("this node stopped at an entry that it could not apply")

// Apply applies one entry and replies to the proposals that originated on this node.
func (a *applier) Apply(l *raft.Log) any {
	if !faults.On(faults.ApplyEarly) && !a.disk.Await(l.Index) {
		a.state.applied.broken.Store(true)
	}
	if a.state.applied.broken.Load() {
		return nil
	}
	at := fsm.Position{Index: l.Index, Term: l.Term}
	b, f, err := a.outbox.claim(l, &a.decoder)
	if err != nil {
		a.state.applied.broken.Store(true)
		a.tasks.fail(withUpgradeHint(fmt.Errorf("log entry %d cannot be applied: %w", l.Index, err)))
		return nil
	}
	var writers []*resp.Writer
	marks := a.auditMarkers(l, b)
	injectFaults(b, f)
	if f == nil {
		writers = a.outbox.forwarded.Claim(b, l.Term)
	} else if writers = f.writers; slices.ContainsFunc(b.Proposals, hasTicket) {
		a.proposalForwarder.leader.Committed(l.Term, l.Index)
	}
	a.outbox.queue.Busy()
	began := time.Now()
	var cut entry.Cut
	a.watchdog.Run(poison.Entry(at), b, func() { cut = a.machine.Apply(at, b, writers) })
	ended := time.Now()
	a.outbox.queue.Idle(ended.Add(a.leaderWait))
	for _, m := range marks {
		a.handleMarker(m)
	}
	a.clock.Observe(a.machine.Clocks())
	a.updateAddressBook(b, l.Index)
	a.snapshotter.addWrites(b)
	if f != nil {
		a.outbox.complete(f, cut, a.replyError())
	} else if writers != nil {
		a.outbox.forwarded.Answer(b, cut, writers, a.replyError())
	}
	a.snapshotter.addBytes(len(l.Data), ended.Sub(began))
	a.state.applied.index.Store(l.Index)
	if b.ID == a.terms.opening.Load() {
		a.clock.Lead()
		if a.state.raft.Load().State() != raft.Leader { // leadership was lost before the call to Lead
			a.clock.Follow()
		}
		a.leadership.markReady(l.Term)
		a.state.changed.Broadcast()
	}
	a.state.applied.Broadcast()
	return nil
}

// replyError returns ErrUnknownOutcome if an audit has found this node diverged, because its replies
// cannot be trusted.
func (a *applier) replyError() error {
	if a.divergence.isDiverged() {
		return api.ErrUnknownOutcome
	}
	return nil
}

func hasTicket(p entry.Proposal) bool { return p.Ticket.Term != 0 }

// injectFaults corrupts an entry if a fault is enabled. It is a no-op in normal builds.
func injectFaults(b *entry.Batch, f *inflight) {
	if faults.On(faults.LocalClock) {
		b.Now = faults.Now().UnixMilli()
	}
	if last := len(b.Proposals) - 1; faults.On(faults.DropTail) && f == nil && last > 0 {
		b.Proposals = b.Proposals[:last]
	}
}

// updateAddressBook records membership changes in the address book. Entries replayed after a
// restart may be older than the book.
func (a *applier) updateAddressBook(b *entry.Batch, index uint64) {
	for i := range b.Proposals {
		if p := &b.Proposals[i]; !p.System || fsm.Evicts(p) { // at maxmemory every write carries an eviction
			continue
		}
		a.book.Note(a.machine.Members(), index, index > a.state.applied.boot.Load())
		a.state.changed.Broadcast()
		return
	}
}

// auditMarker is an Audit command in a log entry.
type auditMarker struct{ nonce, rebuild string }

// auditMarkers returns the Audit commands in an entry. It ignores entries replayed after a restart.
func (a *applier) auditMarkers(l *raft.Log, b *entry.Batch) []auditMarker {
	var found []auditMarker
	for i := range b.Proposals {
		p := &b.Proposals[i]
		for j := range p.Commands {
			if !p.System {
				break
			}
			if nonce, rebuild, ok := system.AuditMark(&p.Commands[j]); ok {
				found = append(found, auditMarker{nonce, rebuild})
			}
		}
	}
	if l.Index <= a.state.applied.boot.Load() {
		return nil
	}
	return found
}

// handleMarker starts a digest or a rebuild copy. It runs after the marker's entry and before the
// next.
func (a *applier) handleMarker(m auditMarker) {
	if m.rebuild == "" {
		a.auditor.digests.Take(m.nonce, a.machine.Snapshot())
	} else {
		a.rebuilder.spools.Reach(m.nonce, a.machine.Snapshot)
	}
}

// StoreConfiguration records that a configuration change was committed.
func (a *applier) StoreConfiguration(index uint64, _ raft.Configuration) {
	if a.state.applied.broken.Load() {
		return
	}
	a.state.applied.index.Store(index)
	a.state.applied.Broadcast()
	a.state.changed.Broadcast()
}

// Snapshot returns the current state.
func (a *applier) Snapshot() (raft.FSMSnapshot, error) {
	if a.state.applied.broken.Load() {
		return nil, errBroken
	}
	if err := a.rebuilder.swapIn(); err != nil {
		return nil, err
	}
	if !a.divergence.canSnapshot() {
		return nil, errDiverged
	}
	return a.snapshotter.capture(a.machine.Snapshot()), nil
}

// Restore replaces the state with a snapshot: the newest local snapshot at startup, and later any
// snapshot sent by a leader.
func (a *applier) Restore(rc io.ReadCloser) error {
	defer rc.Close()
	in := &countingReader{Reader: rc}
	if err := a.machine.Restore(in); err != nil {
		a.restoreErr = withUpgradeHint(err)
		if fsm.Newer(err) { // the leader would resend it forever
			a.tasks.fail(a.restoreErr)
		}
		return err
	}
	at := a.machine.Applied().Index
	if at > a.start {
		a.divergence.installed(at)
	}
	a.snapshotter.restored(in.bytes)
	a.outbox.forwarded.Abandon()
	a.state.applied.restored.Store(at) // before index, or resolve would mistake a skipped entry for a lost entry
	a.state.applied.index.Store(at)
	a.clock.Observe(a.machine.Clocks())
	a.book.Note(a.machine.Members(), at, false)
	a.state.changed.Broadcast()
	a.state.applied.Broadcast()
	return nil
}

type countingReader struct {
	io.Reader
	bytes int64
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.bytes += int64(n)
	return n, err
}

// withUpgradeHint adds a remedy to errors caused by data from a newer binary.
func withUpgradeHint(err error) error {
	if fsm.Newer(err) {
		return fmt.Errorf("%w; start this node with the version of raftkv that wrote it, or a newer one", err)
	}
	return err
}
