package transport

import (
	"errors"
	"math"
	"net"
	"time"

	"github.com/raftkv/raftkv/resp/rawconn"
)

// accept takes connections until the listener is closed.
func (t *Transport) accept() {
	const most = time.Second
	pause := 5 * time.Millisecond
	for {
		c, err := t.listener.Accept()
		if err == nil {
			pause = 5 * time.Millisecond
			t.greet(rawconn.Wrap(c))
			continue
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
		// Most likely there are no file descriptors left. Trying again at once would not
		// help.
		t.log.Error("accept", "error", err)
		select {
		case <-t.ctx.Done():
			return
		case <-time.After(pause):
			pause = min(2*pause, most)
		}
	}
}

// greet starts the handshake of an accepted connection. If too many handshakes are under
// way, it closes the oldest. A member needs only milliseconds, so the oldest is a stranger.
func (t *Transport) greet(c net.Conn) {
	t.mu.Lock()
	var oldest net.Conn
	if len(t.greeting) >= t.limits.greeting {
		age := uint64(math.MaxUint64)
		for other, n := range t.greeting {
			if n < age {
				oldest, age = other, n
			}
		}
		delete(t.greeting, oldest)
	}
	t.greeted++
	t.greeting[c] = t.greeted
	t.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
	if !t.spawn(func() { t.receive(c) }) {
		c.Close()
	}
}

// receive does the accepting side's handshake and then serves the connection.
func (t *Transport) receive(c net.Conn) {
	tune(c, t.limits.unacked)
	c.SetDeadline(time.Now().Add(t.limits.handshake))
	accepted := c
	c, err := t.secureAccepted(c)
	var h hello
	if err == nil {
		h, err = readHello(c)
	}
	if err != nil {
		// Strangers get no answer, and no log line, so that they cannot fill the disk. While
		// explainTLS answers one, the connection still counts as in its handshake.
		t.log.Debug("handshake", "remote", c.RemoteAddr(), "error", err)
		t.explainTLS(c, err)
	}
	t.mu.Lock()
	_, kept := t.greeting[accepted]
	delete(t.greeting, accepted)
	self := t.self
	t.mu.Unlock()
	if err != nil || !kept {
		c.Close()
		return
	}
	l := &link{Conn: c, t: t, stream: h.stream, peer: h.peer, instance: h.instance, self: self, dir: h.dir, odd: !t.fits(h.peer.ID, h.dir)}
	why := judge(h, self)
	if why == 0 && !t.certifies(c, h.peer.ID) {
		why = RefusedName
		t.warn(&t.warned.name, "a node shows the certificate of another node", c, "node", h.peer.ID)
	}
	if why == RefusedCluster && h.receiver == self.ID && t.cfg.Claimed != nil && t.certifies(c, h.peer.ID) {
		t.cfg.Claimed(h.peer)
	}
	if why == 0 && l.odd && l.stream == streamRaft {
		why = RefusedDir
	}
	if why == 0 && l.stream == streamRaft && t.cfg.Newcomer != nil && !t.Admitted() {
		t.cfg.Newcomer(l.peer.ID, l.peer.Addr, l.instance) // that node may have to confirm first that this process counts
	}
	if why == 0 && l.stream == streamRaft && !t.pass(t.ctx, func() bool { return t.counts(l) }) {
		why = RefusedStart
	}
	if why == 0 {
		why = t.adopt(l)
	}
	a := answer{version: protocolVersion, refusal: why, instance: t.instance, peer: Peer{self.ID, self.Cluster, t.advertise}, dir: t.dir()}
	msg, err := a.append(nil)
	if err == nil {
		_, err = c.Write(msg)
	}
	if why != 0 || err != nil {
		t.log.Debug("connection refused", "remote", c.RemoteAddr(), "node", h.peer.ID, "cluster", h.peer.Cluster, "reason", why)
		l.Close()
		return
	}
	c.SetDeadline(time.Time{})
	t.met(l)
	t.serve(l)
}

// judge is the accepting side's decision. It compares the hello with this node's identity.
func judge(h hello, self Identity) Refusal {
	member := h.stream == streamRaft || h.stream == streamCall || h.stream == streamFeed || h.stream == streamRelay
	switch {
	case h.version != protocolVersion:
		return RefusedVersion
	case !member && h.stream != streamIntro:
		return RefusedStream
	case checkID(h.peer.ID) != nil:
		return RefusedSender
	case member && (self.Cluster == "" || h.peer.Cluster != self.Cluster):
		return RefusedCluster
	case h.receiver != self.ID && (member || h.receiver != ""):
		return RefusedReceiver
	case member && h.peer.ID == self.ID:
		return RefusedSender
	case h.group != raftGroup:
		return RefusedGroup
	}
	return 0
}

// serve serves an accepted connection until it ends.
func (t *Transport) serve(l *link) {
	switch l.stream {
	case streamRaft:
		t.mu.Lock()
		r := t.raft
		t.mu.Unlock()
		r.serve(l)
	case streamFeed, streamRelay:
		t.serveFeed(l)
	default:
		t.serveCalls(l)
	}
}
