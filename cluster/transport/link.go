package transport

import (
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/resp/rawconn"
)

// link is a connection that has completed its handshake. Close unregisters it from the Transport.
type link struct {
	net.Conn
	t        *Transport
	stream   stream
	peer     Peer
	instance uint64   // random ID of the peer's process
	dir      string   // UUID of the peer's data directory; "" if not sent
	wrongDir bool     // dir does not belong to the peer's node ID
	self     Identity // the identity this node sent
	dialed   string   // address dialed; "" for an inbound connection
	pooled   bool     // an outbound group stream that is kept for later calls
	dead     atomic.Bool

	credentials
	renewed atomic.Pointer[secret.Proof] // replaces credentials.first if set; see renew.go

	// These fields apply to Raft streams; see History.
	readsSummaries bool // the dialed peer accepts summaries
	accepted       bool // a request has passed the check; owned by the stream's current user
}

func (l *link) Close() error {
	if l.dead.Swap(true) {
		return nil
	}
	last := l.t.links.remove(l)
	err := l.Conn.Close()
	if last && l.t.cfg.OnDisconnect != nil {
		l.t.cfg.OnDisconnect(l.peer.ID)
	}
	return err
}

// proof returns what the peer has proved.
func (l *link) proof() secret.Proof {
	if p := l.renewed.Load(); p != nil {
		return *p
	}
	return l.first
}

// fromMember reports whether l is an inbound connection from a cluster member.
func (l *link) fromMember() bool {
	return l.dialed == "" && l.stream.forMembers() && !l.wrongDir && l.isCurrent()
}

// isCurrent reports whether the peer is the legitimate process of its node; see gate.go.
func (l *link) isCurrent() bool {
	return l.t.cfg.IsCurrent == nil || l.t.cfg.IsCurrent(l.peer.ID, l.dir, l.instance)
}

// linkRegistry tracks the established connections and limits the inbound ones.
type linkRegistry struct {
	node     *localNode
	limits   *limits
	raftOpen func() bool           // reports whether Raft streams are served; called with node.mu held
	access   func() *secret.Access // called with node.mu held
	open     map[*link]struct{}    // guarded by node.mu
}

// add registers l, or returns the reason for refusing it, such as an identity change since the
// handshake. If the Transport is closed, add closes l and returns 0.
func (r *linkRegistry) add(l *link) Refusal {
	r.node.mu.Lock()
	defer r.node.mu.Unlock()
	switch {
	case isOutdated(r.access(), l): // the secrets have changed during the handshake
		return RefusedSecret
	case l.stream.forMembers() && r.node.self != l.self:
		return RefusedCluster
	case l.stream == streamRaft && !l.isCurrent():
		return RefusedInstance
	case l.dialed == "" && l.stream == streamRaft && !r.raftOpen():
		return RefusedRaft
	case l.dialed == "" && r.fullLocked(l.stream):
		return RefusedFull
	case r.node.closed:
		l.dead.Store(true)
		l.Conn.Close()
	default:
		r.open[l] = struct{}{}
	}
	return 0
}

// fullLocked reports whether another inbound stream of type s would exceed the limits.
func (r *linkRegistry) fullLocked(s stream) bool {
	var inbound [streamTunnel + 1]int
	accepted := 0
	for l := range r.open {
		if l.dialed == "" {
			if inbound[l.stream]++; !l.stream.forGroups() {
				accepted++
			}
		}
	}
	// Non-members have separate limits so that they cannot crowd out members.
	if s.forGroups() {
		return inbound[s] >= r.limits.maxGroupStreams
	}
	return accepted >= r.limits.maxInbound || s == streamIntro && inbound[s] >= r.limits.maxIntros
}

// remove unregisters l and reports whether it was the last inbound connection from a member.
func (r *linkRegistry) remove(l *link) bool {
	r.node.mu.Lock()
	defer r.node.mu.Unlock()
	_, registered := r.open[l]
	delete(r.open, l)
	return registered && l.fromMember() && !r.hasInboundLocked(l.peer.ID)
}

func (r *linkRegistry) hasInboundLocked(id string) bool {
	for l := range r.open {
		if l.peer.ID == id && l.fromMember() {
			return true
		}
	}
	return false
}

// matching returns the connections for which match returns true. It calls match with node.mu held.
func (r *linkRegistry) matching(match func(*link) bool) []*link {
	r.node.mu.Lock()
	defer r.node.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Keys(r.open)), func(l *link) bool { return !match(l) })
}

func (r *linkRegistry) closeIf(match func(*link) bool) {
	for _, l := range r.matching(match) {
		l.Close()
	}
}

// noteHandshake reports the address of a peer in the same cluster. If the peer has restarted, it
// also closes connections to the old process, which TCP may still consider alive.
func (t *Transport) noteHandshake(l *link) {
	if l.self.Cluster == "" || l.peer.Cluster != l.self.Cluster || l.peer.ID == l.self.ID {
		return
	}
	if l.wrongDir {
		t.warnDuplicateID(l)
		return
	}
	t.calls.ifKnown(l.peer.ID, (*peer).markReachable)
	if !l.isCurrent() {
		if t.cfg.OnNewInstance != nil {
			t.cfg.OnNewInstance(l.peer.ID, l.peer.Addr, l.instance)
		}
		return
	}
	t.links.closeIf(func(o *link) bool {
		return o.dialed != "" && o.peer.ID == l.peer.ID && o.stream.forMembers() && o.instance != l.instance
	})
	if t.cfg.OnAddress != nil && l.peer.Addr != "" {
		t.cfg.OnAddress(l.peer.ID, l.peer.Addr)
	}
}

// warnDuplicateID logs, once per data directory, that a peer uses another node's ID.
func (t *Transport) warnDuplicateID(l *link) {
	const maxWarnings = 64
	t.mu.Lock()
	skip := t.warnedDirs[l.dir] || len(t.warnedDirs) == maxWarnings
	if !skip {
		t.warnedDirs[l.dir] = true
	}
	t.mu.Unlock()
	if !skip {
		t.log.Warn("a peer uses another node's ID; restart it with a new --node-id and an empty --data-dir",
			"node", l.peer.ID, "address", l.peer.Addr)
	}
}

// setSocketOptions disables Nagle's algorithm and arranges for a dead peer or path to be detected
// within seconds.
//
// The keep-alive idle time is short because a path can fail in one direction only. The server then
// times out, but the client, waiting for a response with no unacknowledged data, finds out only
// through a keep-alive probe.
func setSocketOptions(c net.Conn, unacked time.Duration) {
	tcp, ok := socket(c).(*rawconn.Conn)
	if !ok {
		return
	}
	tcp.SetNoDelay(true)
	tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3})
	setUserTimeout(tcp.TCPConn, unacked)
}
