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
	"github.com/raftkv/raftkv/cluster/internal/leadership"
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/snapshot"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

var _ raft.ConfigurationStore = (*applier)(nil)

// applier adapts fsm.Machine to raft.FSM. hashicorp/raft calls all of its methods from one
// goroutine.
type applier struct {
	onSkip func() // called when a snapshot takes the place of entries; may be nil

	state      *replica.State
	tasks      *task.Group
	machine    *fsm.Machine
	watchdog   *poison.Watchdog
	leaderWait time.Duration
	tap        LogTap   // may be nil
	auditLog   AuditLog // may be nil

	auditor           *repair.Auditor
	book              *datadir.AddressBook
	clock             *clock.Clock
	disk              *replica.DiskHealth
	divergence        *repair.Divergence
	leadership        *leadership.Tracker
	outbox            *write.Outbox
	rebuilder         *repair.Rebuilder
	proposalForwarder *write.ProposalForwarder
	reclaimer         *snapshot.Reclaimer
	snapshotter       *snapshot.Snapshotter
	terms             *termOpener

	startupSnapshotIndex uint64 // index of the newest local snapshot at startup, or 0
	// restoreErr is why the startup snapshot could not be restored. hashicorp/raft's error omits
	// the cause.
	restoreErr error
	decoder    entry.Decoder // reuses its buffers from entry to entry
	unpaced    int           // bytes of entries since the last call of PaceAllocations
}

// paceBytes is how many bytes of entries are applied between two calls of PaceAllocations. Replaying the log produces
// garbage quickly.
const paceBytes = 1 << 20

var errBroken = errors.New("this node stopped at an entry that it could not apply")

// Apply applies one entry and replies to the proposals that originated on this node.
func (a *applier) Apply(l *raft.Log) any {
	if !faults.On(faults.ApplyEarly) && !a.disk.AwaitDurable(l.Index) {
		a.state.Applied.Broken.Store(true)
	}
	if a.state.Applied.Broken.Load() {
		return nil
	}
	if a.unpaced += len(l.Data); a.unpaced >= paceBytes {
		a.unpaced = 0
		a.machine.PaceAllocations()
	}
	at := fsm.Position{Index: l.Index, Term: l.Term}
	b, f, err := a.outbox.Claim(l, &a.decoder)
	if err != nil {
		a.state.Applied.Broken.Store(true)
		a.tasks.Fail(withUpgradeHint(fmt.Errorf("cannot apply log entry %d: %w", l.Index, err)))
		return nil
	}
	var writers []*resp.Writer
	marks := a.auditMarkers(l, b)
	injectFaults(b, f)
	if f == nil {
		writers = a.outbox.Forwarded.Claim(b, l.Term)
	} else if writers = f.Writers; slices.ContainsFunc(b.Proposals, hasTicket) {
		a.proposalForwarder.Leader.Committed(l.Term, l.Index)
	} else {
		a.proposalForwarder.Leader.Progress(l.Term, l.Index)
	}
	a.outbox.Queue.Busy()
	began := time.Now()
	var cut entry.Cut
	a.state.Applied.Busy.Store(true)
	a.watchdog.Run(poison.Entry(at), b, func() { cut = a.machine.Apply(at, b, writers) })
	a.state.Applied.Busy.Store(false)
	ended := time.Now()
	a.state.Timings.Apply(began, ended)
	a.outbox.Applied(l.Index, began, ended)
	a.outbox.Queue.Idle(ended.Add(a.leaderWait))
	for _, m := range marks {
		a.handleMarker(m)
	}
	a.clock.Observe(stampedTerm(l, b), a.machine.Clocks())
	a.updateAddressBook(b, l.Index)
	a.snapshotter.AddEntry(l, b, ended.Sub(began))
	if a.tap != nil { // before the replies, which release b
		a.tap.Append(at, b, l.Data)
	}
	if f != nil {
		a.outbox.Complete(f, cut, a.replyError())
	} else if writers != nil {
		a.outbox.Forwarded.Complete(b, cut, writers, a.replyError())
	}
	a.state.Applied.Index.Store(l.Index)
	if b.ID == a.terms.opening.Load() {
		a.clock.Lead(l.Term)
		if a.state.Raft.Load().State() != raft.Leader { // leadership was lost before the call to Lead
			a.clock.Follow()
		}
		a.leadership.MarkReady(l.Term)
		a.state.Changed.Broadcast()
	}
	a.state.Applied.Broadcast()
	return nil
}

// replyError returns ErrUnknownOutcome if an audit has found that this node's state has diverged,
// because its replies cannot be trusted.
func (a *applier) replyError() error {
	if a.divergence.IsDiverged() {
		return api.ErrUnknownOutcome
	}
	return nil
}

// stampedTerm returns the term of an entry that has a timestamp, and 0 otherwise. The entry that opens
// a term has none, so it says nothing about the new leader's clock.
func stampedTerm(l *raft.Log, b *entry.Batch) uint64 {
	if b.Now == 0 {
		return 0
	}
	return l.Term
}

func hasTicket(p entry.Proposal) bool { return p.Ticket.Term != 0 }

// injectFaults corrupts an entry if a fault is enabled. It is a no-op in normal builds.
func injectFaults(b *entry.Batch, f *write.Inflight) {
	if faults.On(faults.LocalClock) {
		b.Now = faults.Now().UnixMilli()
	}
	if last := len(b.Proposals) - 1; faults.On(faults.DropTail) && f == nil && last > 0 {
		b.Proposals = b.Proposals[:last]
	}
}

// updateAddressBook records membership changes in the address book. The book may already be newer
// than an entry that is replayed after a restart.
func (a *applier) updateAddressBook(b *entry.Batch, index uint64) {
	for i := range b.Proposals {
		if p := &b.Proposals[i]; !p.System || evict.IsProposal(p) { // skip evictions: at maxmemory, every write carries one
			continue
		}
		a.book.SetMembers(a.machine.Members(), index, index > a.state.Applied.Boot.Load())
		a.state.Changed.Broadcast()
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
	if l.Index <= a.state.Applied.Boot.Load() {
		return nil
	}
	return found
}

// handleMarker captures the state, either to compute an audit digest or to copy it to a node being
// rebuilt. It runs after the entry containing the marker is applied and before the next entry.
func (a *applier) handleMarker(m auditMarker) {
	a.rebuilder.ObserveMarker(m.nonce)
	switch {
	case a.divergence.LacksKeys(): // two such nodes would agree, and outvote a healthy one
	case m.rebuild == "":
		a.auditor.Digests.Take(m.nonce, a.machine.Snapshot())
	default:
		a.rebuilder.Spools.Capture(m.nonce, a.machine.Snapshot)
	}
}

// StoreConfiguration records that a configuration change was committed.
func (a *applier) StoreConfiguration(index uint64, c raft.Configuration) {
	if a.state.Applied.Broken.Load() {
		return
	}
	if a.auditLog != nil {
		reportConfiguration(a.auditLog, index, c)
	}
	a.state.Applied.Index.Store(index)
	a.state.Applied.Broadcast()
	a.state.Changed.Broadcast()
}

// Snapshot returns the current state.
func (a *applier) Snapshot() (raft.FSMSnapshot, error) {
	if a.state.Applied.Broken.Load() {
		return nil, errBroken
	}
	if err := a.rebuilder.SwapIn(); err != nil {
		return nil, err
	}
	if !a.divergence.CanSnapshot() {
		return nil, repair.ErrDiverged
	}
	s := a.snapshotter.Capture(a.machine.Snapshot())
	if a.auditLog != nil {
		return auditedSnapshot{s, a.tasks.Ctx, a.auditLog, a.machine.Applied().Index}, nil
	}
	return s, nil
}

// Restore replaces the state with a snapshot: the newest local snapshot at startup, and later any
// snapshot sent by a leader.
func (a *applier) Restore(rc io.ReadCloser) error {
	defer rc.Close()
	if a.state.Applied.Broken.Load() {
		return errBroken
	}
	before := a.state.Applied.Index.Load()
	size, thin, err := a.load(rc)
	if err != nil {
		a.restoreErr = withUpgradeHint(err)
		if errors.Is(err, fsm.ErrNoMemory) { // neither an older snapshot nor another attempt would help
			a.state.Applied.Broken.Store(true)
		}
		// The leader would resend a newer snapshot forever, and a broken node has no state to keep.
		if fsm.IsNewerVersion(err) || a.state.Applied.Broken.Load() {
			a.tasks.Fail(a.restoreErr)
		}
		return err
	}
	at := a.machine.Applied().Index
	if at > a.startupSnapshotIndex {
		a.divergence.Installed(at)
	}
	if at > max(before, a.startupSnapshotIndex) && a.onSkip != nil {
		a.onSkip()
	}
	if c := a.machine.Clocks(); a.tap != nil {
		a.tap.Skip(at, c.Now+c.WallOffset)
	}
	if a.auditLog != nil {
		a.auditLog.Restored(before, at)
	}
	a.snapshotter.Restored(size, thin)
	a.outbox.Forwarded.Abandon()
	a.state.Applied.Restored.Store(at) // set before Index, or the proposer would mistake an entry covered by the snapshot for a lost one
	a.state.Applied.Index.Store(at)
	a.clock.Observe(a.machine.Applied().Term, a.machine.Clocks())
	a.book.SetMembers(a.machine.Members(), at, false)
	a.state.Changed.Broadcast()
	a.state.Applied.Broadcast()
	return nil
}

// load replaces the state with the snapshot in r and returns the snapshot's size, and whether it is
// thin. If there is an old state, load validates the file, frees the old state and reads the file again.
func (a *applier) load(r io.Reader) (size int64, thin bool, err error) {
	if wrapper, ok := r.(raft.ReadCloserWrapper); ok {
		r = wrapper.WrappedReadCloser()
	}
	if t, ok := r.(*thinSnapshot); ok {
		return t.meta.Size, true, t.restore()
	}
	in := &countingReader{Reader: r}
	file, ok := r.(logstore.Rewinder)
	if !ok || a.machine.Applied().Index == 0 {
		err = a.machine.Restore(in)
		return in.bytes, false, err
	}
	if _, err = fsm.ValidateSnapshot(in); err == nil {
		err = file.Rewind()
	}
	if err == nil {
		err = a.state.Reload(a.tasks.Ctx, func(m *fsm.Machine) error { return m.Restore(r) })
	}
	return in.bytes, false, err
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
	if fsm.IsNewerVersion(err) {
		return fmt.Errorf("%w; start this node with the version of raftkv that wrote it, or a newer one", err)
	}
	return err
}
