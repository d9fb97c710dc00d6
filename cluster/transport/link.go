package transport

import (
	"net"
	"sync/atomic"
	"time"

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
	dead     atomic.Bool
}

func (l *link) Close() error {
	if l.dead.Swap(true) {
		return nil
	}
	l.t.mu.Lock()
	_, registered := l.t.links[l]
	delete(l.t.links, l)
	last := registered && l.fromMember() && !l.t.hasInboundLocked(l.peer.ID)
	l.t.mu.Unlock()
	err := l.Conn.Close()
	if last && l.t.cfg.Lost != nil {
		l.t.cfg.Lost(l.peer.ID)
	}
	return err
}

// fromMember reports whether l is an inbound connection from a cluster member.
func (l *link) fromMember() bool {
	return l.dialed == "" && l.stream != streamIntro && !l.wrongDir && l.t.isCurrent(l)
}

// addLink registers l, or returns a refusal if its handshake has become stale. If the Transport is
// closed, addLink closes l and returns 0.
func (t *Transport) addLink(l *link) Refusal {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l.stream != streamIntro && t.self != l.self {
		return RefusedCluster
	}
	if l.stream == streamRaft && !t.isCurrent(l) {
		return RefusedInstance
	}
	if l.dialed == "" {
		if reason := t.admitLocked(l); reason != 0 {
			return reason
		}
	}
	if t.closed {
		l.dead.Store(true)
		l.Conn.Close()
		return 0
	}
	t.links[l] = struct{}{}
	return 0
}

// admitLocked applies the checks specific to inbound connections. t.mu must be held.
func (t *Transport) admitLocked(l *link) Refusal {
	if l.stream == streamRaft && (t.raft == nil || t.raft.closed()) {
		return RefusedRaft
	}
	accepted, intros := 0, 0
	for other := range t.links {
		if other.dialed == "" {
			accepted++
			if other.stream == streamIntro {
				intros++
			}
		}
	}
	// Non-members have a separate limit so that they cannot crowd out members.
	if accepted >= t.limits.accepted || l.stream == streamIntro && intros >= t.limits.intros {
		return RefusedFull
	}
	return 0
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
	t.mu.Lock()
	if p := t.peers[l.peer.ID]; p != nil {
		p.markReachable()
	}
	t.mu.Unlock()
	if !t.isCurrent(l) {
		if t.cfg.Newcomer != nil {
			t.cfg.Newcomer(l.peer.ID, l.peer.Addr, l.instance)
		}
		return
	}
	t.closeLinks(func(o *link) bool {
		return o.dialed != "" && o.peer.ID == l.peer.ID && o.stream != streamIntro && o.instance != l.instance
	})
	if t.cfg.Learned != nil && l.peer.Addr != "" {
		t.cfg.Learned(l.peer.ID, l.peer.Addr)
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

func (t *Transport) closeLinks(match func(*link) bool) {
	var found []*link
	t.mu.Lock()
	for l := range t.links {
		if match(l) {
			found = append(found, l)
		}
	}
	t.mu.Unlock()
	for _, l := range found {
		l.Close()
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
