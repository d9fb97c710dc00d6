// Package transport carries all node-to-node traffic over one TCP port: Raft RPCs, calls and feeds
// between members or between groups, and introductions, which are calls between nodes that do not
// share a cluster yet. It knows about node IDs, cluster UUIDs and addresses, but not about commands,
// the log or membership.
//
// Other packages name a node by its ID; only this package maps an ID to host:port, through
// Config.Resolve. Every connection starts with a handshake that authenticates the peer, and rejects
// other clusters and traffic meant for another node.
package transport

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// Kind selects the handler of a call. The values are part of the wire format.
type Kind uint8

// Identity is a node's ID and cluster UUID. An uninitialized node uses the UUID of the cluster it
// would bootstrap.
type Identity struct{ ID, Cluster string }

// Peer is the identity that the other side sent in its handshake. Addr is its advertised Raft
// address.
type Peer struct{ ID, Cluster, Addr string }

// Handler serves a call and may retain req. ctx is canceled when the caller's deadline passes, the
// caller cancels or the connection is lost. Handlers must then return, because Close waits for
// them. The caller receives only the text of an error, as a *RemoteError.
type Handler func(ctx context.Context, from Peer, req []byte) ([]byte, error)

// Config configures a Transport. Self.ID, Resolve and either Listener or Addr are required; all
// other fields are optional. Callbacks may be called concurrently and must not block.
type Config struct {
	// Listener accepts connections and is closed by the Transport. If it is nil, New listens on
	// Addr (host:port).
	Listener net.Listener
	Addr     string
	// Listen binds Addr. It defaults to net.Listen.
	Listen func(network, addr string) (net.Listener, error)
	// Dial opens outbound connections. It defaults to net.Dialer's DialContext. If nothing listens
	// at addr, the error must match syscall.ECONNREFUSED; see Refuses.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Ticker schedules pings and idle heartbeats. It defaults to the process-wide ticker.
	Ticker *ticker.Ticker
	// Advertise is the Raft address sent to peers. It defaults to the listener's address.
	Advertise string
	// Self is the initial identity; see SetIdentity.
	Self Identity
	// Resolve returns a node's address (host:port). It is called before every call and Raft RPC,
	// and must not call the Transport.
	Resolve func(id string) (addr string, ok bool)
	// OnAddress is called after every handshake with a node of the same cluster, with the address
	// that the node advertises. It may call Drop and SetIdentity.
	OnAddress func(id, addr string)
	// Replicates reports whether this node is the leader of term and has node id in its
	// configuration. While that holds, the transport repeats failed appends and snapshots.
	Replicates func(id string, term uint64) bool
	// OpenSnapshot opens the newest snapshot, to repeat a transfer that failed. It may block.
	OpenSnapshot func() (*raft.SnapshotMeta, io.ReadCloser, error)
	// BeforeSnapshot, if set, prepares the node for a leader's snapshot of size bytes, while Raft keeps running. After an
	// error the transfer is broken off, and the leader repeats it.
	BeforeSnapshot func(ctx context.Context, size int64) error
	// OnSnapshot is called when Raft has installed a leader's snapshot, or has failed to with err.
	OnSnapshot func(err error)
	// IntakeOf asks node id for its Intake, and returns nil if it reports none before ctx is done.
	IntakeOf func(ctx context.Context, id string) *Intake
	// Fits, if set, reports whether the node has the memory for a response of n bytes. It may block.
	Fits func(n int) bool
	// Term returns Raft's current term.
	Term func() uint64
	// RoundTrip returns the network's round trip to node id, without time spent on disks, or 0 if it is
	// unknown. It sets the window (window.go), and must not call the Transport.
	RoundTrip func(id string) time.Duration
	// LeaseGrace returns how long a heartbeat to node id may stay unanswered before Raft learns of it; see
	// lease.go.
	LeaseGrace func(id string) time.Duration
	// ReadLog reads an entry for a distant node. It returns false beyond the last entry that Raft has
	// appended.
	ReadLog func(index uint64, e *raft.Log) bool
	// IdleInterval returns the maximum interval between requests to an up-to-date follower. Setting
	// it along with Replicates enables quiescing; see Appending.
	IdleInterval func() time.Duration
	// Dir returns the UUID of this node's data directory, which is sent in handshakes.
	Dir func() string
	// OwnsDir reports whether data directory dir belongs to node id, as far as this node knows. If
	// not, the peer is sent no Raft traffic or calls, and its address is ignored.
	OwnsDir func(id, dir string) bool
	// OnClaimed is called when a node of another cluster addresses this node as one of its members,
	// before the refusal is sent.
	OnClaimed func(by Peer)
	// IsCurrent reports whether instance is the legitimate process of node id, in case several
	// share that identity; see gate.go. It must not call the Transport.
	IsCurrent func(id, dir string, start uint64) bool
	// OnNewInstance is called instead of OnAddress for a process that IsCurrent rejects.
	OnNewInstance func(id, addr string, start uint64)
	// History keeps out the Raft requests of nodes whose logs must not mix with this node's.
	History History
	// Gated blocks Raft traffic until Admit is called.
	Gated bool
	// Storing returns the leader and term of the entries that Raft's main loop is writing to the
	// log. ok is false if there is no such write or it has taken too long. While ok is true, the
	// transport answers that leader's heartbeats.
	Storing func() (leader string, term uint64, ok bool)
	// Durable caps a log index at the last index on this node's disk. No higher index is sent as
	// committed.
	Durable func(index uint64) uint64
	// OnStored is called when a follower acknowledges that it has durably stored this leader's log
	// up to index.
	OnStored func(id string, term, index uint64)
	// OnAck is called before OnStored if the acknowledged request carried entries. It receives the
	// times at which the request was sent and answered.
	OnAck func(id string, index uint64, sent, answered time.Time)
	// OnPreVoteGranted is called when a peer has granted a pre-vote. Raft handles the events that the
	// callback causes before it receives the pre-vote.
	OnPreVoteGranted func()
	// OnVoteRequest is called before this node asks voter id for its vote. The returned function is called
	// when the request has ended.
	OnVoteRequest func(id string, term uint64) (done func())
	// OnDisconnect is called when the last inbound connection from a member closes; see HasInbound.
	OnDisconnect func(id string)
	// Auth decides which peers are accepted.
	Auth Auth
	// TLS secures all connections with the operator's certificates.
	TLS *TLS
	// Logger defaults to discarding all output.
	Logger hclog.Logger
}

func (c *Config) dir() string {
	if c.Dir == nil {
		return ""
	}
	return c.Dir()
}

// ownsDir calls OwnsDir. Older versions send no directory and are accepted.
func (c *Config) ownsDir(id, dir string) bool {
	return c.OwnsDir == nil || dir == "" || c.OwnsDir(id, dir)
}

// Transport is a node's endpoint for all node-to-node traffic. It is safe for concurrent use.
type Transport struct {
	localNode
	cfg          Config
	log          hclog.Logger
	advertise    string
	instance     uint64 // random per process, so that peers notice a restart
	limits       limits
	acceptor     acceptor
	tls          tlsLayer
	links        linkRegistry
	calls        callPool
	groupCalls   groupPool
	handlers     [256]atomic.Pointer[registration]
	feeds        [streamGroupFeed + 1]atomic.Pointer[func(*Feed)]
	tunnels      atomic.Pointer[func(Peer, net.Conn)]
	gate         *gate        // see Admit
	muted        atomic.Bool  // see Mute
	abstains     atomic.Bool  // see Abstain
	pins         atomic.Int32 // see PinTerm
	isolated     atomic.Bool  // see Isolate
	start        sync.Once
	quiesced     quiesceSet
	intake       intakeMeter
	fullSyncs    atomic.Int64 // see Syncs
	partialSyncs atomic.Int64
	warnedDirs   map[string]bool // guarded by mu; data directories reported by warnDuplicateID
	raft         *raftTransport  // guarded by mu; nil until Raft is called
}

// localNode is the identity and lifetime that the parts of a Transport share. Its mutex also guards
// their tables, so that no connection is registered after Close or under a stale identity.
type localNode struct {
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // goroutines started by spawn

	mu     sync.Mutex // guards the fields below
	self   Identity
	closed bool
}

// limits holds timeouts and connection limits. Tests lower them.
type limits struct {
	dial                time.Duration // TCP connect timeout
	handshake           time.Duration // handshake timeout, including TLS
	rpc                 time.Duration // how long a Raft RPC may go without progress
	ping                time.Duration // how long a call connection may be silent before it is pinged
	stallTimeout        time.Duration // how long a connection may be unresponsive before it is closed
	dialBackoff         time.Duration // backoff after a failed dial
	idle                time.Duration // idle timeout of an introduction stream
	groupIdle           time.Duration // idle timeout of an outbound call stream to another group
	appendRetry         time.Duration // longest interval between the attempts of an append
	userTimeout         time.Duration // TCP user timeout
	snapshotUserTimeout time.Duration // TCP user timeout for snapshots, whose reader may wait for its disk
	admission           time.Duration // how long a Raft stream waits for admission (gate.go)
	appendBytes         int           // see maxAppend and appendDivisor
	maxHandshakes       int           // limit on concurrent inbound handshakes
	maxIntros           int           // limit on inbound introduction streams
	maxGroupStreams     int           // limit on inbound streams of each type from other groups
	maxInbound          int           // limit on all other established inbound connections
}

func defaultLimits() limits {
	return limits{
		appendBytes: int(min(maxAppend, debug.SetMemoryLimit(-1)/appendDivisor)),
		dial:        2 * time.Second, handshake: 5 * time.Second, rpc: 10 * time.Second,
		ping: time.Second, stallTimeout: 4 * time.Second, dialBackoff: 20 * time.Millisecond, idle: 30 * time.Second, appendRetry: 500 * time.Millisecond,
		userTimeout: 3 * time.Second, snapshotUserTimeout: 30 * time.Second, admission: time.Second, groupIdle: time.Minute,
		maxHandshakes: 128, maxIntros: 64, maxGroupStreams: 2048, maxInbound: 1024,
	}
}

// New binds the port or takes ownership of cfg.Listener. Outbound calls work immediately, but no
// connection is accepted until Start, so that handlers can be registered first. If the port is in
// use, the error matches syscall.EADDRINUSE.
func New(cfg Config) (*Transport, error) {
	if err := checkID(cfg.Self.ID); err != nil {
		return nil, err
	}
	if len(cfg.Advertise) > 255 {
		return nil, fmt.Errorf("invalid Raft advertise address %q", cfg.Advertise)
	}
	if cfg.Resolve == nil {
		return nil, errors.New("transport: Config.Resolve is required")
	}
	if cfg.Listen == nil {
		cfg.Listen = net.Listen
	}
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}
	ln := cfg.Listener
	if ln == nil {
		var err error
		if ln, err = listen(cfg); err != nil {
			return nil, err
		}
	}
	t := &Transport{
		localNode: localNode{self: cfg.Self}, cfg: cfg, log: cmp.Or(cfg.Logger, hclog.NewNullLogger()),
		gate: newGate(!cfg.Gated), limits: defaultLimits(), warnedDirs: map[string]bool{},
	}
	t.advertise = cmp.Or(cfg.Advertise, ln.Addr().String())
	t.quiesced.wake = map[string]chan struct{}{}
	var seed [8]byte
	rand.Read(seed[:]) // crypto/rand never fails
	t.instance = binary.LittleEndian.Uint64(seed[:])
	t.ctx, t.cancel = context.WithCancel(context.Background())
	node, raftOpen := &t.localNode, func() bool { return t.raft != nil && !t.raft.closed() }
	t.acceptor = acceptor{node: node, limits: &t.limits, log: t.log, listener: ln, serve: t.serveConn}
	t.tls = tlsLayer{ctx: t.ctx, cfg: cfg.TLS, log: t.log}
	t.links = linkRegistry{node: node, limits: &t.limits, raftOpen: raftOpen, access: t.access, open: map[*link]struct{}{}}
	t.calls = callPool{node: node, limits: &t.limits, resolve: cfg.Resolve, dial: t.dial, peers: map[string]*peer{}}
	t.groupCalls = newGroupPool(t)
	t.Handle(kindRenew, true, t.handleRenew)
	return t, nil
}

// listen binds cfg.Addr and returns errors that an operator can act on.
func listen(cfg Config) (net.Listener, error) {
	ln, err := cfg.Listen("tcp", cfg.Addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("node-to-node address %s: %w (another process uses this port)", cfg.Addr, syscall.EADDRINUSE)
	case err != nil:
		return nil, fmt.Errorf("node-to-node address: %w", err)
	}
	return ln, nil
}

// Start starts accepting connections.
func (t *Transport) Start() { t.start.Do(func() { t.spawn(t.acceptor.run) }) }

// Addr returns this node's advertised address.
func (t *Transport) Addr() string { return t.advertise }

// Identity returns this node's current identity.
func (t *Transport) Identity() Identity {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.self
}

// SetIdentity changes this node's identity, as when an uninitialized node starts to join a cluster.
// It closes member connections made under the old identity but leaves introductions open.
func (t *Transport) SetIdentity(self Identity) {
	t.mu.Lock()
	t.self = self
	for _, p := range t.calls.peers {
		p.resetBackoff()
	}
	t.mu.Unlock()
	t.links.closeIf(func(l *link) bool { return l.stream.forMembers() && l.self != self })
}

// HasInbound reports whether member id has a connection open to this node. A leader keeps one open
// to each follower, and it closes as soon as the leader's process dies, long before any timeout.
func (t *Transport) HasInbound(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.links.hasInboundLocked(id)
}

// Refuses reports whether every IP address of node id refuses connections. That cannot happen while
// the node's process is running: if the process hangs, runs out of file descriptors or has a full
// backlog, the connection succeeds or times out. A refusal alone does not prove that the node is
// down, because a firewall may reject connections or the name may have moved.
func (t *Transport) Refuses(ctx context.Context, id string) bool {
	addr, ok := t.cfg.Resolve(id)
	if !ok {
		return false
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return false
	}
	for _, ip := range ips {
		c, err := t.connect(ctx, net.JoinHostPort(ip, port))
		if err == nil {
			c.Close()
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return false
		}
	}
	return len(ips) > 0
}

// Drop closes the outbound connections to node id, so that the next message redials. It is not
// needed when Resolve returns a new address.
func (t *Transport) Drop(id string) {
	t.calls.ifKnown(id, (*peer).resetBackoff)
	t.links.closeIf(func(l *link) bool { return l.dialed != "" && l.peer.ID == id && l.stream.forMembers() })
}

// Close closes the listener, all connections and the Raft transport, and waits for all goroutines
// to exit. Handlers must not call it.
func (t *Transport) Close() error {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		t.wg.Wait()
		return nil
	}
	t.closed = true
	r := t.raft
	for _, c := range t.acceptor.handshaking {
		c.Close()
	}
	t.mu.Unlock()
	t.cancel()
	err := t.acceptor.listener.Close()
	if r != nil {
		r.Close()
	}
	t.links.closeIf(func(*link) bool { return true })
	t.wg.Wait()
	return err
}

// spawn runs f on a goroutine that Close waits for. After Close it returns false without running f.
func (n *localNode) spawn(f func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.wg.Go(f)
	return true
}
