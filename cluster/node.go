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

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
)

// Node is a member of a cluster, or an uninitialized node that may become one. It delegates to its
// parts, which are created in wire.go and never refer back to the Node.
type Node struct {
	cfg      Config
	state    *core
	tasks    *taskGroup
	log      *slog.Logger
	machine  *fsm.Machine
	trans    *transport.Transport
	dir      *datadir.Dir
	watchdog *poison.Watchdog
	timing   timing

	stopOnce sync.Once

	book       *datadir.Book
	clock      *clock.Clock
	cloneGuard *cloneguard.Claims
	candidacy  *candidacy
	disk       *diskHealth

	// Writes, reads and pub/sub.
	outbox            *outbox
	proposer          *proposer
	blocker           *blocker
	proposalForwarder *proposalForwarder
	commandForwarder  *commandForwarder
	acks              *ackTracker
	reader            *reader
	publisher         *publisher

	// Leadership and failover.
	launcher     *launcher
	leadership   *tracker
	hints        *hintCache
	former       *formerCluster
	transferer   *transferer
	elector      *elector
	clockMonitor *clockMonitor
	diskMonitor  *diskMonitor

	// Membership and peers.
	lifecycle        *lifecycle
	joiner           *joiner
	admin            *admin
	quorumGuard      *quorumGuard
	tokens           *tokens
	announcer        *announcer
	upgrader         *upgrader
	peers            *peers
	eventLog         *eventLog
	reconnectMonitor *reconnectMonitor
	status           *statusReporter

	// Snapshots and repair.
	snapshotter       *snapshotter
	stats             *snapshotStats
	auditor           *auditor
	rebuilder         *rebuilder
	divergence        *divergence
	divergenceMonitor *divergenceMonitor
	dirMonitor        *dirMonitor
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
	if cfg.DiskReserve == 0 {
		cfg.DiskReserve = DefaultDiskReserve
	}
	if cfg.maxVersion == 0 {
		cfg.maxVersion = feature.Newest
	}
	network, timing, err := timingOf(cfg.Network)
	if err != nil {
		return nil, err
	}
	cfg.Network = network
	dir, err := datadir.Open(cfg.DataDir, cfg.NodeID)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(dir.Identity().CheckVersion(dir.Path(), cfg.maxVersion), dir.KeepsLog(cfg.LogStore)); err != nil {
		dir.Close()
		return nil, err
	}
	n := &Node{cfg: cfg, tasks: newTaskGroup(cfg.Ticker), log: cfg.Logger, machine: m, dir: dir, timing: timing}
	n.state = &core{
		id: cfg.NodeID, maxVersion: cfg.maxVersion, respAddr: cfg.RESPAdvertise, httpAddr: cfg.HTTPAdvertise,
		machine: m, dir: dir,
	}
	if err := n.wire(); err != nil {
		dir.Close()
		return nil, err
	}
	n.candidacy.abstain(hasDiverged, n.divergence.isDiverged())
	n.state.loading.Store(dir.Identity().State != datadir.Pristine)
	n.registerHandlers()
	n.cloneGuard.Attach(n.trans)
	return n, nil
}

// Start starts the node. A member resumes from its stored state. An uninitialized node requests
// admission at the Join addresses, or else serves standalone. Before serving standalone, Start
// waits briefly for calls from an existing cluster, because a member that lost its data also looks
// uninitialized.
func (n *Node) Start() error {
	if err := n.lifecycle.start(); err != nil {
		return err
	}
	n.state.loading.Store(false)
	n.trans.Start()
	for _, loop := range []func(){
		n.proposer.run, n.proposer.sweep, n.proposer.expire,
		n.reader.serveLeading, n.reader.serveFollowing, n.publisher.run, n.proposalForwarder.run,
		n.elector.run, n.cloneGuard.Watch, n.reconnectMonitor.run,
		n.lifecycle.listen, n.joiner.run, n.admin.reconcile, n.announcer.run, n.upgrader.run, n.eventLog.run,
		n.snapshotter.run, n.auditor.run, n.divergenceMonitor.run, n.clockMonitor.run,
		n.acks.run, n.diskMonitor.watchHang, n.diskMonitor.watchSpace, n.dirMonitor.run,
	} {
		n.tasks.Go(loop)
	}
	n.tasks.Go(func() { n.watchdog.Watch(n.tasks.ctx) })
	n.lifecycle.awaitDiscovery()
	return nil
}

// Fatal returns a channel that receives an error if the process must exit because the disk or the
// log can no longer be trusted or read.
func (n *Node) Fatal() <-chan error { return n.tasks.Fatal() }

// Stop shuts the node down. Queued proposals fail with ErrShutdown. The outcome of the entry in
// flight is unknown unless it completes before ctx is done.
func (n *Node) Stop(ctx context.Context) error {
	var err error
	n.stopOnce.Do(func() {
		_ = n.outbox.drain(ctx) // on timeout the entry's outcome is unknown
		n.lifecycle.shutdown()
		n.state.changed.Broadcast()
		n.state.applied.Broadcast()
		if r := n.state.raft.Load(); r != nil {
			err = r.stop()
		}
		n.tasks.Wait()
		n.outbox.close()
		err = errors.Join(err, n.trans.Close())
		if r := n.state.raft.Load(); r != nil {
			err = errors.Join(err, r.close())
		}
		n.watchdog.Close()
		n.cloneGuard.Close()
		n.book.Close()
		n.rebuilder.spools.Close()
		n.dir.Close()
	})
	return err
}
