package cluster

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/broadcast"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/internal/rebuild"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
)

// wire creates the parts, each after its dependencies, and binds the Raft port. Closures break the
// few cycles; none of them is called before Start.
func (n *Node) wire() error {
	stalls := clock.NewStallDetector(clock.Monotonic(), n.timing.heartbeat/2-ticker.Period(n.timing.heartbeatInterval()))
	n.clock = clock.New(n.cfg.Clock, n.cfg.elapsed)
	n.book = datadir.OpenBook(n.dir, n.log)
	n.watchdog = poison.NewWatchdog(poison.Config{Log: n.log, Ticker: n.cfg.Ticker, Client: n.cfg.DescribeClient})
	poison.Plant(n.machine)
	guarded := &guardedNode{state: n.state}
	n.cloneGuard = cloneguard.New(cloneguard.Config{
		Node: guarded, NodeID: n.cfg.NodeID, Dir: n.dir, Book: n.book, Machine: n.machine, Log: n.log, Ticker: n.cfg.Ticker,
		Heartbeat: n.timing.heartbeat, Leaderless: n.timing.leaderless, Ctx: n.tasks.ctx, Changed: &n.state.changed, Fail: n.tasks.fail,
		Behind: func(on bool) { n.candidacy.abstain(isBehind, on) },
	})
	n.disk = newDiskHealth(n.state, disk.Config{
		Dir: n.dir, Reserve: n.cfg.DiskReserve, Ballast: n.cfg.ballast, Log: n.log, Now: stalls.Awake,
		Wrote: n.cfg.OnDiskWrite, Fail: n.tasks.fail, Ended: n.tasks.ctx.Done(),
	})
	spools, err := rebuild.Open(rebuild.Config{
		Node: n.cfg.NodeID, Dir: n.dir, Reserve: n.cfg.DiskReserve, Free: n.disk.Free, Log: n.log, Ctx: n.tasks.ctx, Spawn: n.tasks.Go,
	})
	if err != nil {
		return err
	}
	if err := n.bind(); err != nil {
		return err
	}

	changeMu := newMutex() // serializes membership changes, transfers and version upgrades
	n.wireLeadership(changeMu)
	n.wireRequests()
	n.wireMembership(changeMu)
	n.wireRepair(spools)
	n.wireRaft(stalls)
	guarded.leadership, guarded.reader = n.leadership, n.reader
	return nil
}

// bind creates the transport and binds the Raft port.
func (n *Node) bind() (err error) {
	n.trans, err = transport.New(transport.Config{
		Addr: n.cfg.RaftAddr, Advertise: n.cfg.RaftAdvertise, Self: n.state.wireIdentity(),
		Listen: n.cfg.Listen, Dial: n.cfg.Dial, Ticker: n.cfg.Ticker, TLS: n.cfg.TLS, Logger: logadapter.New(n.log),
		Resolve: n.book.Address, Replicates: n.state.replicatesTo, Durable: n.disk.Durable, Storing: n.disk.storingFor,
		Learned: n.cloneGuard.Learned, Counts: n.cloneGuard.Counts, Newcomer: n.cloneGuard.Newcomer, Fits: n.cloneGuard.Fits,
		Gated:   true,
		Dir:     func() string { return n.state.identity().DirName() },
		Beat:    func() time.Duration { return n.elector.idleHeartbeat() },
		Lost:    func(id string) { n.elector.disconnected(id) },
		Stored:  func(id string, term, index uint64) { n.acks.stored(id, term, index) },
		Claimed: func(by transport.Peer) { n.lifecycle.claimed(by) },
	})
	if err != nil {
		return err
	}
	n.state.raftAddr = n.trans.Addr()
	return nil
}

// wireLeadership creates the parts that decide whether this node may lead and serve.
func (n *Node) wireLeadership(changeMu ctxMutex) {
	n.outbox = newOutbox(n.state, n.machine, n.trans, n.cfg.LeaderWait)
	n.candidacy = &candidacy{trans: n.trans}
	n.divergence = &divergence{state: n.state, log: n.log, dir: n.dir, outbox: n.outbox, candidacy: n.candidacy}
	n.divergence.init()
	n.hints, n.stats = new(hintCache), new(snapshotStats)
	n.former = &formerCluster{state: n.state, tasks: n.tasks, log: n.log, machine: n.machine, trans: n.trans, book: n.book}
	n.lifecycle = &lifecycle{state: n.state, tasks: n.tasks, log: n.log, trans: n.trans, dir: n.dir, joinAddrs: n.cfg.Join, newAddress: n.cfg.newAddress, disk: n.disk, former: n.former, startRaft: func() error { return n.launcher.start() }}
	n.leadership = &tracker{state: n.state, machine: n.machine, trans: n.trans, leaderWait: n.cfg.LeaderWait, book: n.book, disk: n.disk, divergence: n.divergence, former: n.former, hints: n.hints, lifecycle: n.lifecycle}
	n.peers = &peers{state: n.state, tasks: n.tasks, log: n.log, machine: n.machine, trans: n.trans, watchdog: n.watchdog, network: n.cfg.Network, ports: n.cfg.Ports, disk: n.disk, divergence: n.divergence, lifecycle: n.lifecycle, cloneGuard: n.cloneGuard, snapshotState: n.stats.state, dropFeeds: n.dropFeeds}
	n.eventLog = &eventLog{state: n.state, tasks: n.tasks, log: n.log, timing: n.timing, leadership: n.leadership, peers: n.peers}
	n.eventLog.init()
	n.reconnectMonitor = &reconnectMonitor{state: n.state, tasks: n.tasks, log: n.log, peers: n.peers}
	n.transferer = &transferer{state: n.state, trans: n.trans, timing: n.timing, leaderWait: n.cfg.LeaderWait, leadership: n.leadership, outbox: n.outbox, peers: n.peers, changeMu: changeMu}
}

// wireRequests creates the parts that serve writes, reads and pub/sub.
func (n *Node) wireRequests() {
	n.proposer = &proposer{state: n.state, tasks: n.tasks, log: n.log, machine: n.machine, entrySteps: n.cfg.entrySteps, leaderWait: n.cfg.LeaderWait, onBatch: n.cfg.OnBatch, clock: n.clock, disk: n.disk, leadership: n.leadership, lifecycle: n.lifecycle, outbox: n.outbox}
	n.proposer.init()
	n.reader = &reader{state: n.state, tasks: n.tasks, machine: n.machine, trans: n.trans, leaderWait: n.cfg.LeaderWait, clock: n.clock, divergence: n.divergence, leadership: n.leadership, lifecycle: n.lifecycle, cloneGuard: n.cloneGuard, proposer: n.proposer}
	n.reader.init()
	n.blocker = &blocker{state: n.state, tasks: n.tasks, machine: n.machine, clock: n.clock, leadership: n.leadership, lifecycle: n.lifecycle, outbox: n.outbox, proposer: n.proposer, reader: n.reader}
	n.proposalForwarder = &proposalForwarder{state: n.state, tasks: n.tasks, machine: n.machine, trans: n.trans, leaderWait: n.cfg.LeaderWait, disk: n.disk, divergence: n.divergence, leadership: n.leadership, outbox: n.outbox, proposer: n.proposer, blocker: n.blocker}
	n.proposalForwarder.init()
	n.commandForwarder = &commandForwarder{state: n.state, trans: n.trans, leaderWait: n.cfg.LeaderWait, leadership: n.leadership}
	n.acks = &ackTracker{state: n.state, tasks: n.tasks, machine: n.machine, leadership: n.leadership, lifecycle: n.lifecycle}
	n.publisher = &publisher{state: n.state, tasks: n.tasks, trans: n.trans, timing: n.timing, leadership: n.leadership, lifecycle: n.lifecycle, peers: n.peers}
	n.publisher.hub = broadcast.New(broadcast.Options{
		Deliver: func([]api.Message) {}, Listening: func() bool { return false }, Patience: n.cfg.LeaderWait, Log: n.log,
	})
}

// wireMembership creates the parts that add, remove and upgrade members.
func (n *Node) wireMembership(changeMu ctxMutex) {
	n.tokens = &tokens{state: n.state, log: n.log, machine: n.machine, clock: n.clock, leadership: n.leadership, lifecycle: n.lifecycle, proposer: n.proposer, reader: n.reader}
	n.quorumGuard = &quorumGuard{state: n.state, leadership: n.leadership, lifecycle: n.lifecycle, peers: n.peers}
	n.admin = &admin{state: n.state, tasks: n.tasks, log: n.log, machine: n.machine, trans: n.trans, dir: n.dir, book: n.book, disk: n.disk, guard: n.quorumGuard, leadership: n.leadership, lifecycle: n.lifecycle, peers: n.peers, proposer: n.proposer, tokens: n.tokens, transferer: n.transferer, changeMu: changeMu}
	n.joiner = &joiner{state: n.state, tasks: n.tasks, log: n.log, trans: n.trans, dir: n.dir, joinAddrs: n.cfg.Join, joinToken: n.cfg.JoinToken, lifecycle: n.lifecycle}
	n.announcer = &announcer{state: n.state, tasks: n.tasks, log: n.log, machine: n.machine, trans: n.trans, clock: n.clock, former: n.former, leadership: n.leadership, lifecycle: n.lifecycle, proposer: n.proposer, reader: n.reader}
	n.upgrader = &upgrader{state: n.state, tasks: n.tasks, log: n.log, machine: n.machine, trans: n.trans, leadership: n.leadership, lifecycle: n.lifecycle, peers: n.peers, proposer: n.proposer, changeMu: changeMu}
}

// wireRepair creates the parts that persist, verify and repair the state.
func (n *Node) wireRepair(spools *rebuild.Spools) {
	n.snapshotter = &snapshotter{state: n.state, tasks: n.tasks, log: n.log, divergence: n.divergence, peers: n.peers, stats: n.stats, rebuilding: func() bool { return n.rebuilder.running() }}
	n.snapshotter.init()
	n.auditor = &auditor{state: n.state, tasks: n.tasks, log: n.log, trans: n.trans, auditInterval: n.cfg.AuditInterval, divergence: n.divergence, leadership: n.leadership, proposer: n.proposer}
	n.auditor.init()
	n.rebuilder = &rebuilder{state: n.state, tasks: n.tasks, log: n.log, machine: n.machine, trans: n.trans, book: n.book, clock: n.clock, disk: n.disk, divergence: n.divergence, leadership: n.leadership, proposer: n.proposer, snapshotter: n.snapshotter, spools: spools, chunkSize: rebuild.MaxPart}
	n.divergenceMonitor = &divergenceMonitor{state: n.state, tasks: n.tasks, log: n.log, divergence: n.divergence, peers: n.peers, transferer: n.transferer}
	n.dirMonitor = &dirMonitor{state: n.state, tasks: n.tasks, log: n.log, dir: n.dir, leadership: n.leadership, lifecycle: n.lifecycle, outbox: n.outbox, snapshotter: n.snapshotter, transferer: n.transferer}
	n.status = &statusReporter{state: n.state, machine: n.machine, trans: n.trans, watchdog: n.watchdog, ports: n.cfg.Ports, auditor: n.auditor, book: n.book, divergence: n.divergence, former: n.former, hints: n.hints, leadership: n.leadership, peers: n.peers, stats: n.stats}
}

// wireRaft creates the parts that run hashicorp/raft and steer its elections.
func (n *Node) wireRaft(stalls *clock.StallDetector) {
	n.elector = &elector{state: n.state, tasks: n.tasks, log: n.log, trans: n.trans, timing: n.timing, disk: n.disk, stalls: stalls, candidacy: n.candidacy, transferer: n.transferer}
	n.elector.init()
	n.clockMonitor = &clockMonitor{state: n.state, tasks: n.tasks, log: n.log, trans: n.trans, clock: n.clock, leadership: n.leadership, peers: n.peers, transferer: n.transferer}
	n.diskMonitor = &diskMonitor{state: n.state, tasks: n.tasks, log: n.log, machine: n.machine, trans: n.trans, timing: n.timing, disk: n.disk, leadership: n.leadership, outbox: n.outbox, peers: n.peers, candidacy: n.candidacy, transferer: n.transferer}
	terms := &termOpener{state: n.state, tasks: n.tasks, machine: n.machine, trans: n.trans, timing: n.timing, clock: n.clock, clockMonitor: n.clockMonitor, divergence: n.divergence, elector: n.elector}
	applier := &applier{state: n.state, tasks: n.tasks, machine: n.machine, watchdog: n.watchdog, leaderWait: n.cfg.LeaderWait, auditor: n.auditor, book: n.book, clock: n.clock, disk: n.disk, divergence: n.divergence, leadership: n.leadership, outbox: n.outbox, rebuilder: n.rebuilder, proposalForwarder: n.proposalForwarder, snapshotter: n.snapshotter, terms: terms}
	n.launcher = &launcher{state: n.state, tasks: n.tasks, log: n.log, machine: n.machine, trans: n.trans, dir: n.dir, watchdog: n.watchdog, timing: n.timing, logStore: n.cfg.LogStore, ownsProcess: n.cfg.OwnsProcess, retryEntry: n.cfg.RetryEntry, segmentSize: n.cfg.segmentSize, applier: applier, disk: n.disk, elector: n.elector, cloneGuard: n.cloneGuard, terms: terms}
}

// dropFeeds releases the blocked commands and subscriptions held on behalf of dead nodes.
func (n *Node) dropFeeds(gone func(id string) bool) {
	n.proposalForwarder.leader.Drop(gone)
	n.publisher.hub.Drop(gone)
}
