package cluster

import (
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/internal/rebuild"
	"github.com/raftkv/raftkv/cluster/pace"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cluster/transport"
)

// makeParts makes each part after those that it uses.
func (n *Node) makeParts() error {
	c := n.core
	pulse := clock.NewStallDetector(clock.Monotonic(), c.timing.heartbeat/2-ticker.Period(c.timing.beat()))
	newest, oneChange := &recent{}, newTurn()
	n.clock = clock.New(c.cfg.Clock, c.cfg.elapsed)
	n.book = datadir.OpenBook(c.dir, c.log)
	c.watchdog = poison.NewWatchdog(poison.Config{Log: c.log, Ticker: c.cfg.Ticker, Client: c.cfg.DescribeClient})
	poison.Plant(c.machine)
	n.outbox = newOutbox(c)
	n.suffrage = &suffrage{core: c}
	claimant := &claimsNode{core: c}
	n.claims = newClaims(claimant, n.book, n.suffrage)
	n.disk = newDiskState(c, pulse)
	n.diverged = openDiverged(c, n.outbox, n.suffrage)
	former := &formerCluster{core: c, book: n.book}
	n.lifecycle = &lifecycle{core: c, disk: n.disk, former: former}
	n.leadership = &leadership{
		core: c, book: n.book, disk: n.disk, diverged: n.diverged, former: former, lifecycle: n.lifecycle,
	}
	n.peers = &peers{
		core: c, disk: n.disk, diverged: n.diverged, lifecycle: n.lifecycle, recent: newest,
		claims: n.claims, dropFeeds: n.dropFeeds,
	}
	n.holders = &holders{core: c, leadership: n.leadership}
	n.journal = newJournal(c, n.leadership, n.peers)
	n.transfers = &transfers{core: c, leadership: n.leadership, outbox: n.outbox, peers: n.peers, oneChange: oneChange}
	n.forwarder = &forwarder{core: c, former: former, leadership: n.leadership}
	n.publisher = newPublisher(&publisher{core: c, leadership: n.leadership, lifecycle: n.lifecycle, peers: n.peers})

	n.proposer = &proposer{
		core: c, clock: n.clock, disk: n.disk, leadership: n.leadership, lifecycle: n.lifecycle, outbox: n.outbox,
		tickC: make(chan struct{}, 1),
	}
	n.reader = newReader(&reader{
		core: c, clock: n.clock, diverged: n.diverged, leadership: n.leadership, lifecycle: n.lifecycle,
		claims: n.claims, proposer: n.proposer,
	})
	n.waits = &waits{core: c, clock: n.clock, leadership: n.leadership, outbox: n.outbox, proposer: n.proposer, reader: n.reader}
	n.relayer = newRelayer(&relayer{core: c, leadership: n.leadership, outbox: n.outbox, proposer: n.proposer, waits: n.waits})
	claimant.leadership, claimant.reader = n.leadership, n.reader

	n.succession = newSuccession(&succession{core: c, disk: n.disk, pulse: pulse, suffrage: n.suffrage, transfers: n.transfers})
	n.clockWatch = &clockWatch{core: c, clock: n.clock, leadership: n.leadership, peers: n.peers, transfers: n.transfers}
	n.diskWatch = &diskWatch{
		core: c, disk: n.disk, leadership: n.leadership, outbox: n.outbox, peers: n.peers,
		suffrage: n.suffrage, transfers: n.transfers,
	}
	n.divergedWatch = &divergedWatch{core: c, diverged: n.diverged, peers: n.peers, transfers: n.transfers}

	n.tokens = &tokens{
		core: c, clock: n.clock, former: former, leadership: n.leadership, lifecycle: n.lifecycle,
		proposer: n.proposer, reader: n.reader,
	}
	n.members = &members{
		core: c, book: n.book, disk: n.disk, leadership: n.leadership, lifecycle: n.lifecycle, peers: n.peers,
		proposer: n.proposer, tokens: n.tokens, transfers: n.transfers, oneChange: oneChange,
		guard: &quorumGuard{core: c, leadership: n.leadership, peers: n.peers},
	}
	n.reconnectWatch = &reconnectWatch{core: c, peers: n.peers}
	n.joiner = &joiner{core: c, lifecycle: n.lifecycle}
	n.announcer = &announcer{
		core: c, clock: n.clock, former: former, leadership: n.leadership, lifecycle: n.lifecycle,
		proposer: n.proposer, reader: n.reader,
	}
	n.versions = &versions{core: c, leadership: n.leadership, lifecycle: n.lifecycle, peers: n.peers, proposer: n.proposer, oneChange: oneChange}

	n.snapshotter = &snapshotter{core: c, diverged: n.diverged, peers: n.peers, recent: newest, cadence: pace.Usual, cutting: newTurn()}
	n.dirWatch = &dirWatch{
		core: c, leadership: n.leadership, lifecycle: n.lifecycle, outbox: n.outbox,
		snapshotter: n.snapshotter, transfers: n.transfers,
	}
	n.audits = newAudits(&audits{
		core: c, diverged: n.diverged, former: former, leadership: n.leadership, proposer: n.proposer,
	})
	spools, err := rebuild.Open(rebuild.Config{
		Node: c.cfg.NodeID, Dir: c.dir, Reserve: c.cfg.DiskReserve, Free: n.disk.Free, Log: c.log, Ctx: c.ctx, Spawn: c.wg.Go,
	})
	if err != nil {
		return err
	}
	n.rebuilds = &rebuilds{
		core: c, book: n.book, clock: n.clock, disk: n.disk, diverged: n.diverged, former: former, leadership: n.leadership,
		proposer: n.proposer, snapshotter: n.snapshotter, spools: spools, chunk: rebuild.MaxPart,
	}
	n.status = &status{
		core: c, audits: n.audits, book: n.book, diverged: n.diverged, former: former,
		leadership: n.leadership, peers: n.peers,
	}

	terms := &terms{
		core: c, clock: n.clock, clockWatch: n.clockWatch, diverged: n.diverged, succession: n.succession,
	}
	n.launcher = &launcher{core: c, disk: n.disk, succession: n.succession, claims: n.claims, terms: terms, applier: &applier{
		core: c, audits: n.audits, book: n.book, clock: n.clock, disk: n.disk, diverged: n.diverged, leadership: n.leadership,
		outbox: n.outbox, rebuilds: n.rebuilds, relayer: n.relayer, snapshotter: n.snapshotter, terms: terms,
	}}
	n.lifecycle.startRaft = n.launcher.start
	return nil
}

// dropFeeds releases the blocked commands and subscriptions held on behalf of dead nodes.
func (n *Node) dropFeeds(gone func(id string) bool) {
	n.relayer.leader.Drop(gone)
	n.publisher.hub.Drop(gone)
}

// bind binds the port. The transport asks the parts what it needs to know.
func (n *Node) bind() (err error) {
	n.trans, err = transport.New(transport.Config{
		Addr: n.cfg.RaftAddr, Advertise: n.cfg.RaftAdvertise, Self: n.wireIdentity(),
		Listen: n.cfg.Listen, Dial: n.cfg.Dial, Ticker: n.cfg.Ticker,
		Resolve: n.book.Address, Learned: n.claims.Learned, Replicates: n.replicates, Beat: n.succession.restBeat,
		Counts: n.claims.Counts, Newcomer: n.claims.Newcomer, Gated: true,
		Durable: n.disk.Durable, Storing: n.disk.storesFor, Stored: n.holders.stored, Lost: n.succession.notice,
		Dir: func() string { return n.identity().DirName() }, Fits: n.claims.Fits, Claimed: n.lifecycle.claimed,
		TLS: n.cfg.TLS, Logger: logadapter.New(n.log),
	})
	return err
}
