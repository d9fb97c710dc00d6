// Package cluster implements Node, one member of a Raft group. A Node batches proposals into log
// entries and replies once a majority has synced them, serves linearizable reads, and manages
// membership. It knows nothing about RESP sessions.
//
// This package wires the parts under cluster/internal together and adapts fsm.Machine to
// hashicorp/raft. DESIGN.md describes the protocols and the reasons for them.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/internal/failover"
	"github.com/raftkv/raftkv/cluster/internal/history"
	"github.com/raftkv/raftkv/cluster/internal/leadership"
	"github.com/raftkv/raftkv/cluster/internal/learner"
	"github.com/raftkv/raftkv/cluster/internal/logcopy"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/read"
	"github.com/raftkv/raftkv/cluster/internal/rekey"
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/snapshot"
	"github.com/raftkv/raftkv/cluster/internal/takeover"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cluster/shard/groups"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
)

// Node is a member of a cluster, or an uninitialized node that may become one. It delegates to its
// parts, which are created in wire.go. No part holds a reference to the Node.
type Node struct {
	// Queries reaches the other members directly. It is set by Open.
	Queries api.Queries
	// Groups reaches the other groups of a sharded cluster. It is set by Open.
	Groups api.Groups
	// Tunnels connects this node to the nodes of other groups, for routed clients. It is set by Open.
	Tunnels api.Tunnels

	cfg      Config
	state    *replica.State
	tasks    *task.Group
	log      *slog.Logger
	machine  *fsm.Machine
	trans    *transport.Transport
	dir      *datadir.Dir
	watchdog *poison.Watchdog
	timing   replica.Timing

	stopOnce sync.Once

	book       *datadir.AddressBook
	clock      *clock.Clock
	cloneGuard *cloneguard.Guard
	history    *history.Guard
	candidacy  *replica.Candidacy
	disk       *replica.DiskHealth

	// Writes, reads and pub/sub.
	outbox            *write.Outbox
	proposer          *write.Proposer
	blocker           *write.Blocker
	proposalForwarder *write.ProposalForwarder
	commandForwarder  *write.CommandForwarder
	acks              *write.AckTracker
	reader            *read.Reader
	publisher         *publisher

	// Leadership and failover.
	launcher     *launcher
	leadership   *leadership.Tracker
	hints        *leadership.HintCache
	former       *leadership.FormerCluster
	transferer   *leadership.Transferer
	elector      *failover.Elector
	logCopier    *logcopy.Copier
	logSource    *logcopy.Source
	clockMonitor *failover.ClockMonitor
	diskMonitor  *failover.DiskMonitor

	commitMonitor *leadership.CommitMonitor
	surveyor      *takeover.Surveyor
	leaderWatcher *takeover.Watcher

	// Membership and peers.
	lifecycle        *membership.Lifecycle
	joiner           *membership.Joiner
	admin            *membership.Admin
	quorumGuard      *membership.QuorumGuard
	tokens           *membership.Tokens
	gatekeeper       *membership.Gatekeeper
	distributor      *membership.Distributor
	announcer        *membership.Announcer
	upgrader         *membership.Upgrader
	learner          *learner.Tracker
	peers            *peer.Monitor
	eventLog         *peer.EventLog
	reconnectMonitor *peer.ReconnectMonitor
	status           *statusReporter
	coordinator      *groups.Coordinator
	promoter         promoter

	// Snapshots and repair.
	snapshotter *snapshot.Snapshotter
	stats       *snapshot.Stats
	auditor     *repair.Auditor
	reclaimer   *snapshot.Reclaimer
	rebuilder   *repair.Rebuilder
	divergence  *repair.Divergence
	dirMonitor  *repair.DirMonitor
	rekeyer     *rekey.Rekeyer
}

// Open opens the data directory and binds the Raft port. Its errors are single lines that include a
// remedy.
func Open(cfg Config, m *fsm.Machine) (*Node, error) {
	if cfg.Clock == nil {
		cfg.Clock = faults.Now
	}
	if cfg.elapsed == nil {
		cfg.elapsed = clock.SinceBoot()
	}
	if cfg.maxVersion == 0 {
		cfg.maxVersion = feature.Newest
	}
	network, timing, err := replica.TimingOf(cfg.Network)
	if err != nil {
		return nil, err
	}
	cfg.Network = network
	dir, err := datadir.Open(cfg.DataDir, cfg.NodeID)
	if err != nil {
		return nil, err
	}
	if err = checkDir(dir, &cfg); err == nil {
		err = dir.OpenSecrets(cfg.Keys)
	}
	if err != nil {
		dir.Close()
		return nil, err
	}
	n := &Node{cfg: cfg, tasks: task.NewGroup(cfg.Ticker), log: cfg.Logger, machine: m, dir: dir, timing: timing}
	n.state = &replica.State{
		ID: cfg.NodeID, MaxVersion: cfg.maxVersion, InitialVersion: cfg.initialVersion(), RESPAddr: cfg.RESPAdvertise, HTTPAddr: cfg.HTTPAdvertise,
		Machine: m, Dir: dir,
	}
	if err := n.wire(); err != nil {
		dir.Close()
		return nil, err
	}
	n.candidacy.Abstain(replica.HasDiverged, n.divergence.IsDiverged())
	if n.divergence.ForkIndex() > 0 {
		n.trans.Isolate()
	}
	n.state.Loading.Store(dir.Identity().State != datadir.Uninitialized)
	n.registerHandlers()
	n.coordinator = n.newCoordinator()
	n.Groups, n.Tunnels = n.coordinator, tunnels{n.trans, n.machine}
	n.wirePromotion()
	n.cloneGuard.Attach(n.trans)
	return n, nil
}

// checkDir returns an error if the directory does not suit the configuration. It changes nothing.
func checkDir(dir *datadir.Dir, cfg *Config) error {
	id := dir.Identity()
	err := cmp.Or(id.CheckVersion(dir.Path(), cfg.maxVersion), datadir.CheckKeys(dir.Path(), cfg.Keys), dir.CheckLogKind(cfg.LogStore))
	if err != nil || cfg.Keys == nil {
		return err
	}
	return id.CheckEncryption(dir.Path(), cfg.LogStore)
}

// Start starts the node. A member resumes from its stored state. An uninitialized node requests
// admission at the Join addresses, or else serves standalone. Before serving standalone, Start
// waits briefly to be contacted by an existing cluster, because a member that lost its data also
// looks uninitialized.
func (n *Node) Start() error {
	if err := n.lifecycle.Start(); err != nil {
		return err
	}
	n.learner.Load()
	n.state.Loading.Store(false)
	n.trans.Start()
	for _, loop := range []func(){
		n.proposer.Run, n.proposer.Sweep, n.proposer.Expire,
		n.reader.ServeLeading, n.reader.ServeFollowing, n.publisher.run, n.proposalForwarder.Run,
		n.elector.Run, n.logCopier.Run, n.commitMonitor.Run, n.leaderWatcher.Run, n.cloneGuard.Watch, n.reconnectMonitor.Run,
		n.lifecycle.Listen, n.joiner.Run, n.admin.Reconcile, n.announcer.Run, n.upgrader.Run, n.eventLog.Run, n.promoter.Run,
		n.snapshotter.Run, n.auditor.Run, n.rebuilder.RestoreLostKeys, n.clockMonitor.Run,
		n.acks.Run, n.diskMonitor.WatchHang, n.diskMonitor.WatchSpace, n.dirMonitor.Run, n.rekeyer.Run, n.learner.Run,
		n.peers.TrackCapacities, n.peers.WatchPace, n.history.KeepSaved, n.history.Run,
	} {
		n.tasks.Go(loop)
	}
	n.tasks.Go(func() { n.watchdog.Watch(n.tasks.Ctx) })
	n.tasks.Go(func() { n.divergence.Remind(n.tasks.Ctx) })
	n.tasks.Go(func() { n.coordinator.Run(n.tasks.Ctx) })
	n.tasks.Go(n.promoter.watcher.Run)
	n.tasks.Go(func() { n.promoter.WatchNewCluster(n.tasks.Ctx) })
	n.lifecycle.AwaitDiscovery()
	return nil
}

// Fatal returns a channel that receives an error if the process must exit because the disk or the
// log can no longer be trusted or read.
func (n *Node) Fatal() <-chan error { return n.tasks.Fatal() }

// Stop shuts the node down. Queued proposals fail with ErrShutdown. The outcome of an entry in
// flight is unknown unless it completes before ctx is done.
func (n *Node) Stop(ctx context.Context) error {
	var err error
	n.stopOnce.Do(func() {
		n.outbox.Seal() // otherwise overlapping entries would follow each other without a gap
		_ = n.outbox.Drain(ctx)
		n.lifecycle.Shutdown()
		n.state.Changed.Broadcast()
		n.state.Applied.Broadcast()
		if r := n.state.Raft.Load(); r != nil {
			err = r.Stop()
		}
		n.tasks.Wait()
		n.outbox.Close()
		err = errors.Join(err, n.trans.Close())
		if r := n.state.Raft.Load(); r != nil {
			err = errors.Join(err, r.Close())
		}
		n.history.Close()
		n.watchdog.Close()
		n.cloneGuard.Close()
		n.book.Close()
		n.rebuilder.Spools.Close()
		n.dir.Close()
	})
	return err
}
