package transport

import (
	"errors"
	"math"
	"net"
	"time"

	"github.com/raftkv/raftkv/resp/rawconn"
)

// accept accepts connections until the listener is closed.
func (t *Transport) accept() {
	const maxBackoff = time.Second
	backoff := 5 * time.Millisecond
	for {
		c, err := t.listener.Accept()
		if err == nil {
			backoff = 5 * time.Millisecond
			t.startHandshake(rawconn.Wrap(c))
			continue
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
		// Probably out of file descriptors, so back off.
		t.log.Error("cannot accept a connection on the Raft port", "error", err)
		select {
		case <-t.ctx.Done():
			return
		case <-time.After(backoff):
			backoff = min(2*backoff, maxBackoff)
		}
	}
}

// startHandshake starts serving an accepted connection. If too many handshakes are in flight, it
// closes the oldest, which is unlikely to be a member: members finish in milliseconds.
func (t *Transport) startHandshake(c net.Conn) {
	t.mu.Lock()
	var oldest net.Conn
	if len(t.handshaking) >= t.limits.handshakes {
		age := uint64(math.MaxUint64)
		for other, n := range t.handshaking {
			if n < age {
				oldest, age = other, n
			}
		}
		delete(t.handshaking, oldest)
	}
	t.handshakeSeq++
	t.handshaking[c] = t.handshakeSeq
	t.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
	if !t.spawn(func() { t.serveConn(c) }) {
		c.Close()
	}
}

// serveConn performs the server handshake and then serves c.
func (t *Transport) serveConn(c net.Conn) {
	setSocketOptions(c, t.limits.unacked)
	c.SetDeadline(time.Now().Add(t.limits.handshake))
	accepted := c
	c, err := t.serverTLS(c)
	var h hello
	if err == nil {
		h, err = readHello(c)
	}
	if err != nil {
		// Log at debug level so that unauthenticated peers cannot fill the disk. The connection
		// counts against the handshake limit until reportTLSFailure returns.
		t.log.Debug("handshake failed", "remote", c.RemoteAddr(), "error", err)
		t.reportTLSFailure(c, err)
	}
	t.mu.Lock()
	_, kept := t.handshaking[accepted]
	delete(t.handshaking, accepted)
	self := t.self
	t.mu.Unlock()
	if err != nil || !kept {
		c.Close()
		return
	}
	l := &link{Conn: c, t: t, stream: h.stream, peer: h.peer, instance: h.instance, self: self, dir: h.dir, wrongDir: !t.ownsDir(h.peer.ID, h.dir)}
	reason := checkHello(h, self)
	if reason == 0 && !t.certAllows(c, h.peer.ID) {
		reason = RefusedName
		t.warn("rejected a peer that shows the certificate of another node", c, "node", h.peer.ID)
	}
	if reason == RefusedCluster && h.receiver == self.ID && t.cfg.Claimed != nil && t.certAllows(c, h.peer.ID) {
		t.cfg.Claimed(h.peer)
	}
	if reason == 0 && l.wrongDir && l.stream == streamRaft {
		reason = RefusedDir
	}
	if reason == 0 && l.stream == streamRaft && t.cfg.Newcomer != nil && !t.Admitted() {
		t.cfg.Newcomer(l.peer.ID, l.peer.Addr, l.instance) // this process may need that peer's confirmation to be admitted
	}
	if reason == 0 && l.stream == streamRaft && !t.awaitAdmission(t.ctx, func() bool { return t.isCurrent(l) }) {
		reason = RefusedInstance
	}
	if reason == 0 {
		reason = t.addLink(l)
	}
	a := helloReply{version: protocolVersion, refusal: reason, instance: t.instance, peer: Peer{self.ID, self.Cluster, t.advertise}, dir: t.dir()}
	msg, err := a.append(nil)
	if err == nil {
		_, err = c.Write(msg)
	}
	if reason != 0 || err != nil {
		t.log.Debug("connection refused", "remote", c.RemoteAddr(), "node", h.peer.ID, "cluster", h.peer.Cluster, "reason", reason)
		l.Close()
		return
	}
	c.SetDeadline(time.Time{})
	t.noteHandshake(l)
	t.serve(l)
}

// checkHello validates a client's hello against this node's identity.
func checkHello(h hello, self Identity) Refusal {
	member := h.stream == streamRaft || h.stream == streamCall || h.stream == streamFeed || h.stream == streamForward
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

// serve dispatches an inbound connection by stream type.
func (t *Transport) serve(l *link) {
	switch l.stream {
	case streamRaft:
		t.currentRaft().serve(l)
	case streamFeed, streamForward:
		t.serveFeed(l)
	default:
		t.serveCalls(l)
	}
}
