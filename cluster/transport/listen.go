package transport

import (
	"bytes"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/resp/rawconn"
)

// acceptor accepts connections and limits the number of concurrent handshakes.
type acceptor struct {
	node        *localNode
	limits      *limits
	log         hclog.Logger
	listener    net.Listener
	serve       func(net.Conn) // runs on its own goroutine and must call endHandshake
	handshaking []net.Conn     // guarded by node.mu; oldest first
}

// run accepts connections until the listener is closed.
func (a *acceptor) run() {
	backoff := sleep.NewBackoff(5*time.Millisecond, time.Second)
	for {
		c, err := a.listener.Accept()
		if err == nil {
			backoff.Reset()
			a.startHandshake(rawconn.Wrap(c))
			continue
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
		// Probably out of file descriptors, so back off.
		a.log.Error("cannot accept a connection on the Raft port", "error", err)
		if !backoff.Wait(a.node.ctx) {
			return
		}
	}
}

// startHandshake starts serving an accepted connection. If too many handshakes are in flight, it
// closes the oldest, which is unlikely to be a member: members finish in milliseconds.
func (a *acceptor) startHandshake(c net.Conn) {
	a.node.mu.Lock()
	var oldest net.Conn
	if len(a.handshaking) >= a.limits.maxHandshakes {
		oldest = a.handshaking[0]
		a.handshaking = slices.Delete(a.handshaking, 0, 1)
	}
	a.handshaking = append(a.handshaking, c)
	a.node.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
	if !a.node.spawn(func() { a.serve(c) }) {
		c.Close()
	}
}

// endHandshake stops counting c against the limit. It returns false if c was evicted.
func (a *acceptor) endHandshake(c net.Conn) bool {
	a.node.mu.Lock()
	defer a.node.mu.Unlock()
	i := slices.Index(a.handshaking, c)
	if i >= 0 {
		a.handshaking = slices.Delete(a.handshaking, i, i+1)
	}
	return i >= 0
}

// serveConn performs the server handshake and then serves the stream.
func (t *Transport) serveConn(accepted net.Conn) {
	setSocketOptions(accepted, t.limits.userTimeout)
	accepted.SetDeadline(time.Now().Add(t.limits.handshake))
	c, err := t.tls.server(accepted)
	var h hello
	var transcript bytes.Buffer
	if err == nil {
		h, err = readHello(io.TeeReader(c, &transcript))
	}
	var proved credentials
	access := t.access()
	if err == nil {
		c, proved, err = t.authenticate(c, access, h, transcript.Bytes())
	}
	if err != nil {
		// Log at debug level so that unauthenticated peers cannot fill the disk. The connection
		// counts against the handshake limit until reportFailure returns.
		t.log.Debug("handshake failed", "remote", c.RemoteAddr(), "error", err)
		t.tls.reportFailure(c, err)
	}
	unproved := err == nil && !opens(access, streamIntro, proved.first.Kind)
	if unproved {
		t.refuseUnproved(c, access, h)
	}
	if !t.acceptor.endHandshake(accepted) || err != nil || unproved {
		c.Close()
		return
	}
	t.serveAuthenticated(c, access, h, proved)
}

// serveAuthenticated completes the handshake with a client that may learn this node's identity, and serves the stream.
func (t *Transport) serveAuthenticated(c net.Conn, access *secret.Access, h hello, proved credentials) {
	self := t.Identity()
	l := &link{Conn: c, t: t, stream: h.stream, peer: h.peer, instance: h.instance, self: self, dir: h.dir, wrongDir: !t.cfg.ownsDir(h.peer.ID, h.dir), credentials: proved}
	reason := checkHello(h, self)
	if reason == 0 && !t.tls.certAllows(c, h.peer.ID) {
		reason = RefusedName
		t.tls.warn("rejected a peer that shows the certificate of another node", c, "node", h.peer.ID)
	}
	if reason == 0 && !opens(access, h.stream, proved.first.Kind) {
		reason = RefusedSecret
	}
	if reason == RefusedCluster && h.receiver == self.ID && t.cfg.OnClaimed != nil && t.tls.certAllows(c, h.peer.ID) {
		t.cfg.OnClaimed(h.peer)
	}
	if reason == 0 && l.wrongDir && l.stream == streamRaft {
		reason = RefusedDir
	}
	if reason == 0 && l.stream == streamRaft && t.cfg.OnNewInstance != nil && !t.Admitted() {
		t.cfg.OnNewInstance(l.peer.ID, l.peer.Addr, l.instance) // this process may need that peer's confirmation to be admitted
	}
	if reason == 0 && l.stream == streamRaft && !t.gate.wait(t.ctx, nil, t.limits.admission, l.isCurrent) {
		reason = RefusedInstance
	}
	if reason == 0 {
		reason = t.links.add(l)
	}
	a := helloReply{version: protocolVersion, refusal: reason, instance: t.instance, peer: Peer{self.ID, self.Cluster, t.advertise}, dir: t.cfg.dir()}
	a.auth = string(proved.binding.Confirmation(proved.first))
	if l.stream == streamRaft {
		a.features = featureSummaries
	}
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
	switch l.stream {
	case streamRaft:
		t.currentRaft().serve(l)
	case streamFeed, streamForward, streamGroupFeed:
		t.serveFeed(l)
	case streamTunnel:
		t.serveTunnel(l)
	default:
		t.serveCalls(l)
	}
}

// checkHello validates a client's hello against this node's identity.
func checkHello(h hello, self Identity) Refusal {
	member := h.stream.forMembers()
	switch {
	case h.version != protocolVersion:
		return RefusedVersion
	case h.stream < streamRaft || h.stream > streamTunnel:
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
