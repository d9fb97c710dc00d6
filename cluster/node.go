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
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
)

// Node is a member of a cluster, or an uninitialized node that may become one. It delegates to its
// parts, which are created in wire.go and never refer back to the Node.
type Node struct {
	*core
	stopOnce sync.Once

	// Writes and reads.
	outbox     *outbox     // waiting proposals, and the entry that is on its way
	proposer   *proposer   // makes entries of them
	reader     *reader     // makes reads linearizable
	waits      *waits      // takes blocking commands
	relayer    *relayer    // takes a follower's proposals to the leader
	forwarder  *forwarder  // runs single commands on the leader for clients of other nodes
	publisher  *publisher  // brings published messages to all nodes
	leadership *leadership // who leads, and whether this node may serve

	// Raft and its terms.
	launcher   *launcher          // starts the library's node
	succession *succession        // replaces a leader that is gone, or that stood still
	transfers  *transfers         // hands leadership to another voter
	suffrage   *suffrage          // whether this node votes, and stands for election
	claims     *cloneguard.Claims // that this process, and no copy, is the node

	// Who belongs to the cluster.
	lifecycle *lifecycle // from a fresh data directory to one that has left
	joiner    *joiner    // asks for admission
	members   *members   // admits and removes nodes, as the leader
	tokens    *tokens    // join tokens
	announcer *announcer // tells the leader this node's addresses
	versions  *versions  // raises the cluster's version
	peers     *peers     // how far the others are, and who is alive
	journal   *journal   // logs what changed
	holders   *holders   // how much of the log the others have on their disks
	status    *status    // what RAFT.STATUS and the like report

	reconnectWatch *reconnectWatch // checks that the others accept new connections

	// The state and the disk.
	book          *datadir.Book  // the other members' addresses
	snapshotter   *snapshotter   // writes snapshots when they are due
	audits        *audits        // compare the members' states
	rebuilds      *rebuilds      // replace a state that was found wrong
	diverged      *diverged      // whether this node's was
	divergedWatch *divergedWatch // has another lead then
	clock         *clock.Clock   // the time that entries are stamped with
	clockWatch    *clockWatch    // compares it with the others'
	disk          *diskState     // guards what Raft stores
	diskWatch     *diskWatch     // lets another node lead if the disk is full or hangs
	dirWatch      *dirWatch      // looks whether the data directory is still there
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
	if cfg.knows == 0 {
		cfg.knows = feature.Newest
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
	if err := cmp.Or(dir.Identity().CheckVersion(dir.Path(), cfg.knows), dir.KeepsLog(cfg.LogStore)); err != nil {
		dir.Close()
		return nil, err
	}
	n := &Node{core: &core{cfg: cfg, log: cfg.Logger, timing: timing, machine: m, dir: dir, fatal: make(chan error, 1)}}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	if err = n.makeParts(); err == nil {
		err = n.bind()
	}
	if err != nil {
		dir.Close()
		return nil, err
	}
	n.suffrage.abstain(hasDiverged, n.diverged.on())
	n.lifecycle.hearsay.loading.Store(dir.Identity().State != datadir.Pristine)
	n.handleCalls()
	n.claims.Attach(n.trans)
	return n, nil
}

// Start starts the node. A member resumes from its stored state. An uninitialized node requests
// admission at the Join addresses, or else serves standalone. Before serving standalone, Start
// waits briefly for calls from an existing cluster, because a member that lost its data also looks
// uninitialized.
func (n *Node) Start() error {
	n.lifecycle.mu.Lock()
	if n.dir.Identity().State != datadir.Pristine {
		if err := n.launcher.start(); err != nil {
			n.lifecycle.mu.Unlock()
			return err
		}
	}
	n.lifecycle.mu.Unlock()
	n.lifecycle.hearsay.loading.Store(false)
	n.trans.Start()
	for _, loop := range []func(){
		n.proposer.propose, n.proposer.sweep, n.proposer.expire,
		n.reader.serveLeading, n.reader.serveFollowing, n.publisher.watch, n.relayer.watch,
		n.succession.watch, n.claims.Watch, n.reconnectWatch.watch,
		n.lifecycle.listen, n.joiner.watch, n.members.reconcile, n.announcer.watch, n.versions.watch, n.journal.watch,
		n.snapshotter.watch, n.audits.watch, n.divergedWatch.watch, n.clockWatch.watch,
		n.holders.watch, n.diskWatch.watchHang, n.diskWatch.watchSpace, n.dirWatch.watch,
	} {
		n.wg.Go(loop)
	}
	n.wg.Go(func() { n.watchdog.Watch(n.ctx) })
	n.lifecycle.awaitSilence()
	return nil
}

// Fatal returns a channel that receives an error if the process must exit because the disk or the
// log can no longer be trusted or read.
func (n *Node) Fatal() <-chan error { return n.fatal }

// Stop shuts the node down. Queued proposals fail with ErrShutdown. The outcome of the entry in
// flight is unknown unless it completes before ctx is done.
func (n *Node) Stop(ctx context.Context) error {
	var err error
	n.stopOnce.Do(func() {
		for n.outbox.flight.Load() != nil && ctx.Err() == nil {
			pause(ctx, time.Millisecond)
		}
		n.lifecycle.mu.Lock() // a change of state may be starting Raft; none begins after this
		n.cancel()
		n.lifecycle.mu.Unlock()
		n.changed.Broadcast()
		n.applied.Broadcast()
		if r := n.raft.Load(); r != nil {
			err = r.stop()
		}
		n.wg.Wait()
		n.outbox.queue.Close(api.ErrShutdown)
		n.outbox.waiters.Close(api.ErrShutdown)
		n.outbox.relayed.Close(api.ErrShutdown)
		err = errors.Join(err, n.trans.Close())
		if r := n.raft.Load(); r != nil {
			err = errors.Join(err, r.close())
		}
		n.watchdog.Close()
		n.claims.Close()
		n.book.Close()
		n.rebuilds.spools.Close()
		n.dir.Close()
	})
	return err
}
