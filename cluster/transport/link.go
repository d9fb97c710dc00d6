package transport

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp/rawconn"
)

// link is a connection whose handshake is done. Close also removes it from the Transport.
type link struct {
	net.Conn
	t        *Transport
	stream   stream
	peer     Peer
	instance uint64   // the random number of the peer's process
	dir      string   // the UUID of the peer's data directory; "" if it did not say
	odd      bool     // dir does not belong to the peer's id
	self     Identity // what this side said it was
	dialled  string   // the address that was dialled; "" for an accepted connection
	dead     atomic.Bool
}

func (l *link) Close() error {
	if l.dead.Swap(true) {
		return nil
	}
	l.t.mu.Lock()
	_, entered := l.t.links[l]
	delete(l.t.links, l)
	last := entered && l.fromMember() && !l.t.linkedLocked(l.peer.ID)
	l.t.mu.Unlock()
	err := l.Conn.Close()
	if last && l.t.cfg.Lost != nil {
		l.t.cfg.Lost(l.peer.ID)
	}
	return err
}

// fromMember reports whether another node of the cluster holds this connection open.
func (l *link) fromMember() bool {
	return l.dialled == "" && l.stream != streamIntro && !l.odd && l.t.counts(l)
}

// adopt adds a link to the Transport. If the handshake is out of date by now, it returns the
// reason and adds nothing. If the Transport is closed, it closes the link and returns 0.
func (t *Transport) adopt(l *link) Refusal {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l.stream != streamIntro && t.self != l.self {
		return RefusedCluster
	}
	if l.stream == streamRaft && !t.counts(l) {
		return RefusedStart
	}
	if l.dialled == "" {
		if why := t.admitLocked(l); why != 0 {
			return why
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

// admitLocked is the part of adopt for an accepted connection.
func (t *Transport) admitLocked(l *link) Refusal {
	if l.stream == streamRaft && (t.raft == nil || t.raft.closed()) {
		return RefusedRaft
	}
	accepted, strangers := 0, 0
	for other := range t.links {
		if other.dialled == "" {
			accepted++
			if other.stream == streamIntro {
				strangers++
			}
		}
	}
	// Strangers have their own limit, so that they cannot take the members' places.
	if accepted >= t.limits.accepted || l.stream == streamIntro && strangers >= t.limits.strangers {
		return RefusedFull
	}
	return 0
}

// met uses what a handshake says about a node of the same cluster. It reports the node's
// address. If the node's process is a new one, it closes our connections to the old one,
// which are dead even if TCP has not noticed.
func (t *Transport) met(l *link) {
	if l.self.Cluster == "" || l.peer.Cluster != l.self.Cluster || l.peer.ID == l.self.ID {
		return
	}
	if l.odd {
		t.complain(l)
		return
	}
	t.mu.Lock()
	if p := t.peers[l.peer.ID]; p != nil {
		p.arrive()
	}
	t.mu.Unlock()
	if !t.counts(l) {
		if t.cfg.Newcomer != nil {
			t.cfg.Newcomer(l.peer.ID, l.peer.Addr, l.instance)
		}
		return
	}
	t.closeLinks(func(o *link) bool {
		return o.dialled != "" && o.peer.ID == l.peer.ID && o.stream != streamIntro && o.instance != l.instance
	})
	if t.cfg.Learned != nil && l.peer.Addr != "" {
		t.cfg.Learned(l.peer.ID, l.peer.Addr)
	}
}

// complain warns once of a node that uses another node's id.
func (t *Transport) complain(l *link) {
	const most = 64
	t.mu.Lock()
	again := t.odd[l.dir] || len(t.odd) == most
	if !again {
		t.odd[l.dir] = true
	}
	t.mu.Unlock()
	if !again {
		t.log.Warn("a node uses the id of another node; stop it, and start it with a new --node-id and an empty --data-dir",
			"node", l.peer.ID, "address", l.peer.Addr)
	}
}

// closeLinks closes all links that match.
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

// tune sets the socket options of every connection between nodes: no Nagle delay (net's
// default), and a dead peer or path is noticed within seconds. Idle is so short because a
// path may lose only one direction. Then the side that answers gives up, but the other side
// never hears of it. That side waits for the answer and has sent nothing that could remain
// unacknowledged, so only a keep-alive probe tells it.
func tune(c net.Conn, unacked time.Duration) {
	tcp, ok := socket(c).(*rawconn.Conn)
	if !ok {
		return
	}
	tcp.SetNoDelay(true)
	tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3})
	setUserTimeout(tcp.TCPConn, unacked)
}
