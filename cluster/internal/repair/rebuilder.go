package repair

import (
	"context"
	crand "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/spool"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
)

const (
	// Each chunk is requested up to chunkAttempts times, with chunkTimeout per attempt.
	chunkTimeout  = 10 * time.Second
	chunkAttempts = 5
	chunkBackoff  = 500 * time.Millisecond
)

// ErrRebuilding rejects a snapshot that would compact entries needed by a running rebuild.
var ErrRebuilding = errors.New("this node is being rebuilt")

var errSnapshotFirst = errors.New("the leader sent a snapshot first; run it again if this node still differs")

// SpoolRequest asks the leader to commit a marker entry and to copy its state at that entry to a
// file, from which the node with the given ID is rebuilt.
type SpoolRequest struct{ ID, Nonce string }

// chunkRequest fetches part of the leader's copy of its state. If Done is set, it asks the leader
// to delete the copy instead.
type chunkRequest struct {
	Nonce        string
	Offset, Size int64
	Done         bool
}

// Rebuilder replaces this node's state with the leader's. On the leader it serves copies of the
// state.
type Rebuilder struct {
	State   *replica.State
	Tasks   *task.Group
	Log     *slog.Logger
	Machine *fsm.Machine
	Trans   *transport.Transport

	Book        *datadir.AddressBook
	Clock       *clock.Clock
	Disk        *replica.DiskHealth
	Divergence  *Divergence
	Leadership  Leadership
	Proposer    Proposer
	Reclaimer   Reclaimer
	Snapshotter Snapshotter
	Spools      *spool.Spools

	// SyncAuditLog is called before a snapshot at index is stored. A restart does not replay the entries up to index,
	// so their audit records must be on disk by then.
	SyncAuditLog func(ctx context.Context, index uint64)

	Job       atomic.Pointer[RebuildJob] // the running rebuild, or nil
	ChunkSize int                        // bytes per chunkRequest
}

// RebuildJob is a running rebuild of this node. The leader identifies it by its nonce.
type RebuildJob struct {
	Nonce string
	Ctx   context.Context
	From  spool.Offer
	// Copy passes the downloaded state to the applier. Whichever goroutine swaps the pointer to nil
	// may use the file.
	Copy  atomic.Pointer[Copy]
	Ended chan error // receives the result of the applier's attempt to install the state
	// Installed is the index at which the applier installed the state, or 0. Other goroutines may
	// read it after receiving from Ended.
	Installed uint64

	reached bool // the marker entry is applied, so the log must not be compacted; owned by the applier
}

// Running reports whether this node is being rebuilt.
func (r *Rebuilder) Running() bool { return r.Job.Load() != nil }

// Rebuild replaces the state of node id, by default this node, with the leader's.
func (r *Rebuilder) Rebuild(ctx context.Context, id string) error {
	if err := r.Leadership.CheckRemoved(); err != nil {
		return err
	}
	if id == "" || id == r.State.ID {
		return r.RebuildSelf(ctx)
	}
	if !r.State.InConfig(id) {
		return api.Refusef("no member has the id %q", id)
	}
	_, err := TopicRebuild.Call(ctx, rpc.ByID(r.Trans), id, nil)
	var refused *api.RefusedError
	switch {
	case err == nil, errors.As(err, &refused), errors.Is(err, api.ErrNoLeader):
		return err
	case errors.Is(err, transport.ErrNotSent):
		return api.Refusef("cannot reach node %s: %v", id, err)
	}
	return api.Refusef("no answer from node %s: %v; run RAFT.STATUS there to see whether it is rebuilt", id, err)
}

// RestoreLostKeys rebuilds this node if it has started without its keys, and retries until that succeeds.
func (r *Rebuilder) RestoreLostKeys() {
	backoff := sleep.NewBackoff(250*time.Millisecond, time.Minute)
	ctx := r.Tasks.Ctx
	if r.State.Changed.Until(ctx, func() bool { return r.State.Raft.Load() != nil }) != nil {
		return
	}
	for backoff.Wait(ctx) && r.Divergence.LacksKeys() && r.Divergence.ForkIndex() == 0 { // the keys may return during the wait
		if err := r.Rebuild(ctx, ""); err != nil && ctx.Err() == nil {
			r.Log.Warn("cannot rebuild this node yet; retrying", "error", err)
		}
	}
}

// RebuildSelf rebuilds this node. The rebuild continues in the background if ctx is done first.
func (r *Rebuilder) RebuildSelf(ctx context.Context) error {
	if err := r.Divergence.checkReplaceable(); err != nil {
		return err
	}
	rn := r.State.Raft.Load()
	switch {
	case r.Tasks.Ctx.Err() != nil:
		return api.ErrShutdown
	case rn == nil:
		return api.Refusef("%s is not in a cluster, so there is nothing to rebuild it from", r.State.ID)
	case rn.State() == raft.Leader:
		return api.Refusef("%s leads; hand leadership over with RAFT.TRANSFER first", r.State.ID)
	}
	limited, cancel := context.WithTimeout(r.Tasks.Ctx, r.timeout())
	rb := &RebuildJob{Nonce: crand.Text(), Ctx: limited, Ended: make(chan error, 1)}
	if !r.Job.CompareAndSwap(nil, rb) {
		cancel()
		return api.Refusef("%s is already being rebuilt", r.State.ID)
	}
	done := make(chan error, 1)
	r.Tasks.Go(func() {
		err := r.run(rb)
		cancel()
		r.Job.Store(nil)
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return api.Refusef("the rebuild of %s continues; RAFT.STATUS there tells when it is done", r.State.ID)
	}
}

// timeout bounds a rebuild by the size of the data, including the keys that this node has lost.
func (r *Rebuilder) timeout() time.Duration {
	return api.BulkTimeout(r.Machine.Bytes() + r.Divergence.lostBytes())
}

// run downloads a copy of the leader's state while the applier keeps running. The applier then
// replaces its state with the copy and writes it to disk. Only then does a diverged node serve again.
func (r *Rebuilder) run(rb *RebuildJob) error {
	r.Log.Info("rebuilding this node's state from the leader")
	if err := r.requestCopy(rb); err != nil {
		return r.clientError(err)
	}
	file, err := r.Download(rb)
	r.ReleaseCopy(rb.From.From, rb.Nonce)
	if err == nil {
		err = r.install(rb, file)
	}
	if err != nil {
		r.Log.Error("rebuild failed", "error", err)
		return r.clientError(err)
	}
	// Delete the downloaded copy, which is now an older snapshot. Compaction might keep it, as it keeps small ones.
	deleteOlderSnapshots(r.State.Raft.Load())
	index := rb.Installed
	if err := r.Divergence.Clear(index); err != nil {
		return r.clientError(err)
	}
	r.Log.Info("this node's state was rebuilt from the leader", "leader", rb.From.From, "index", index, "bytes", rb.From.Size)
	return nil
}

// requestCopy asks the leader to copy its state, and sets rb.From. A healthy node reclaims disk space first, because
// reclaiming takes snapshots, which are not allowed after the rebuild's marker entry. A diverged node reclaims space by
// discarding its cold files, so it does that only once the copy exists, in Download.
func (r *Rebuilder) requestCopy(rb *RebuildJob) error {
	if r.Divergence.CanSnapshot() {
		if err := r.Reclaimer.Reclaim(rb.Ctx, r.Machine.Bytes()); err != nil {
			return err
		}
	}
	return r.Leadership.CallLeader(rb.Ctx, rpc.NewRequest(TopicSpool, SpoolRequest{ID: r.State.ID, Nonce: rb.Nonce}, &rb.From),
		func(context.Context) error { return api.Refusef("%s leads now; run it again", r.State.ID) })
}

// clientError converts err into the error for the client that requested the rebuild.
func (r *Rebuilder) clientError(err error) error {
	var refused *api.RefusedError
	if errors.Is(err, api.ErrNoLeader) || errors.As(err, &refused) {
		return err
	}
	return api.Refusef("%s was not rebuilt: %v", r.State.ID, err)
}

// install hands the file to the applier and persists the new state. To get the applier to run even
// in an idle cluster, it requests a snapshot. The applier swaps in the new state first, so the
// snapshot contains it.
func (r *Rebuilder) install(rb *RebuildJob, file *Copy) error {
	defer file.Close()
	for {
		rb.Copy.Store(file)
		err := r.Snapshotter.Write(rb.Ctx, 0)
		if rb.Copy.Swap(nil) == nil { // the applier took it, and needs the file even if rb.Ctx is done
			if failed := <-rb.Ended; failed != nil {
				return failed
			}
			return r.persist(rb.Ctx, rb.Installed, err)
		}
		if sleep.For(rb.Ctx, replica.RetryInterval); rb.Ctx.Err() != nil {
			return errors.Join(errors.New("the leader's state could not be taken over in time"), err)
		}
		if err := r.Leadership.CheckRemoved(); err != nil {
			return err
		}
	}
}

// CheckReplay returns an error unless the local log has every entry from the copy's index up to the
// given one. SwapIn blocks snapshots during a rebuild, so that they do not compact those entries.
func (r *Rebuilder) CheckReplay(rb *RebuildJob, to uint64) error {
	if r.State.Applied.Restored.Load() >= rb.From.Index { // the log lacks the entries that the snapshot skipped
		return errSnapshotFirst
	}
	first, err := r.State.Raft.Load().Logs.FirstIndex()
	if err == nil && (to < rb.From.Index || first > rb.From.Index+1) {
		err = raft.ErrLogNotFound
	}
	if err != nil {
		return fmt.Errorf("this node's log: %w", err)
	}
	return nil
}

// Replay restores file into the empty Machine m, and applies local log entries up to the given
// position.
func (r *Rebuilder) Replay(m *fsm.Machine, file *Copy, to fsm.Position) error {
	if err := m.Restore(file); err != nil {
		return err
	}
	rn := r.State.Raft.Load()
	var decoder entry.Decoder
	for i := m.Applied().Index + 1; i <= to.Index; i++ {
		var l raft.Log
		if err := rn.Logs.GetLog(i, &l); err != nil {
			return fmt.Errorf("this node's log: %w", err)
		}
		if l.Type != raft.LogCommand {
			continue
		}
		b, err := decoder.Decode(l.Data)
		if err != nil {
			return err
		}
		m.Apply(fsm.Position{Index: l.Index, Term: l.Term}, b, nil)
	}
	if got := m.Applied(); got != to {
		return fmt.Errorf("this node's log leads to entry %d of term %d instead of %d of %d", got.Index, got.Term, to.Index, to.Term)
	}
	return nil
}

// ReleaseCopy lets the leader delete its copy. If the RPC fails, the copy expires on its own.
func (r *Rebuilder) ReleaseCopy(from, nonce string) {
	ctx, cancel := context.WithTimeout(r.Tasks.Ctx, replica.RoundTimeout)
	defer cancel()
	req, err := json.Marshal(chunkRequest{Nonce: nonce, Done: true})
	if err == nil {
		_, err = r.Trans.Call(ctx, from, rpc.KindChunk, req)
	}
	if err != nil {
		r.Log.Debug("cannot tell the leader to delete its temporary copy of the state", "leader", from, "error", err)
	}
}

// persist ensures that a snapshot at index or later is on disk and the log is compacted, so a
// restart cannot bring back the old state. err is the result of the first attempt.
func (r *Rebuilder) persist(ctx context.Context, index uint64, err error) error {
	for {
		if err == nil && r.State.Raft.Load().SnapshotIndex() >= index {
			return nil
		}
		if sleep.For(ctx, chunkBackoff); ctx.Err() != nil || r.Snapshotter.BackingOff() && err != nil {
			return errors.Join(errors.New("its new state could not be written to disk"), err)
		}
		err = r.Snapshotter.Write(ctx, 0)
	}
}

// ObserveMarker is called by the applier for each marker entry. A rebuild needs the entries after its own marker, so
// the log must not be compacted once that marker is applied. Before the marker, snapshots remain allowed, because a
// node that is behind needs them to free space.
func (r *Rebuilder) ObserveMarker(nonce string) {
	if rb := r.Job.Load(); rb != nil && rb.Nonce == nonce {
		rb.reached = true
	}
}

// SwapIn installs the downloaded state if a rebuild is running. The applier calls it before each
// snapshot. If SwapIn returns an error, the snapshot must be skipped, because it would compact
// entries that the rebuild still needs.
func (r *Rebuilder) SwapIn() error {
	rb := r.Job.Load()
	if rb == nil || rb.Installed != 0 {
		return nil
	}
	file := rb.Copy.Swap(nil)
	switch {
	case file == nil && rb.reached:
		return ErrRebuilding
	case file == nil:
		return nil
	}
	err := r.reload(rb, file)
	file.Close() // so that the next snapshot can delete it
	rb.Ended <- err
	return err
}

// reload replaces the state with the copy in file, brought up to the same position.
func (r *Rebuilder) reload(rb *RebuildJob, file *Copy) error {
	at := r.Machine.Applied()
	if err := r.CheckReplay(rb, at.Index); err != nil {
		return err
	}
	if r.State.Raft.Load().State() == raft.Leader {
		return api.Refusef("%s leads now; run it again", r.State.ID)
	}
	r.Reclaimer.PrepareLoad(r.State.Raft.Load().Snaps.Snapshots)
	err := r.State.Reload(r.Tasks.Ctx, func(m *fsm.Machine) error {
		r.Disk.Measure() // the replay may spill into the space of the old cold files
		return r.Replay(m, file, at)
	})
	if err != nil {
		r.Tasks.Fail(fmt.Errorf("cannot load the leader's state: %w; restart this node to load it again", err))
		return err
	}
	r.Divergence.Replaced(at.Index)
	r.Clock.Observe(at.Term, r.Machine.Clocks())
	r.Book.SetMembers(r.Machine.Members(), at.Index, false)
	r.State.Changed.Broadcast()
	r.State.Applied.Broadcast()
	rb.Installed = at.Index
	return nil
}

// HandleSpool copies the leader's state to a file for another node to fetch.
func (r *Rebuilder) HandleSpool(ctx context.Context, req SpoolRequest) (spool.Offer, error) {
	switch _, ok := r.Leadership.Serving(); {
	case !ok:
		return spool.Offer{}, api.ErrNoLeader
	case req.ID == r.State.ID || !r.State.InConfig(req.ID):
		return spool.Offer{}, api.Refusef("%s leads, and %q is not another member", r.State.ID, req.ID)
	}
	r.Spools.DropFor(req.ID) // an interrupted rebuild may have left a copy
	size := r.Machine.Stats().Bytes
	if err := r.Reclaimer.Reclaim(ctx, size); err != nil {
		return spool.Offer{}, err
	}
	if r.Disk.Low() || r.Spools.CheckSpace(size) != nil {
		return spool.Offer{}, api.Refusef("the disk of the leader, %s, has no room for the copy of its state (%d MiB) that a rebuild needs", r.State.ID, size>>20)
	}
	s := r.Spools.Expect(req.ID, req.Nonce)
	err := r.Proposer.ProposeMarker(ctx, req.Nonce, req.ID)
	if err == nil && !s.Reached() { // the applier treated the marker as a replay
		err = api.Refusef("%s was not ready to be copied from; run it again", r.State.ID)
	}
	var ready spool.Offer
	if err == nil {
		r.Log.Info("copying this node's state to rebuild another node", "rebuilds", req.ID)
		if ready, err = s.Await(ctx); err != nil && ctx.Err() == nil {
			err = api.Refusef("the leader, %s, cannot copy its state: %v", r.State.ID, err)
		}
	}
	if err != nil {
		r.Spools.Drop(req.Nonce)
		return spool.Offer{}, err
	}
	return ready, nil
}

// HandleChunk serves a chunkRequest.
func (r *Rebuilder) HandleChunk(_ context.Context, _ transport.Peer, text []byte) ([]byte, error) {
	var asked chunkRequest
	if err := json.Unmarshal(text, &asked); err != nil {
		return nil, err
	}
	if asked.Done {
		r.Spools.Drop(asked.Nonce)
		return nil, nil
	}
	return r.Spools.Read(asked.Nonce, asked.Offset, asked.Size)
}
