package cluster

import (
	"context"
	"net"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/internal/broadcast"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/internal/failover"
	"github.com/raftkv/raftkv/cluster/internal/history"
	"github.com/raftkv/raftkv/cluster/internal/leadership"
	"github.com/raftkv/raftkv/cluster/internal/learner"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/internal/logcopy"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/read"
	"github.com/raftkv/raftkv/cluster/internal/rekey"
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/snapshot"
	"github.com/raftkv/raftkv/cluster/internal/spool"
	"github.com/raftkv/raftkv/cluster/internal/takeover"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/system"
)

// wire creates the node's components, each after its dependencies, and binds the Raft port.
// Closures break the few dependency cycles; no closure is called before Start.
func (n *Node) wire() error {
	stalls := clock.NewStallDetector(clock.Monotonic(), n.timing.Heartbeat/2-ticker.Period(n.timing.HeartbeatInterval()))
	n.clock = clock.New(n.cfg.Clock, n.cfg.elapsed)
	n.book = datadir.OpenAddressBook(n.dir, n.log)
	n.watchdog = poison.NewWatchdog(poison.Config{Log: n.log, Ticker: n.cfg.Ticker, Client: n.cfg.DescribeClient})
	poison.InjectFault(n.machine)
	faults.Install()
	n.wireHistory()
	guarded := &guardedNode{state: n.state}
	n.cloneGuard = cloneguard.New(cloneguard.Config{
		Node: guarded, History: n.history, NodeID: n.cfg.NodeID, Dir: n.dir, Book: n.book, Machine: n.machine, Log: n.log, Ticker: n.cfg.Ticker,
		Heartbeat: n.timing.Heartbeat, Leaderless: n.timing.Leaderless, Ctx: n.tasks.Ctx, Changed: &n.state.Changed, Fail: n.tasks.Fail,
		Behind: func(on bool) { n.candidacy.Abstain(replica.IsBehind, on) },
	})
	n.snapshotter = new(snapshot.Snapshotter) // see wireRepair
	n.disk = replica.NewDiskHealth(n.state, disk.Config{
		Dir: n.dir, Reserve: n.cfg.DiskReserve, Ballast: n.cfg.ballast, Log: n.log, Now: stalls.Awake,
		Compactor: n.snapshotter, OnWrite: n.cfg.OnDiskWrite, Fail: n.tasks.Fail, Stopped: n.tasks.Ctx.Done(),
		WrapLog: n.cfg.wrapLog, WrapVotes: n.cfg.wrapVotes, Statfs: n.cfg.statfs,
		ColdFiles: func() (int64, bool) {
			s := n.machine.TieringStats()
			return s.FileBytes, s.FileBytes > 0 || n.machine.TieringInEffect()
		},
	})
	spools, err := spool.Open(spool.Config{
		Node: n.cfg.NodeID, Dir: n.dir, Free: n.disk.Unreserved, Spare: n.disk.Spare, Log: n.log, Ctx: n.tasks.Ctx,
		Spawn: n.tasks.Go, Encrypt: n.cfg.Keys != nil,
	})
	if err != nil {
		return err
	}
	if err := n.bind(); err != nil {
		return err
	}

	changeMu := task.NewMutex() // serializes membership changes, transfers and version upgrades
	n.wireLeadership(changeMu)
	n.wireRequests()
	n.wireMembership(changeMu)
	n.wireRepair(spools)
	n.wireRaft(stalls)
	guarded.leadership, guarded.reader = n.leadership, n.reader
	return nil
}

// wireHistory creates the part that keeps other histories of the cluster out of the log.
func (n *Node) wireHistory() {
	n.history = &history.Guard{
		Tracker:   &history.Tracker{State: n.state, Tasks: n.tasks, Log: n.log},
		Confirm:   func(ctx context.Context, id string) (uint64, error) { return n.reader.ConfirmLeader(ctx, id) },
		Voters:    func(ctx context.Context, id string) ([]string, error) { return n.leadership.VotersAt(ctx, id) },
		HasQuorum: func(ctx context.Context, id string) bool { return n.reader.HasOtherLeader(ctx, id) },
		OnFork: func(leader string, index uint64) {
			n.trans.Isolate()
			if err := n.divergence.Fork(leader, index); err != nil {
				n.log.Error("cannot save the divergence marker; after a restart, the leader's first request sets it again", "error", err)
			}
		},
	}
	n.history.Init()
}

// bind creates the transport and binds the Raft port.
func (n *Node) bind() (err error) {
	n.gatekeeper = &membership.Gatekeeper{
		State: n.state, JoinPassword: n.cfg.JoinPassword, Passwords: n.cfg.Passwords, Token: n.cfg.JoinToken, Tokens: n.Tokens, Wall: n.clock.Wall,
	}
	n.trans, err = transport.New(transport.Config{
		Auth: transport.Auth{
			Access: n.gatekeeper.Access, Tokens: n.gatekeeper.TokenHashes, TokenKind: rpc.KindJoin,
			OnUnprovedClaim: func(remote net.Addr) { n.lifecycle.ClaimedWithoutProof(remote) },
		},
		Addr: n.cfg.RaftAddr, Advertise: n.cfg.RaftAdvertise, Self: n.state.WireIdentity(),
		Listen: n.cfg.Listen, Dial: n.cfg.Dial, Ticker: n.cfg.Ticker, TLS: n.cfg.TLS, Logger: logadapter.New(n.log),
		Resolve: n.book.Address, Replicates: n.state.ReplicatesTo, Durable: n.disk.DurableIndex, Storing: n.disk.StoringFor,
		OnAddress: n.cloneGuard.OnAddress, IsCurrent: n.cloneGuard.IsCurrent, OnNewInstance: n.cloneGuard.OnNewInstance, OwnsDir: n.cloneGuard.OwnsDir,
		Fits: func(bytes int) bool {
			meter := n.state.Machine.NewMeter()
			defer meter.Finish()
			return meter.Reserve(bytes)
		},
		Gated:          true,
		History:        n.history,
		Term:           n.state.Term,
		OpenSnapshot:   n.state.OpenSnapshot,
		BeforeSnapshot: func(ctx context.Context, size int64) error { return n.reclaimer.Reclaim(ctx, size) },
		OnSnapshot:     n.disk.RecordSnapshotInstall,
		IntakeOf:       func(ctx context.Context, id string) *transport.Intake { return n.peers.FetchIntake(ctx, id) },
		ReadLog:        n.state.ReadLog,
		RoundTrip:      func(id string) time.Duration { return n.peers.Liveness.ReplicationRoundTrip(id) },
		LeaseGrace:     func(id string) time.Duration { return n.timing.LeaseGrace(n.peers.Liveness.Latency(id)) },
		Dir:            func() string { return n.state.Identity().DirName() },
		IdleInterval:   func() time.Duration { return n.elector.IdleHeartbeat() },
		OnDisconnect:   func(id string) { n.elector.Disconnected(id) },
		OnStored:       func(id string, term, index uint64) { n.acks.Stored(id, term, index) },
		OnAck:          n.state.Timings.Ack,
		OnClaimed:      func(by transport.Peer) { n.lifecycle.Claimed(by) },

		OnPreVoteGranted: func() { n.elector.Ballot.PreVoteGranted() },
		OnVoteRequest:    func(id string, term uint64) func() { return n.elector.Ballot.Requesting(id, term) },
	})
	if err != nil {
		return err
	}
	n.state.RaftAddr = n.trans.Addr()
	return nil
}

// wireLeadership creates the parts that decide whether this node may lead and serve.
func (n *Node) wireLeadership(changeMu task.Mutex) {
	n.outbox = write.NewOutbox(n.state, n.machine, n.trans, n.cfg.LeaderWait)
	n.candidacy = &replica.Candidacy{Trans: n.trans}
	n.divergence = &repair.Divergence{
		State: n.state, Log: n.log, Dir: n.dir, Outbox: n.outbox, Candidacy: n.candidacy,
	}
	n.divergence.Init()
	n.hints, n.stats = new(leadership.HintCache), new(snapshot.Stats)
	n.former = &leadership.FormerCluster{
		State: n.state, Tasks: n.tasks, Log: n.log, Machine: n.machine, Trans: n.trans, Book: n.book,
	}
	n.lifecycle = &membership.Lifecycle{
		State: n.state, Tasks: n.tasks, Log: n.log, Trans: n.trans, Dir: n.dir, JoinAddrs: n.cfg.Join,
		Learner: n.cfg.Learner, NewAddress: n.cfg.newAddress, Disk: n.disk, Former: n.former, Keys: n.cfg.Keys,
		StartRaft: func() error { return n.launcher.start() },
	}
	n.leadership = &leadership.Tracker{
		State: n.state, Machine: n.machine, Trans: n.trans, LeaderWait: n.cfg.LeaderWait, Book: n.book, Disk: n.disk,
		Divergence: n.divergence, Former: n.former, Hints: n.hints, Lifecycle: n.lifecycle,
	}
	n.peers = &peer.Monitor{
		State: n.state, Tasks: n.tasks, Log: n.log, Machine: n.machine, Trans: n.trans, Watchdog: n.watchdog,
		Network: n.cfg.Network, Ports: n.cfg.Ports, Disk: n.disk, Divergence: n.divergence, Lifecycle: n.lifecycle,
		Book: n.book, CloneGuard: n.cloneGuard, SnapshotState: n.stats.State, ColdIOWait: coldstore.BlockedFor,
		Members: func() []system.Member { all, _ := n.book.Members(0); return all }, RecoveryPoint: n.RecoveryPoint,
		DropFeeds: func(gone func(id string) bool) {
			n.proposalForwarder.Leader.Drop(gone)
			n.publisher.hub.Drop(func(id string) bool { return gone(id) && !n.publisher.inGrace(id) })
		},
	}
	n.outbox.Explain = n.peers.Explain
	n.peers.Priority.Store(int64(n.cfg.LeaderPriority))
	n.peers.Capacities.Adopt(n.book.Capacities())
	n.eventLog = &peer.EventLog{
		State: n.state, Tasks: n.tasks, Log: n.log, Timing: n.timing, Leadership: n.leadership, Peers: n.peers,
	}
	n.eventLog.Init()
	n.reconnectMonitor = &peer.ReconnectMonitor{State: n.state, Tasks: n.tasks, Log: n.log, Peers: n.peers}
	n.acks = &write.AckTracker{
		State: n.state, Tasks: n.tasks, Machine: n.machine, Leadership: n.leadership, Lifecycle: n.lifecycle,
	}
	n.transferer = &leadership.Transferer{
		State: n.state, Trans: n.trans, LeaderWait: n.cfg.LeaderWait, Leadership: n.leadership,
		Acks: n.acks, Outbox: n.outbox, Peers: n.peers, ChangeMu: changeMu, Latency: n.peers.Liveness.Latency,
	}
	n.surveyor = &takeover.Surveyor{
		State: n.state, Trans: n.trans, Timing: n.timing, Peers: n.peers, Lags: n.transferer.Lags,
		WrongClock: func(id string) bool { return n.clockMonitor.IsWrong(id) },
	}
	n.transferer.Surveyor = n.surveyor
	n.commitMonitor = &leadership.CommitMonitor{
		State: n.state, Tasks: n.tasks, Log: n.log, Trans: n.trans, Acks: n.acks, Candidacy: n.candidacy, Health: &n.peers.Commits,
		Peers: n.peers, Queued: n.outbox.Queue.Len,
	}
}

// wireRequests creates the parts that serve writes, reads and pub/sub.
func (n *Node) wireRequests() {
	n.proposer = &write.Proposer{
		State: n.state, Tasks: n.tasks, Log: n.log, Machine: n.machine, EntrySteps: n.cfg.entrySteps,
		LeaderWait: n.cfg.LeaderWait, OnBatch: n.cfg.OnBatch, Clock: n.clock, Disk: n.disk, Leadership: n.leadership,
		Lifecycle: n.lifecycle, Outbox: n.outbox, Peers: n.peers,
	}
	n.proposer.Init()
	n.reader = &read.Reader{
		State: n.state, Tasks: n.tasks, Machine: n.machine, Trans: n.trans, LeaderWait: n.cfg.LeaderWait,
		Clock: n.clock, Divergence: n.divergence, Leadership: n.leadership, Lifecycle: n.lifecycle,
		CloneGuard: n.cloneGuard, Proposer: n.proposer, Explain: n.peers.Explain,
	}
	n.reader.Init()
	n.learner = &learner.Tracker{
		State: n.state, Tasks: n.tasks, Log: n.log, Clock: n.clock, Member: n.leadership.Member, CatchUp: n.reader.CatchUp,
	}
	n.blocker = &write.Blocker{
		State: n.state, Tasks: n.tasks, Machine: n.machine, Clock: n.clock, Leadership: n.leadership,
		Lifecycle: n.lifecycle, Outbox: n.outbox, Proposer: n.proposer, Reader: n.reader,
	}
	n.proposalForwarder = &write.ProposalForwarder{
		State: n.state, Tasks: n.tasks, Machine: n.machine, Trans: n.trans, LeaderWait: n.cfg.LeaderWait,
		Disk: n.disk, Divergence: n.divergence, Leadership: n.leadership, Outbox: n.outbox, Proposer: n.proposer,
		Blocker: n.blocker,
	}
	n.proposalForwarder.Init()
	n.commandForwarder = &write.CommandForwarder{
		State: n.state, Trans: n.trans, LeaderWait: n.cfg.LeaderWait, Leadership: n.leadership, Explain: n.peers.Explain,
	}
	n.publisher = &publisher{
		state: n.state, tasks: n.tasks, trans: n.trans, timing: n.timing, leadership: n.leadership,
		lifecycle: n.lifecycle, peers: n.peers,
	}
	n.publisher.hub = broadcast.New(broadcast.Options{
		Deliver: func([]api.Message) {}, Listening: func() bool { return false }, Alive: n.publisher.alive,
		Timeout: n.cfg.LeaderWait, Log: n.log,
	})
	n.publisher.initSelector(n.machine, n.cfg.Group)
	n.proposer.Audience = n.publisher.selector
}

// wireMembership creates the parts that add, remove and upgrade members.
func (n *Node) wireMembership(changeMu task.Mutex) {
	n.tokens = &membership.Tokens{
		State: n.state, Log: n.log, Machine: n.machine, Clock: n.clock, Leadership: n.leadership,
		Lifecycle: n.lifecycle, Proposer: n.proposer, Reader: n.reader,
	}
	n.tokens.Init()
	n.quorumGuard = &membership.QuorumGuard{
		State: n.state, Leadership: n.leadership, Lifecycle: n.lifecycle, Peers: n.peers,
	}
	n.admin = &membership.Admin{
		State: n.state, Tasks: n.tasks, Log: n.log, Machine: n.machine, Trans: n.trans, Dir: n.dir, Book: n.book,
		Disk: n.disk, Guard: n.quorumGuard, Leadership: n.leadership, Lifecycle: n.lifecycle, Peers: n.peers,
		Proposer: n.proposer, Tokens: n.tokens, Transferer: n.transferer, Acks: n.acks, ChangeMu: changeMu,
	}
	n.admin.Init()
	n.joiner = &membership.Joiner{
		State: n.state, Tasks: n.tasks, Log: n.log, Trans: n.trans, Dir: n.dir, JoinAddrs: n.cfg.Join,
		JoinToken: n.cfg.JoinToken, Lifecycle: n.lifecycle,
	}
	n.announcer = &membership.Announcer{
		State: n.state, Tasks: n.tasks, Log: n.log, Machine: n.machine, Trans: n.trans, Clock: n.clock,
		Former: n.former, Leadership: n.leadership, Lifecycle: n.lifecycle, Proposer: n.proposer, Reader: n.reader,
	}
	n.distributor = &membership.Distributor{State: n.state, Trans: n.trans, Lifecycle: n.lifecycle, Reader: n.reader, ChangeMu: changeMu}
	n.upgrader = &membership.Upgrader{
		CreateSecret: func(ctx context.Context) error { return n.coordinator.CreateSecret(ctx) },
		State:        n.state, Tasks: n.tasks, Log: n.log, Machine: n.machine, Trans: n.trans, Leadership: n.leadership,
		Lifecycle: n.lifecycle, Peers: n.peers, Proposer: n.proposer, ChangeMu: changeMu, Auto: n.cfg.AutoUpgrade,
	}
}

// wireRepair creates the parts that persist, verify and repair the state.
func (n *Node) wireRepair(spools *spool.Spools) {
	*n.snapshotter = snapshot.Snapshotter{
		State: n.state, Tasks: n.tasks, Log: n.log, Divergence: n.divergence, Peers: n.peers, Stats: n.stats,
		Disk: n.disk.Disk, Liveness: &n.peers.Liveness, Rebuilding: func() bool { return n.rebuilder.Running() },
		Unarchived: n.oldestTapped,
	}
	n.snapshotter.Init()
	n.reclaimer = &snapshot.Reclaimer{
		State: n.state, Tasks: n.tasks, Log: n.log, Disk: n.disk.Disk, Divergence: n.divergence, Snapshotter: n.snapshotter,
	}
	n.auditor = &repair.Auditor{
		State: n.state, Tasks: n.tasks, Log: n.log, Trans: n.trans, AuditInterval: n.cfg.AuditInterval,
		Divergence: n.divergence, Leadership: n.leadership, Proposer: n.proposer,
	}
	n.auditor.Init()
	n.rebuilder = &repair.Rebuilder{
		State: n.state, Tasks: n.tasks, Log: n.log, Machine: n.machine, Trans: n.trans, Book: n.book, Clock: n.clock,
		Disk: n.disk, Divergence: n.divergence, Leadership: n.leadership, Proposer: n.proposer,
		Reclaimer: n.reclaimer, Snapshotter: n.snapshotter, Spools: spools, ChunkSize: spool.MaxPart, SyncAuditLog: n.syncAuditLog,
	}
	n.dirMonitor = &repair.DirMonitor{
		State: n.state, Tasks: n.tasks, Log: n.log, Dir: n.dir, Leadership: n.leadership, Lifecycle: n.lifecycle,
		Outbox: n.outbox, Snapshotter: n.snapshotter, Transferer: n.transferer,
	}
	n.rekeyer = &rekey.Rekeyer{State: n.state, Tasks: n.tasks, Log: n.log, Dir: n.dir, Keys: n.cfg.Keys, Snapshotter: n.snapshotter}
	n.status = &statusReporter{
		state: n.state, machine: n.machine, trans: n.trans, watchdog: n.watchdog, ports: n.cfg.Ports,
		auditor: n.auditor, book: n.book, divergence: n.divergence, former: n.former, hints: n.hints,
		leadership: n.leadership, peers: n.peers, stats: n.stats, disk: n.disk, acks: n.acks,
	}
}

// wireRaft creates the parts that run hashicorp/raft and steer its elections.
func (n *Node) wireRaft(stalls *clock.StallDetector) {
	n.elector = &failover.Elector{
		State: n.state, Tasks: n.tasks, Log: n.log, Trans: n.trans, Timing: n.timing, Disk: n.disk, Stalls: stalls,
		Candidacy: n.candidacy, Transferer: n.transferer, PutOnProbation: n.commitMonitor.PutOnProbation,
		Ballot: &failover.Ballot{
			State: n.state, Tasks: n.tasks, Peers: n.peers,
			Timeouts: &failover.Timeouts{State: n.state, Tasks: n.tasks, Base: n.timing, RoundTrip: n.peers.ElectionRoundTrip},
		},
	}
	n.elector.Init()
	n.logCopier = &logcopy.Copier{
		State: n.state, Tasks: n.tasks, Log: n.log, Trans: n.trans, Timing: n.timing,
		Spools: n.rebuilder.Spools, History: n.history, Eligible: n.elector.Eligible, Electing: n.elector.Ballot.InProgress,
		Reclaim: n.reclaimer.Reclaim,
	}
	n.leaderWatcher = &takeover.Watcher{
		Surveyor: n.surveyor, Tasks: n.tasks, Log: n.log, Transferer: n.transferer,
		ForwardOverdue: n.outbox.Forwarded.Overdue, FailingOver: n.elector.FailingOver, PutOnProbation: n.commitMonitor.PutOnProbation,
	}
	n.logSource = &logcopy.Source{State: n.state, Trans: n.trans, History: n.history, Diverged: n.divergence.IsDiverged, Electing: n.elector.Ballot.InProgress}
	n.clockMonitor = &failover.ClockMonitor{
		State: n.state, Tasks: n.tasks, Log: n.log, Trans: n.trans, Clock: n.clock, Leadership: n.leadership,
		Divergence: n.divergence,
	}
	n.diskMonitor = &failover.DiskMonitor{
		State: n.state, Tasks: n.tasks, Log: n.log, Machine: n.machine, Trans: n.trans, Timing: n.timing,
		Disk: n.disk, Leadership: n.leadership, Outbox: n.outbox, Peers: n.peers, Candidacy: n.candidacy,
		Surveyor: n.surveyor,
	}
	terms := &termOpener{
		state: n.state, tasks: n.tasks, machine: n.machine, trans: n.trans, timing: n.timing, clock: n.clock,
		announcer: n.announcer, clockMonitor: n.clockMonitor, divergence: n.divergence, elector: n.elector, group: n.cfg.Group,
		history: n.history.Tracker,
	}
	applier := &applier{
		state: n.state, tasks: n.tasks, machine: n.machine, watchdog: n.watchdog, leaderWait: n.cfg.LeaderWait,
		auditor: n.auditor, book: n.book, clock: n.clock, disk: n.disk, divergence: n.divergence,
		leadership: n.leadership, outbox: n.outbox, rebuilder: n.rebuilder, proposalForwarder: n.proposalForwarder,
		reclaimer: n.reclaimer, snapshotter: n.snapshotter, terms: terms, tap: n.cfg.Tap,
	}
	n.launcher = &launcher{
		state: n.state, tasks: n.tasks, log: n.log, machine: n.machine, trans: n.trans, dir: n.dir,
		watchdog: n.watchdog, timing: n.timing, logStore: n.cfg.LogStore, ownsProcess: n.cfg.OwnsProcess,
		retryEntry: n.cfg.RetryEntry, segmentSize: n.cfg.segmentSize, applier: applier, disk: n.disk,
		elector: n.elector, cloneGuard: n.cloneGuard, terms: terms, keys: n.cfg.Keys, wrapSnapshots: n.cfg.wrapSnapshots,
		history: n.history.Tracker,
	}
}
