package cluster

import (
	"context"
	crand "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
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
	rebuildLimit = 10 * time.Minute
	// Each chunk is requested up to chunkAttempts times, with chunkTimeout per attempt.
	chunkWait  = 10 * time.Second
	chunkTries = 5
	chunkPause = 500 * time.Millisecond
	// maxFinalReplay is roughly how many entries may be replayed while the applier is blocked.
	lastStretch = 1024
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
type rebuilds struct {
	*core
	book        *datadir.Book
	clock       *clock.Clock
	disk        *diskState
	diverged    *diverged
	former      *formerCluster
	leadership  *leadership
	proposer    *proposer
	snapshotter *snapshotter
	spools      *rebuild.Spools

	chunk int // bytes per chunkRequest
}

// rebuildJob is a running rebuild of this node. The leader identifies it by its nonce.
type rebuildJob struct {
	nonce string
	ctx   context.Context
	from  rebuild.Offer
	// fresh offers the rebuilt state to the applier. The goroutine that swaps it out owns it.
	fresh atomic.Pointer[fsm.Machine]
	ended chan error // receives the result of the applier's attempt to install the state
	over  bool       // owned by the applier
}

// rebuild replaces the state of node id, by default this node, with the leader's.
func (r *rebuilds) rebuild(ctx context.Context, id string) error {
	if err := r.former.refusal(); err != nil {
		return err
	}
	if id == "" || id == r.cfg.NodeID {
		return r.here(ctx)
	}
	if !r.configured(id) {
		return refusedf("no member has the id %q", id)
	}
	err := r.ask(ctx, id, request{kind: kindRebuild})
	var refused *api.RefusedError
	switch {
	case err == nil, errors.As(err, &refused), errors.Is(err, api.ErrNoLeader):
		return err
	case errors.Is(err, transport.ErrNotSent):
		return refusedf("cannot reach node %s: %v", id, err)
	}
	return refusedf("no answer from node %s: %v; run RAFT.STATUS there to see whether it is rebuilt", id, err)
}

// rebuildSelf rebuilds this node. The rebuild continues in the background if ctx is done first.
func (r *rebuilds) here(ctx context.Context) error {
	library := r.raft.Load()
	switch {
	case r.ctx.Err() != nil:
		return api.ErrShutdown
	case library == nil:
		return refusedf("%s is not in a cluster, so there is nothing to rebuild it from", r.cfg.NodeID)
	case library.State() == raft.Leader:
		return refusedf("%s leads; hand leadership over with RAFT.TRANSFER first", r.cfg.NodeID)
	}
	limited, cancel := context.WithTimeout(r.ctx, rebuildLimit)
	rb := &rebuildJob{nonce: crand.Text(), ctx: limited, ended: make(chan error, 1)}
	if !r.snapshotter.rebuilding.CompareAndSwap(nil, rb) {
		cancel()
		return refusedf("%s is already being rebuilt", r.cfg.NodeID)
	}
	done := make(chan error, 1)
	r.wg.Go(func() {
		err := r.run(rb)
		cancel()
		r.snapshotter.rebuilding.Store(nil)
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return refusedf("the rebuild of %s continues; RAFT.STATUS there tells when it is done", r.cfg.NodeID)
	}
}

// run loads a copy of the leader's state into a second Machine while the applier keeps running. The
// second Machine catches up from the local log, replaces the first, and is written to disk. Only
// then does the node serve again.
func (r *rebuilds) run(rb *rebuildJob) error {
	id := r.cfg.NodeID
	r.log.Info("rebuilding this node's state from the leader's")
	err := r.leadership.askLeader(rb.ctx, request{kind: kindSpool, body: spoolRequest{ID: id, Nonce: rb.nonce}, answer: &rb.from},
		func(context.Context) error { return refusedf("%s leads now; run it again", id) })
	if err != nil {
		return r.unbuilt(err)
	}
	fresh, err := r.load(rb)
	r.letGo(rb.from.From, rb.nonce)
	if err == nil {
		err = r.handIn(rb, fresh)
	}
	if err != nil {
		r.log.Error("not rebuilt", "error", err)
		return r.unbuilt(err)
	}
	index := fresh.Applied().Index
	if err := r.diverged.clear(index); err != nil {
		return r.unbuilt(err)
	}
	r.log.Info("this node's state was rebuilt from the leader's", "leader", rb.from.From, "index", index, "bytes", rb.from.Size)
	return nil
}

// clientError converts err into the error for the client that requested the rebuild.
func (r *rebuilds) unbuilt(err error) error {
	var refused *api.RefusedError
	if errors.Is(err, api.ErrNoLeader) || errors.As(err, &refused) {
		return err
	}
	return refusedf("%s was not rebuilt: %v", r.cfg.NodeID, err)
}

// load restores the leader's copy into a new Machine.
func (r *rebuilds) load(rb *rebuildJob) (*fsm.Machine, error) {
	fresh := fsm.New()
	if err := fresh.Restore(rb.from.Reader(int64(r.chunk), func(offset, size int64) ([]byte, error) { return r.fetch(rb, offset, size) })); err != nil {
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
func (r *rebuilds) handIn(rb *rebuildJob, fresh *fsm.Machine) error {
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
				return r.writeDown(rb.ctx, fresh.Applied().Index, err)
			case <-rb.ctx.Done():
			}
		}
		if pause(rb.ctx, retryPause); rb.ctx.Err() != nil {
			return errors.Join(errors.New("the leader's state could not be taken over in time"), err)
		}
		if err := r.former.refusal(); err != nil {
			return err
		}
	}
}

// catchUp replays the log into fresh until it is close to the applier's position.
func (r *rebuilds) catchUp(rb *rebuildJob, fresh *fsm.Machine) error {
	for {
		applied := r.applied.C()
		to := r.machine.Applied()
		if to.Index >= fresh.Applied().Index {
			if err := r.replay(rb, fresh, to); err != nil {
				return err
			}
			if r.machine.Applied().Index-to.Index <= lastStretch {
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
func (r *rebuilds) replay(rb *rebuildJob, fresh *fsm.Machine, to fsm.Position) error {
	library := r.raft.Load()
	var decoder entry.Decoder
	for i := fresh.Applied().Index + 1; i <= to.Index; i++ {
		switch {
		case rb.ctx.Err() != nil:
			return errors.New("it took too long")
		case r.applied.restored.Load() >= rb.from.Index: // the log lacks the entries that the snapshot skipped
			return errors.New("the leader sent a snapshot first; run it again if this node still differs")
		}
		var l raft.Log
		if err := library.logs.GetLog(i, &l); err != nil {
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
func (r *rebuilds) letGo(from, nonce string) {
	ctx, cancel := context.WithTimeout(r.ctx, roundWait)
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
func (r *rebuilds) writeDown(ctx context.Context, index uint64, err error) error {
	for {
		if at, _ := strconv.ParseUint(r.raft.Load().Stats()["last_snapshot_index"], 10, 64); err == nil && at >= index {
			return nil
		}
		if pause(ctx, chunkPause); ctx.Err() != nil || r.snapshotter.recent.unloadable.backingOff(time.Now()) && err != nil {
			return errors.Join(errors.New("its new state could not be written to disk"), err)
		}
		err = r.snapshotter.write(ctx, 0)
	}
}

// swapIn installs the fresh state if a rebuild is running. The applier calls it before each
// snapshot and blocks only for the final replay. An error forbids the snapshot, which would compact
// entries that the rebuild still needs.
func (r *rebuilds) takeOver() error {
	rb := r.snapshotter.rebuilding.Load()
	if rb == nil || rb.over {
		return nil
	}
	fresh := rb.fresh.Swap(nil)
	if fresh == nil {
		return errRebuilding
	}
	at := r.machine.Applied()
	if at.Index-fresh.Applied().Index > 2*lastStretch {
		rb.fresh.Store(fresh)
		return errRebuilding
	}
	err := r.replay(rb, fresh, at)
	if err == nil && r.raft.Load().State() == raft.Leader {
		err = refusedf("%s leads now; run it again", r.cfg.NodeID)
	}
	if err == nil {
		r.machine.Become(fresh)
		r.diverged.replaced(at.Index)
		r.clock.Observe(r.machine.Clocks())
		r.book.Note(r.machine.Members(), at.Index, false)
		r.changed.Broadcast()
		r.applied.Broadcast()
		rb.over = true
	}
	rb.ended <- err
	return err
}

// handleSpool copies the leader's state to a file for another node to fetch.
func (r *rebuilds) spool(ctx context.Context, req spoolRequest) (rebuild.Offer, error) {
	switch _, ok := r.leadership.serving(); {
	case !ok:
		return rebuild.Offer{}, api.ErrNoLeader
	case req.ID == r.cfg.NodeID || !r.configured(req.ID):
		return rebuild.Offer{}, refusedf("%s leads, and %q is not another member", r.cfg.NodeID, req.ID)
	}
	if size := r.machine.Stats().Bytes; r.disk.Short() || r.spools.Room(size) != nil {
		return rebuild.Offer{}, refusedf("the disk of the leader, %s, has no room for the copy of its state (%d MiB) that a rebuild needs", r.cfg.NodeID, size>>20)
	}
	s := r.spools.Expect(req.ID, req.Nonce)
	err := r.proposer.logMark(ctx, req.Nonce, req.ID)
	if err == nil && !s.Reached() { // the applier treated the marker as a replay
		err = refusedf("%s was not ready to be copied from; run it again", r.cfg.NodeID)
	}
	var ready rebuild.Offer
	if err == nil {
		r.log.Info("copying this node's state to rebuild another node", "rebuilds", req.ID)
		if ready, err = s.Await(ctx); err != nil && ctx.Err() == nil {
			err = refusedf("the leader, %s, cannot copy its state: %v", r.cfg.NodeID, err)
		}
	}
	if err != nil {
		r.spools.Drop(req.Nonce)
		return rebuild.Offer{}, err
	}
	return ready, nil
}

// handleChunk serves a chunkRequest.
func (r *rebuilds) answerChunk(_ context.Context, _ transport.Peer, text []byte) ([]byte, error) {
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
func (r *rebuilds) fetch(rb *rebuildJob, offset, size int64) ([]byte, error) {
	req, err := json.Marshal(chunkRequest{Nonce: rb.nonce, Offset: offset, Size: size})
	if err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		ctx, cancel := context.WithTimeout(rb.ctx, chunkWait)
		chunk, err := r.trans.Call(ctx, rb.from.From, kindChunk, req)
		cancel()
		var remote *transport.RemoteError
		switch {
		case err == nil:
			return chunk, nil
		case errors.As(err, &remote), rb.ctx.Err() != nil, try == chunkTries:
			return nil, err
		}
		pause(rb.ctx, chunkPause)
	}
}
