// Package transport carries all traffic between nodes over one TCP port: Raft's own
// streams, calls between members, and introductions, which are calls between nodes that
// do not share a cluster yet. It knows node ids, cluster UUIDs and addresses. It does not
// know commands, the log or the membership.
//
// Everywhere else, a node is named by its id. Only this package turns an id into
// host:port: it asks Config.Resolve each time it dials. Every connection begins with a
// handshake in both directions (handshake.go). It keeps out other clusters, and traffic
// that is meant for another node.
package transport

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// Kind says which handler a call is for. Kinds are part of the wire format.
type Kind uint8

// Identity is a node's own id, and the UUID of its cluster. A pristine node has the UUID
// of the cluster that it would found.
type Identity struct{ ID, Cluster string }

// Peer is what the other side of a connection said about itself in its handshake.
// Addr is the Raft address that it advertises.
type Peer struct{ ID, Cluster, Addr string }

// Handler answers a call. It owns req. ctx ends when the caller's deadline passes, the
// caller gives up, or the connection is lost. Close waits for handlers, so they must stop
// when ctx ends. The caller gets only an error's text, as a *RemoteError.
type Handler func(ctx context.Context, from Peer, req []byte) ([]byte, error)

// Config is what New needs. Self.ID, Resolve and one of Listener and Addr are required.
type Config struct {
	// Listener accepts connections; if it is nil, New listens on Addr (host:port). The
	// Transport owns it and closes it.
	Listener net.Listener
	Addr     string
	// Listen binds Addr if there is no Listener; nil means net.Listen.
	Listen func(network, addr string) (net.Listener, error)
	// Dial opens every outgoing connection; nil means net.Dialer's DialContext. If nothing
	// listens at addr, its error must match syscall.ECONNREFUSED (see Refuses).
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Ticker schedules pings and idle heartbeats; nil means the process-wide ticker.
	Ticker *ticker.Ticker
	// Advertise is the Raft address that others are told; the listener's own if empty.
	Advertise string
	// Self is who this node is at the start; see SetIdentity.
	Self Identity
	// Resolve returns the address (host:port) of a node. It is called before every call
	// and every Raft message, so it must be quick. It must not call the Transport.
	Resolve func(id string) (addr string, ok bool)
	// Learned, if set, gets the address that a node of the same cluster advertises in a
	// handshake. It is called for every connection, from any goroutine, and must be quick.
	// It may call Drop and SetIdentity.
	Learned func(id, addr string)
	// Replicates, if set, reports whether this node leads in that term and has the other
	// node in its configuration. If so, entries for a node that cannot be reached wait in
	// the transport until it comes back. It must be quick.
	Replicates func(id string, term uint64) bool
	// Beat, if set beside Replicates, lets pipelines rest (rest.go). It returns the longest time
	// between two requests to a follower then, and must be quick. See Appending.
	Beat func() time.Duration
	// Dir, if set, returns the UUID of this node's data directory. Other nodes are told it.
	Dir func() string
	// Fits, if set, reports whether that data directory belongs to the node with that id,
	// as far as this node knows. If not, the other node gets no Raft traffic and no calls
	// for the id, and its address is ignored. It must be quick.
	Fits func(id, dir string) bool
	// Claimed, if set, is called when a node of another cluster takes this one for a member
	// of its cluster. It is called before that node gets its answer, from any goroutine.
	Claimed func(by Peer)
	// Counts, if set, decides which process is a node, if several use its identity. start
	// is the number that the process drew when it started (see start.go). It must be quick,
	// and must not call the Transport.
	Counts func(id, dir string, start uint64) bool
	// Newcomer, if set, is called instead of Learned for a process that does not count.
	Newcomer func(id, addr string, start uint64)
	// Gated holds Raft's traffic back until Admit.
	Gated bool
	// Storing, if set, returns the leader and the term whose entries Raft's main loop is
	// writing to the log. ok is false if it writes none, or has been writing for too long.
	// Meanwhile the transport answers that leader's heartbeats. It must be quick.
	Storing func() (leader string, term uint64, ok bool)
	// Durable, if set, lowers an index of the log to the last one that is on this node's disk. No
	// higher one is told as committed. It must be quick.
	Durable func(index uint64) uint64
	// Stored, if set, is called when another node has answered that it has this node's log
	// of that term on its disk, up to an index. It must be quick, and is called from any
	// goroutine.
	Stored func(id string, term, index uint64)
	// Lost, if set, is called when the last connection that another node held open to this
	// one has ended (see Linked). It must be quick, and is called from any goroutine.
	Lost func(id string)
	// TLS, if set, is used for every connection, in both directions. Without it, anyone who
	// can reach the port and knows the cluster's UUID can act as a member.
	TLS *TLS
	// Logger may be nil; then nothing is logged.
	Logger hclog.Logger
}

// Transport is one node's end of all node-to-node traffic. All methods may be
// called from any goroutine.
type Transport struct {
	cfg       Config
	log       hclog.Logger
	listener  net.Listener
	advertise string
	instance  uint64 // a random number drawn at start, so that others notice a restart
	limits    limits
	handlers  [256]atomic.Pointer[registration]
	feeds     [streamRelay + 1]atomic.Pointer[func(*Feed)]
	gate      *gate       // see Admit
	muted     atomic.Bool // see Mute
	abstains  atomic.Bool // see Abstain
	warned    warnings
	rests     rests
	full      atomic.Int64 // see Syncs
	partial   atomic.Int64

	ctx    context.Context // ends at Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // all goroutines of this Transport; start them with spawn

	mu       sync.Mutex
	self     Identity            // guarded by mu
	closed   bool                // guarded by mu
	started  bool                // guarded by mu
	links    map[*link]struct{}  // guarded by mu; connections past their handshake
	greeting map[net.Conn]uint64 // guarded by mu; accepted connections in their handshake, numbered by age
	greeted  uint64              // guarded by mu; the last number in greeting
	peers    map[string]*peer    // guarded by mu; by node id
	odd      map[string]bool     // guarded by mu; data directories that use another node's id, and were warned of
	raft     *raftTransport      // guarded by mu; nil until Raft
}

// limits are the limits in time and number. Tests make them smaller.
type limits struct {
	dial        time.Duration // TCP connect
	handshake   time.Duration // from the connect to the answer
	rpc         time.Duration // deadline of a Raft request
	ping        time.Duration // silence on a call connection before it is pinged
	stuck       time.Duration // silence before it is closed
	retry       time.Duration // pause after a failed dial
	idle        time.Duration // how long a stranger may wait between frames
	again       time.Duration // between two attempts to send entries to a node that cannot be reached
	unacked     time.Duration // how long sent bytes may stay unacknowledged
	unackedBulk time.Duration // the same for a snapshot stream, whose reader may wait for its disk
	hold        time.Duration // how long a Raft stream waits until both processes count (start.go)
	greeting    int           // accepted connections in their handshake
	strangers   int           // accepted introduction streams
	accepted    int           // all accepted connections past their handshake
}

func defaultLimits() limits {
	return limits{
		dial: 2 * time.Second, handshake: 5 * time.Second, rpc: 10 * time.Second,
		ping: time.Second, stuck: 4 * time.Second, retry: 20 * time.Millisecond, idle: 30 * time.Second, again: 500 * time.Millisecond,
		unacked: 3 * time.Second, unackedBulk: 30 * time.Second, hold: time.Second,
		greeting: 128, strangers: 64, accepted: 1024,
	}
}

// New binds the port, or takes over the listener. It accepts no connection before Start,
// so that the handlers can be set first. Calls can be made at once. If the port is in use,
// the error says so in one line and matches syscall.EADDRINUSE.
func New(cfg Config) (*Transport, error) {
	if err := checkID(cfg.Self.ID); err != nil {
		return nil, err
	}
	if len(cfg.Advertise) > 255 {
		return nil, fmt.Errorf("bad node-to-node address %q to advertise", cfg.Advertise)
	}
	if cfg.Resolve == nil {
		return nil, errors.New("transport needs Resolve")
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
		cfg: cfg, log: cfg.Logger, gate: newGate(!cfg.Gated), listener: ln, advertise: cfg.Advertise, limits: defaultLimits(), self: cfg.Self,
		links: map[*link]struct{}{}, greeting: map[net.Conn]uint64{}, peers: map[string]*peer{}, odd: map[string]bool{},
	}
	if t.log == nil {
		t.log = hclog.NewNullLogger()
	}
	if t.advertise == "" {
		t.advertise = ln.Addr().String()
	}
	var seed [8]byte
	rand.Read(seed[:]) // crypto/rand never fails
	t.instance = binary.LittleEndian.Uint64(seed[:])
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t, nil
}

// listen binds a port. Its errors are written for the person who chose it.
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

// Start begins to accept connections.
func (t *Transport) Start() {
	t.mu.Lock()
	again := t.started
	t.started = true
	t.mu.Unlock()
	if !again {
		t.spawn(t.accept)
	}
}

// dir calls Config.Dir.
func (t *Transport) dir() string {
	if t.cfg.Dir == nil {
		return ""
	}
	return t.cfg.Dir()
}

// fits calls Config.Fits. An older program does not tell its data directory, and is
// accepted.
func (t *Transport) fits(id, dir string) bool {
	return t.cfg.Fits == nil || dir == "" || t.cfg.Fits(id, dir)
}

// Addr is the address that this node advertises.
func (t *Transport) Addr() string { return t.advertise }

// Identity returns who this node says it is.
func (t *Transport) Identity() Identity {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.self
}

// SetIdentity changes who this node says it is. A pristine node calls it when it pledges
// itself to another cluster. Connections between members that were made under the old
// identity are closed; introductions stay open.
func (t *Transport) SetIdentity(self Identity) {
	t.mu.Lock()
	t.self = self
	for _, p := range t.peers {
		p.forgive()
	}
	t.mu.Unlock()
	t.closeLinks(func(l *link) bool { return l.stream != streamIntro && l.self != self })
}

// Linked reports whether another node of the cluster holds a connection open to this one.
// A leader holds one to every node that it replicates to. When its process dies, the
// connection ends at once, long before any timeout.
func (t *Transport) Linked(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.linkedLocked(id)
}

func (t *Transport) linkedLocked(id string) bool {
	for l := range t.links {
		if l.peer.ID == id && l.fromMember() {
			return true
		}
	}
	return false
}

// Refuses reports whether a node's machine refuses connections at the node's address, for
// every IP address of its host name. That does not happen while the node's process runs:
// if it hangs, has no file descriptors left or too many connections waiting, the connection
// succeeds or gets no answer. But Refuses alone proves nothing, because a firewall may
// reject connections, or the name may point elsewhere now.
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

// Drop closes the connections that were dialled to a node, so that the next message dials
// again. It is not needed when Resolve returns a new address.
func (t *Transport) Drop(id string) {
	t.mu.Lock()
	if p := t.peers[id]; p != nil {
		p.forgive()
	}
	t.mu.Unlock()
	t.closeLinks(func(l *link) bool { return l.dialled != "" && l.peer.ID == id && l.stream != streamIntro })
}

// Close closes the listener, all connections and Raft's transport. It returns when all
// goroutines have ended. Handlers must not call it.
func (t *Transport) Close() error {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		t.wg.Wait()
		return nil
	}
	t.closed = true
	r := t.raft
	for c := range t.greeting {
		c.Close()
	}
	t.mu.Unlock()
	t.cancel()
	err := t.listener.Close()
	if r != nil {
		r.Close()
	}
	t.closeLinks(func(*link) bool { return true })
	t.wg.Wait()
	return err
}

// spawn runs f in a goroutine that Close waits for. After Close it does nothing and
// returns false.
func (t *Transport) spawn(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.wg.Go(f)
	return true
}
