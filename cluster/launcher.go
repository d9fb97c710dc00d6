package cluster

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"runtime/debug"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/internal/failover"
	"github.com/raftkv/raftkv/cluster/internal/history"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
)

const snapshotsKept = 2

// launcher opens the stores and starts hashicorp/raft.
type launcher struct {
	state       *replica.State
	tasks       *task.Group
	log         *slog.Logger
	machine     *fsm.Machine
	trans       *transport.Transport
	dir         *datadir.Dir
	watchdog    *poison.Watchdog
	timing      replica.Timing
	logStore    logstore.Kind
	keys        *keyring.Keyring
	ownsProcess bool
	retryEntry  uint64
	segmentSize int64

	wrapSnapshots func(raft.SnapshotStore) raft.SnapshotStore // may be nil

	applier    *applier
	disk       *replica.DiskHealth
	elector    *failover.Elector
	cloneGuard *cloneguard.Guard
	history    *history.Tracker
	terms      *termOpener
}

// start opens or creates the stores and starts Raft. The caller must hold the lifecycle lock.
func (l *launcher) start() error {
	defer l.elector.AnnounceRestart(l.applier.book.Others(l.state.ID))()
	l.disk.SetRaftRunning(false)
	logs, votes, err := l.dir.OpenStores(l.logStore, logstore.WithTicker(l.tasks.Ticker), logstore.WithSegmentSize(l.segmentSize), logstore.WithKeys(l.keys))
	if err != nil {
		return err
	}
	closeStores := func(err error) error { return errors.Join(err, logs.Close(), votes.Close()) }
	snaps, err := logstore.OpenSnapshots(l.dir.Store(datadir.SnapshotDir), snapshotsKept, l.log, logstore.WithKeys(l.keys))
	if err != nil {
		return closeStores(err)
	}
	if err := snaps.TrackNewest(votes); err != nil {
		return closeStores(err)
	}
	metas, err := snaps.List()
	if err == nil {
		err = logs.Verify(newestIndex(metas))
	}
	if err != nil {
		return closeStores(err)
	}
	reconciled, err := logstore.Reconcile(logs, snaps)
	if err != nil {
		return closeStores(err)
	}
	last, err := reconciled.LastIndex()
	if err == nil {
		err = l.checkCrashes(reconciled, newestIndex(metas), last)
	}
	if err != nil {
		return closeStores(err)
	}
	l.state.Applied.Boot.Store(last)
	l.machine.SuppressReplay(func(index uint64) bool { return index <= l.state.Applied.Boot.Load() })
	trans := l.trans.FilteredRaft(l.requestFilter(reconciled))
	store, stable := l.disk.Guard(reconciled, votes)
	if err := l.bootstrap(store, stable, snaps); err != nil {
		return closeStores(err)
	}
	if err := l.history.Open(reconciled, reconciled.Base()); err != nil {
		return closeStores(err)
	}
	notify := make(chan bool, 16)
	conf := l.raftConfig()
	conf.NotifyCh = notify
	machine := l.applier
	if id := l.state.Identity(); machine.auditLog != nil {
		machine.auditLog.Begin(id.Cluster, (*api.Provenance)(id.Provenance))
	}
	backfillTap(machine.tap, reconciled, newestIndex(metas))
	machine.startupSnapshotIndex, machine.restoreErr = newestIndex(metas), nil
	paced := &pacedLog{LogStore: l.history.Watch(store), state: l.state, ctx: l.tasks.Ctx, batch: uint64(conf.MaxAppendEntries)}
	expanding := &coldstore.Snapshots{Snapshots: snaps}
	first := &firstLoad{Snapshots: expanding, launcher: l}
	var snapshotStore raft.SnapshotStore = first
	if l.wrapSnapshots != nil {
		snapshotStore = l.wrapSnapshots(first)
	}
	r, err := raft.NewRaft(conf, restorer{machine, reconciled, snaps, l.history}, wakingLog{skipConfigScan(paced, logs, newestIndex(metas), last), l.trans}, l.elector.Ballot.Watch(stable), snapshotStore, trans)
	first.end()
	if err != nil && machine.restoreErr != nil {
		return closeStores(machine.restoreErr)
	}
	if err != nil {
		return closeStores(fmt.Errorf("start Raft: %w", err))
	}
	l.disk.SetRaftRunning(true)
	node := &replica.RaftNode{
		Raft: r, Trans: trans.(raft.WithClose), Disk: l.disk.Disk, Logs: reconciled, Guarded: store, Votes: votes, Snaps: expanding,
		Stopped: make(chan struct{}),
	}
	node.Segments, _ = logs.(*logstore.Segments)
	l.state.Raft.Store(node)
	machine.snapshotter.ThinIfDiverged(node)
	observed := make(chan raft.Observation, 16)
	r.RegisterObserver(raft.NewObserver(observed, true, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		}
		return false
	}))
	l.tasks.Go(func() { l.terms.run(node, notify, observed) })
	l.tasks.Go(func() { l.terms.electSelf(node) })
	l.state.Changed.Broadcast()
	return nil
}

// requestFilter returns a filter for incoming and outgoing Raft requests. It rejects vote requests
// that this node must not grant.
func (l *launcher) requestFilter(reconciled *logstore.ReconciledLog) transport.Filter {
	return func(req any) any {
		switch req := req.(type) {
		case *raft.AppendEntriesRequest:
			l.elector.ObserveAppend(req)
			reconciled.AdjustRequest(req)
		case *raft.RequestVoteRequest:
			if !l.cloneGuard.VotesFor(string(req.ID)) {
				return &raft.RequestVoteResponse{RPCHeader: req.RPCHeader}
			}
		case *raft.RequestPreVoteRequest:
			if !l.cloneGuard.VotesFor(string(req.ID)) || l.elector.DelaysPreVote(req) || l.elector.Ballot.InProgress() {
				return &raft.RequestPreVoteResponse{Term: req.Term}
			}
		case *raft.TimeoutNowRequest:
			if !l.elector.AcceptNomination(string(req.ID)) {
				return &raft.TimeoutNowResponse{RPCHeader: req.RPCHeader}
			}
		}
		return nil
	}
}

// restorer wraps the applier to notify the log store of each restored snapshot.
type restorer struct {
	*applier
	logs    *logstore.ReconciledLog
	snaps   *logstore.Snapshots
	history *history.Tracker
}

// Restore updates the log store before hashicorp/raft resumes from the snapshot.
func (r restorer) Restore(rc io.ReadCloser) error {
	r.reclaimer.PrepareLoad(r.snaps)
	if err := r.applier.Restore(rc); err != nil {
		return err
	}
	if err := r.logs.SnapshotInstalled(); err != nil {
		r.tasks.Fail(fmt.Errorf("cannot read the newest snapshot: %w", err))
		return err
	}
	r.history.Installed(r.logs.Base())
	if r.machine.Applied().Index > r.startupSnapshotIndex {
		r.snaps.Prune(math.MaxUint64) // the log does not lead from an older snapshot to the leader's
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
	if id.State != datadir.Bootstrapper {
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
		return fmt.Errorf("data dir %s has lost its Raft state; start this node with a new --node-id and --data-dir, and remove the old id with raftkv members remove", l.dir.Path())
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
	l.state.Changed.Broadcast()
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
	me := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(l.state.ID), Address: raft.ServerAddress(l.state.ID)}
	return raft.Configuration{Servers: []raft.Server{me}}
}

func (l *launcher) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(l.state.ID)
	l.timing.Configure(c)
	c.MaxAppendEntries = entriesPerBatch(debug.SetMemoryLimit(-1))
	c.TrailingLogs = replica.TrailingLogs
	// The snapshotter triggers by bytes. The entry count is only a backstop.
	c.SnapshotThreshold = 1 << 20
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	c.Logger = logadapter.New(l.log)
	return c
}

// wakingLog notifies the transport of each append, which wakes its quiesced pipelines.
type wakingLog struct {
	raft.LogStore
	trans *transport.Transport
}

// StoreLog implements raft.LogStore.
func (l wakingLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l wakingLog) StoreLogs(es []*raft.Log) error {
	if n := len(es); n > 0 {
		l.trans.Appending(es[n-1].Index)
	}
	return l.LogStore.StoreLogs(es)
}

// checkCrashes opens the crash file before the log is replayed. It returns a *poison.Error if the
// replay would reach an entry that has crashed this node repeatedly.
func (l *launcher) checkCrashes(logs raft.LogStore, snapshotIndex, lastIndex uint64) error {
	file, err := poison.OpenCrashFile(l.dir.Root(), l.state.Identity().Cluster)
	if err != nil { // a node must be able to start on a full disk
		l.log.Warn("cannot open the crash file; repeated crashes at one log entry will not be detected", "error", err)
		return nil
	}
	if l.ownsProcess {
		if err := file.CaptureRuntimeCrashes(); err != nil {
			l.log.Warn("fatal runtime errors will not be written to the crash file", "error", err)
		}
	}
	s := file.Suspect()
	l.watchdog.RecordTo(file, lastIndex)
	var e raft.Log
	if s.Index <= snapshotIndex || logs.GetLog(s.Index, &e) != nil || e.Term != s.Term {
		return nil
	}
	refusal := poison.NewError(s, e.Data, l.dir.Path())
	if s.Poisonous() && l.retryEntry != s.Index {
		return refusal
	}
	if s.Crashes > 0 {
		l.log.Warn("this node previously crashed while applying a log entry; retrying the entry", "index", s.Index, "commands", refusal.Commands, "cause", s.Cause)
	}
	return nil
}
