package cluster

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/transport"
)

const (
	// maxAppend caps the entries in one AppendEntries request; the transport also caps it at 4 MiB.
	// Only a lagging follower gets more than one or two, but hashicorp/raft allocates for the
	// maximum in three places, so 1,024 would produce 24 KiB of garbage per entry.
	maxAppend     = 64
	trailingLogs  = 4096 // entries kept after a snapshot, so a brief outage needs no snapshot transfer
	snapshotsKept = 2
)

// launcher opens the stores and starts hashicorp/raft.
type launcher struct {
	*core
	applier    *applier
	disk       *diskState
	succession *succession
	claims     *cloneguard.Claims
	terms      *terms
}

// start opens or creates the stores and starts Raft. The caller must hold the lifecycle lock.
func (l *launcher) start() error {
	defer l.succession.tellRestart(l.applier.book.Others(l.cfg.NodeID))()
	l.disk.Arm(false)
	logs, votes, err := l.dir.OpenStores(l.cfg.LogStore, logstore.WithTicker(l.cfg.Ticker), logstore.WithSegmentSize(l.cfg.segmentSize))
	if err != nil {
		return err
	}
	closeStores := func(err error) error { return errors.Join(err, logs.Close(), votes.Close()) }
	snaps, err := logstore.OpenSnapshots(l.dir.Store(datadir.SnapshotDir), snapshotsKept, l.log)
	if err != nil {
		return closeStores(err)
	}
	if err := snaps.Guard(votes); err != nil {
		return closeStores(err)
	}
	metas, err := snaps.List()
	if err == nil {
		err = logs.Verify(newestIndex(metas))
	}
	if err != nil {
		return closeStores(err)
	}
	joint, err := logstore.Join(logs, snaps)
	if err != nil {
		return closeStores(err)
	}
	last, err := joint.LastIndex()
	if err == nil {
		err = l.checkCrashes(joint, newestIndex(metas), last)
	}
	if err != nil {
		return closeStores(err)
	}
	l.applied.boot.Store(last)
	l.machine.ReplaysWhile(func(index uint64) bool { return index <= l.applied.boot.Load() })
	trans := l.trans.ScreenedRaft(l.screen(joint))
	store, stable := l.disk.Guard(joint, votes)
	if err := l.bootstrap(store, stable, snaps); err != nil {
		return closeStores(err)
	}
	notify := make(chan bool, 16)
	conf := l.raftConfig()
	conf.NotifyCh = notify
	machine := l.applier
	machine.start, machine.unreadable = newestIndex(metas), nil
	r, err := raft.NewRaft(conf, restorer{machine, joint}, rousingLog{store, l.trans}, stable, snaps, trans)
	if err != nil && machine.unreadable != nil {
		return closeStores(machine.unreadable)
	}
	if err != nil {
		return closeStores(fmt.Errorf("start Raft: %w", err))
	}
	l.disk.Arm(true)
	node := &raftNode{Raft: r, disk: l.disk.Disk, logs: joint, votes: votes, snaps: snaps, stopped: make(chan struct{})}
	l.raft.Store(node)
	observed := make(chan raft.Observation, 16)
	r.RegisterObserver(raft.NewObserver(observed, true, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		}
		return false
	}))
	l.wg.Go(func() { l.terms.watch(node, notify, observed) })
	l.wg.Go(func() { l.terms.leadAlone(node) })
	l.changed.Broadcast()
	return nil
}

// screen returns a filter for incoming and outgoing Raft requests. It rejects votes that this node
// must not grant.
func (l *launcher) screen(joint *logstore.Joint) transport.Screen {
	return func(req any) any {
		switch req := req.(type) {
		case *raft.AppendEntriesRequest:
			l.succession.heard(req)
			joint.Fit(req)
		case *raft.RequestVoteRequest:
			if !l.claims.VotesFor(string(req.ID)) {
				return &raft.RequestVoteResponse{RPCHeader: req.RPCHeader}
			}
		case *raft.RequestPreVoteRequest:
			if !l.claims.VotesFor(string(req.ID)) || l.succession.holdsBack(req) {
				return &raft.RequestPreVoteResponse{Term: req.Term}
			}
		}
		return nil
	}
}

// restorer wraps the applier to notify the log store of each restored snapshot.
type restorer struct {
	*applier
	joint *logstore.Joint
}

// Restore updates the log store before hashicorp/raft resumes from the snapshot.
func (r restorer) Restore(rc io.ReadCloser) error {
	if err := r.applier.Restore(rc); err != nil {
		return err
	}
	if err := r.joint.Installed(); err != nil {
		r.fail(fmt.Errorf("the newest snapshot cannot be read: %w", err))
		return err
	}
	return nil
}

func newestIndex(metas []*raft.SnapshotMeta) uint64 {
	if len(metas) == 0 {
		return 0
	}
	return metas[0].Index
}

// bootstrap writes the initial configuration if this node created the cluster and has not done so
// yet.
func (l *launcher) bootstrap(logs raft.LogStore, votes raft.StableStore, snaps raft.SnapshotStore) error {
	id := l.dir.Identity()
	if id.State != datadir.Founded {
		return nil
	}
	has, err := raft.HasExistingState(logs, votes, snaps)
	if err != nil {
		return err
	}
	switch {
	case has && id.Bootstrapped:
		return nil
	case id.Bootstrapped:
		return fmt.Errorf("data dir %s has lost its Raft state; start this node anew under another --node-id and --data-dir, and remove the old id with RAFT.LEAVE", l.dir.Path())
	case !has:
		if err := raft.BootstrapCluster(l.raftConfig(), logs, votes, snaps, l.trans.Raft(), l.firstConfiguration()); err != nil {
			return fmt.Errorf("bootstrap: %w", err)
		}
	default:
		if err := l.finishBootstrap(logs); err != nil {
			return fmt.Errorf("bootstrap: %w", err)
		}
	}
	id.Bootstrapped = true
	if err := l.dir.Save(id); err != nil {
		return err
	}
	l.changed.Broadcast()
	return nil
}

// finishBootstrap completes a bootstrap that a crash interrupted. hashicorp/raft stores the term
// before the configuration entry, and treats a term alone as existing state.
func (l *launcher) finishBootstrap(logs raft.LogStore) error {
	last, err := logs.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	return logs.StoreLog(&raft.Log{
		Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(l.firstConfiguration()),
	})
}

// firstConfiguration returns a configuration with this node as the only voter.
func (l *launcher) firstConfiguration() raft.Configuration {
	me := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(l.cfg.NodeID), Address: raft.ServerAddress(l.cfg.NodeID)}
	return raft.Configuration{Servers: []raft.Server{me}}
}

func (l *launcher) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(l.cfg.NodeID)
	l.timing.set(c)
	c.MaxAppendEntries = maxAppend
	c.TrailingLogs = trailingLogs
	// The snapshotter triggers by bytes. The entry count is only a backstop.
	c.SnapshotThreshold = 1 << 20
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	c.Logger = logadapter.New(l.log)
	return c
}

// raftNode is a running hashicorp/raft instance and its stores.
type raftNode struct {
	*raft.Raft
	disk  *disk.Disk
	logs  logstore.Store
	votes *logstore.Vote
	snaps *logstore.Snapshots

	asked   sync.RWMutex // read-locked while a caller waits on a future
	ending  atomic.Bool
	stopped chan struct{} // closed when hashicorp/raft's goroutines have exited
}

// CommitIndex returns the commit index, capped at the last durable local entry. hashicorp/raft's
// own value may include an entry that is still being written.
func (r *raftNode) CommitIndex() uint64 { return r.disk.Durable(r.Raft.CommitIndex()) }

// do issues a request and waits for its future. Every request that passes through hashicorp/raft's
// buffered channels must use do: shutdown drops buffered futures without resolving them
// (raft/fsm.go:runFSM), even for committed entries, so stop lets them drain first.
func (r *raftNode) ask(request func() raft.Future) error {
	r.asked.RLock()
	defer r.asked.RUnlock()
	if r.ending.Load() {
		return raft.ErrRaftShutdown
	}
	return request().Error()
}

// drainTimeout is how long stop waits for pending futures. Committed entries resolve within that
// time, and shutdown fails the rest.
const lastAnswers = 2 * time.Second

// stop shuts Raft down and waits for it to exit. It may be called more than once.
func (r *raftNode) stop() error {
	if r.ending.Swap(true) {
		<-r.stopped
		return nil
	}
	defer close(r.stopped)
	for limit := time.Now().Add(lastAnswers); time.Now().Before(limit); time.Sleep(time.Millisecond) {
		if r.asked.TryLock() {
			r.asked.Unlock()
			break
		}
	}
	return r.Shutdown().Error()
}

// close closes the stores. It must be called after stop.
func (r *raftNode) close() error {
	r.snaps.Close()
	return errors.Join(r.logs.Close(), r.votes.Close())
}

// compact deletes all entries before the last one covered by the newest snapshot.
func (r *raftNode) cut() error {
	end, err := strconv.ParseUint(r.Stats()["last_snapshot_index"], 10, 64)
	if err != nil {
		return err
	}
	first, err := r.logs.FirstIndex()
	if err != nil || first == 0 || first >= end {
		return err
	}
	return r.logs.DeleteRange(first, end-1)
}

// lastEntry returns the term and index of the last entry in the log or snapshot, as compared in
// elections.
func (r *raftNode) lastEntry() (term, index uint64) {
	stats := r.Stats()
	number := func(name string) uint64 {
		v, _ := strconv.ParseUint(stats[name], 10, 64) // always decimal
		return v
	}
	term, index = number("last_log_term"), number("last_log_index")
	if snap := number("last_snapshot_index"); snap > index {
		term, index = number("last_snapshot_term"), snap
	}
	return term, index
}
