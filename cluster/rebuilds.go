package cluster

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
	"github.com/raftkv/raftkv/cluster/internal/rebuild"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
)

const (
	rebuildTimeout = 10 * time.Minute
	// Each chunk is requested up to chunkAttempts times, with chunkTimeout per attempt.
	chunkTimeout  = 10 * time.Second
	chunkAttempts = 5
	chunkBackoff  = 500 * time.Millisecond
	// maxFinalReplay is roughly how many entries may be replayed while the applier is blocked.
	maxFinalReplay = 1024
)

var errRebuilding = errors.New("this node is being rebuilt")

// spoolRequest asks the leader to commit a marker and copy its state at that index for node ID.
type spoolRequest struct{ ID, Nonce string }

// chunkRequest fetches part of the copy. Done releases the copy instead.
type chunkRequest struct {
	Nonce        string
	Offset, Size int64
	Done         bool
}

// rebuilder replaces this node's state with the leader's. On the leader it serves copies of the
// state.
type rebuilder struct {
	state   *core
	tasks   *taskGroup
	log     *slog.Logger
	machine *fsm.Machine
	trans   *transport.Transport

	book        *datadir.Book
	clock       *clock.Clock
	disk        *diskHealth
	divergence  *divergence
	leadership  *tracker
	proposer    *proposer
	snapshotter *snapshotter
	spools      *rebuild.Spools

	job       atomic.Pointer[rebuildJob] // the running rebuild, or nil
	chunkSize int                        // bytes per chunkRequest
}

// rebuildJob is a running rebuild of this node. The leader identifies it by its nonce.
type rebuildJob struct {
	nonce string
	ctx   context.Context
	from  rebuild.Offer
	// fresh offers the rebuilt state to the applier. The goroutine that swaps it out owns it.
	fresh     atomic.Pointer[fsm.Machine]
	ended     chan error // receives the result of the applier's attempt to install the state
	installed bool       // owned by the applier
}

// running reports whether this node is being rebuilt.
func (r *rebuilder) running() bool { return r.job.Load() != nil }

// rebuild replaces the state of node id, by default this node, with the leader's.
func (r *rebuilder) rebuild(ctx context.Context, id string) error {
	if err := r.leadership.checkRemoved(); err != nil {
		return err
	}
	if id == "" || id == r.state.id {
		return r.rebuildSelf(ctx)
	}
	if !r.state.inConfig(id) {
		return api.Refusef("no member has the id %q", id)
	}
	err := call(ctx, r.trans, id, request{kind: kindRebuild})
	var refused *api.RefusedError
	switch {
	case err == nil, errors.As(err, &refused), errors.Is(err, api.ErrNoLeader):
		return err
	case errors.Is(err, transport.ErrNotSent):
		return api.Refusef("cannot reach node %s: %v", id, err)
	}
	return api.Refusef("no answer from node %s: %v; run RAFT.STATUS there to see whether it is rebuilt", id, err)
}

// rebuildSelf rebuilds this node. The rebuild continues in the background if ctx is done first.
func (r *rebuilder) rebuildSelf(ctx context.Context) error {
	rn := r.state.raft.Load()
	switch {
	case r.tasks.ctx.Err() != nil:
		return api.ErrShutdown
	case rn == nil:
		return api.Refusef("%s is not in a cluster, so there is nothing to rebuild it from", r.state.id)
	case rn.State() == raft.Leader:
		return api.Refusef("%s leads; hand leadership over with RAFT.TRANSFER first", r.state.id)
	}
	limited, cancel := context.WithTimeout(r.tasks.ctx, rebuildTimeout)
	rb := &rebuildJob{nonce: crand.Text(), ctx: limited, ended: make(chan error, 1)}
	if !r.job.CompareAndSwap(nil, rb) {
		cancel()
		return api.Refusef("%s is already being rebuilt", r.state.id)
	}
	done := make(chan error, 1)
	r.tasks.Go(func() {
		err := r.run(rb)
		cancel()
		r.job.Store(nil)
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return api.Refusef("the rebuild of %s continues; RAFT.STATUS there tells when it is done", r.state.id)
	}
}

// run loads a copy of the leader's state into a second Machine while the applier keeps running. The
// second Machine catches up from the local log, replaces the first, and is written to disk. Only
// then does the node serve again.
func (r *rebuilder) run(rb *rebuildJob) error {
	id := r.state.id
	r.log.Info("rebuilding this node's state from the leader's")
	err := r.leadership.callLeader(rb.ctx, request{kind: kindSpool, body: spoolRequest{ID: id, Nonce: rb.nonce}, result: &rb.from},
		func(context.Context) error { return api.Refusef("%s leads now; run it again", id) })
	if err != nil {
		return r.clientError(err)
	}
	fresh, err := r.load(rb)
	r.releaseCopy(rb.from.From, rb.nonce)
	if err == nil {
		err = r.install(rb, fresh)
	}
	if err != nil {
		r.log.Error("not rebuilt", "error", err)
		return r.clientError(err)
	}
	index := fresh.Applied().Index
	if err := r.divergence.clear(index); err != nil {
		return r.clientError(err)
	}
	r.log.Info("this node's state was rebuilt from the leader's", "leader", rb.from.From, "index", index, "bytes", rb.from.Size)
	return nil
}

// clientError converts err into the error for the client that requested the rebuild.
func (r *rebuilder) clientError(err error) error {
	var refused *api.RefusedError
	if errors.Is(err, api.ErrNoLeader) || errors.As(err, &refused) {
		return err
	}
	return api.Refusef("%s was not rebuilt: %v", r.state.id, err)
}

// load restores the leader's copy into a new Machine.
func (r *rebuilder) load(rb *rebuildJob) (*fsm.Machine, error) {
	fresh := fsm.New()
	if err := fresh.Restore(rb.from.Reader(int64(r.chunkSize), func(offset, size int64) ([]byte, error) { return r.fetch(rb, offset, size) })); err != nil {
		return nil, err
	}
	if got := fresh.Applied().Index; got != rb.from.Index {
		return nil, fmt.Errorf("the leader's state should be at index %d, but is at %d", rb.from.Index, got)
	}
	return fresh, nil
}

// install hands the fresh state to the applier and persists it. It reaches the applier by
// requesting a snapshot, which works even in an idle cluster. The applier swaps the state in first,
// so the snapshot contains the new state.
func (r *rebuilder) install(rb *rebuildJob, fresh *fsm.Machine) error {
	for {
		if err := r.catchUp(rb, fresh); err != nil {
			return err
		}
		rb.fresh.Store(fresh)
		err := r.snapshotter.write(rb.ctx, 0)
		if rb.fresh.Swap(nil) == nil { // the applier took it
			select {
			case failed := <-rb.ended:
				if failed != nil {
					return failed
				}
				return r.persist(rb.ctx, fresh.Applied().Index, err)
			case <-rb.ctx.Done():
			}
		}
		if sleep(rb.ctx, retryInterval); rb.ctx.Err() != nil {
			return errors.Join(errors.New("the leader's state could not be taken over in time"), err)
		}
		if err := r.leadership.checkRemoved(); err != nil {
			return err
		}
	}
}

// catchUp replays the log into fresh until it is close to the applier's position.
func (r *rebuilder) catchUp(rb *rebuildJob, fresh *fsm.Machine) error {
	for {
		applied := r.state.applied.C()
		to := r.machine.Applied()
		if to.Index >= fresh.Applied().Index {
			if err := r.replay(rb, fresh, to); err != nil {
				return err
			}
			if r.machine.Applied().Index-to.Index <= maxFinalReplay {
				return nil
			}
			continue
		}
		select {
		case <-applied:
		case <-rb.ctx.Done():
			return errors.New("this node does not catch up with the leader's log")
		}
	}
}

// replay applies local log entries to fresh up to the given position. They are still in the log,
// because swapIn blocks snapshots during a rebuild.
func (r *rebuilder) replay(rb *rebuildJob, fresh *fsm.Machine, to fsm.Position) error {
	rn := r.state.raft.Load()
	var decoder entry.Decoder
	for i := fresh.Applied().Index + 1; i <= to.Index; i++ {
		switch {
		case rb.ctx.Err() != nil:
			return errors.New("it took too long")
		case r.state.applied.restored.Load() >= rb.from.Index: // the log lacks the entries that the snapshot skipped
			return errors.New("the leader sent a snapshot first; run it again if this node still differs")
		}
		var l raft.Log
		if err := rn.logs.GetLog(i, &l); err != nil {
			return fmt.Errorf("this node's log: %w", err)
		}
		if l.Type != raft.LogCommand {
			continue
		}
		b, err := decoder.Decode(l.Data)
		if err != nil {
			return err
		}
		fresh.Apply(fsm.Position{Index: l.Index, Term: l.Term}, b, nil)
	}
	if got := fresh.Applied(); got != to {
		return fmt.Errorf("this node's log leads to entry %d of term %d instead of %d of %d", got.Index, got.Term, to.Index, to.Term)
	}
	return nil
}

// releaseCopy lets the leader delete its copy. If the RPC fails, the copy expires on its own.
func (r *rebuilder) releaseCopy(from, nonce string) {
	ctx, cancel := context.WithTimeout(r.tasks.ctx, roundTimeout)
	defer cancel()
	req, err := json.Marshal(chunkRequest{Nonce: nonce, Done: true})
	if err == nil {
		_, err = r.trans.Call(ctx, from, kindChunk, req)
	}
	if err != nil {
		r.log.Debug("the leader was not told that a rebuild is over", "leader", from, "error", err)
	}
}

// persist ensures that a snapshot at index or later is on disk and the log is compacted, so a
// restart cannot bring back the old state. err is the result of the first attempt.
func (r *rebuilder) persist(ctx context.Context, index uint64, err error) error {
	for {
		if err == nil && r.state.raft.Load().snapshotIndex() >= index {
			return nil
		}
		if sleep(ctx, chunkBackoff); ctx.Err() != nil || r.snapshotter.backingOff() && err != nil {
			return errors.Join(errors.New("its new state could not be written to disk"), err)
		}
		err = r.snapshotter.write(ctx, 0)
	}
}

// swapIn installs the fresh state if a rebuild is running. The applier calls it before each
// snapshot and blocks only for the final replay. An error forbids the snapshot, which would compact
// entries that the rebuild still needs.
func (r *rebuilder) swapIn() error {
	rb := r.job.Load()
	if rb == nil || rb.installed {
		return nil
	}
	fresh := rb.fresh.Swap(nil)
	if fresh == nil {
		return errRebuilding
	}
	at := r.machine.Applied()
	if at.Index-fresh.Applied().Index > 2*maxFinalReplay {
		rb.fresh.Store(fresh)
		return errRebuilding
	}
	err := r.replay(rb, fresh, at)
	if err == nil && r.state.raft.Load().State() == raft.Leader {
		err = api.Refusef("%s leads now; run it again", r.state.id)
	}
	if err == nil {
		r.machine.Become(fresh)
		r.divergence.replaced(at.Index)
		r.clock.Observe(r.machine.Clocks())
		r.book.Note(r.machine.Members(), at.Index, false)
		r.state.changed.Broadcast()
		r.state.applied.Broadcast()
		rb.installed = true
	}
	rb.ended <- err
	return err
}

// handleSpool copies the leader's state to a file for another node to fetch.
func (r *rebuilder) handleSpool(ctx context.Context, req spoolRequest) (rebuild.Offer, error) {
	switch _, ok := r.leadership.serving(); {
	case !ok:
		return rebuild.Offer{}, api.ErrNoLeader
	case req.ID == r.state.id || !r.state.inConfig(req.ID):
		return rebuild.Offer{}, api.Refusef("%s leads, and %q is not another member", r.state.id, req.ID)
	}
	if size := r.machine.Stats().Bytes; r.disk.Short() || r.spools.Room(size) != nil {
		return rebuild.Offer{}, api.Refusef("the disk of the leader, %s, has no room for the copy of its state (%d MiB) that a rebuild needs", r.state.id, size>>20)
	}
	s := r.spools.Expect(req.ID, req.Nonce)
	err := r.proposer.proposeMarker(ctx, req.Nonce, req.ID)
	if err == nil && !s.Reached() { // the applier treated the marker as a replay
		err = api.Refusef("%s was not ready to be copied from; run it again", r.state.id)
	}
	var ready rebuild.Offer
	if err == nil {
		r.log.Info("copying this node's state to rebuild another node", "rebuilds", req.ID)
		if ready, err = s.Await(ctx); err != nil && ctx.Err() == nil {
			err = api.Refusef("the leader, %s, cannot copy its state: %v", r.state.id, err)
		}
	}
	if err != nil {
		r.spools.Drop(req.Nonce)
		return rebuild.Offer{}, err
	}
	return ready, nil
}

// handleChunk serves a chunkRequest.
func (r *rebuilder) handleChunk(_ context.Context, _ transport.Peer, text []byte) ([]byte, error) {
	var asked chunkRequest
	if err := json.Unmarshal(text, &asked); err != nil {
		return nil, err
	}
	if asked.Done {
		r.spools.Drop(asked.Nonce)
		return nil, nil
	}
	return r.spools.Read(asked.Nonce, asked.Offset, asked.Size)
}

// fetch downloads part of the leader's copy.
func (r *rebuilder) fetch(rb *rebuildJob, offset, size int64) ([]byte, error) {
	req, err := json.Marshal(chunkRequest{Nonce: rb.nonce, Offset: offset, Size: size})
	if err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		ctx, cancel := context.WithTimeout(rb.ctx, chunkTimeout)
		chunk, err := r.trans.Call(ctx, rb.from.From, kindChunk, req)
		cancel()
		var remote *transport.RemoteError
		switch {
		case err == nil:
			return chunk, nil
		case errors.As(err, &remote), rb.ctx.Err() != nil, try == chunkAttempts:
			return nil, err
		}
		sleep(rb.ctx, chunkBackoff)
	}
}
