package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp/rawconn"
)

// Pinned returns a form of addr that dials ip instead of resolving the host. Certificates are still
// verified against the host name.
func Pinned(addr string, ip netip.Addr) string { return addr + "@" + ip.String() }

// unpin splits a possibly pinned address into its host:port and the address to dial.
func unpin(addr string) (name, target string) {
	name, ip, pinned := strings.Cut(addr, "@")
	_, port, err := net.SplitHostPort(name)
	if !pinned || err != nil {
		return addr, addr
	}
	return name, net.JoinHostPort(ip, port)
}

// dial connects to addr and performs the client handshake. receiver is the expected node ID, or ""
// for any node. All errors match ErrNotSent.
func (t *Transport) dial(ctx context.Context, addr string, s stream, receiver string) (*link, error) {
	return t.dialWith(ctx, dialRequest{addr: addr, stream: s, receiver: receiver})
}

// Probe checks that a handshake with member id succeeds on a new connection. A non-nil secure
// overrides TLS.Dial for this connection.
func (t *Transport) Probe(ctx context.Context, id string, secure func(host string) *tls.Config) error {
	addr, ok := t.cfg.Resolve(id)
	if !ok {
		return notSent{fmt.Errorf("node %s: %w", id, ErrUnknownPeer)}
	}
	l, err := t.dialWith(ctx, dialRequest{addr: addr, stream: streamCall, receiver: id, secure: secure})
	if err == nil {
		l.Close()
	}
	return err
}

// dialRequest holds the arguments of dial and an optional override of TLS.Dial.
type dialRequest struct {
	addr, receiver string
	stream         stream
	secure         func(host string) *tls.Config
}

func (t *Transport) dialWith(ctx context.Context, r dialRequest) (*link, error) {
	addr, s, receiver := r.addr, r.stream, r.receiver
	if s == streamRaft && !t.awaitAdmission(ctx, nil) {
		return nil, errNotAdmitted
	}
	name, target := unpin(addr)
	c, err := t.connect(ctx, target)
	if err != nil {
		return nil, notSent{err}
	}
	c = rawconn.Wrap(c)
	setSocketOptions(c, t.limits.unacked)
	c.SetDeadline(time.Now().Add(t.limits.handshake))
	stop := context.AfterFunc(ctx, func() { c.SetDeadline(time.Unix(1, 0)) })
	var l *link
	secured, err := t.clientTLS(c, name, receiver, r.secure)
	if err == nil {
		l, err = t.clientHandshake(secured, addr, s, receiver)
	}
	if !stop() && err == nil {
		l.Close()
		err = ctx.Err()
	}
	if err != nil {
		c.Close()
		if cause := ctx.Err(); cause != nil {
			err = fmt.Errorf("no handshake from %s: %w", addr, cause)
		}
		return nil, notSent{err}
	}
	c.SetDeadline(time.Time{})
	t.noteHandshake(l)
	return l, nil
}

// connect opens a TCP connection to addr within the dial timeout.
func (t *Transport) connect(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, t.limits.dial)
	defer cancel()
	return t.cfg.Dial(ctx, "tcp", addr)
}

// clientHandshake sends the hello on a new connection and validates the reply.
func (t *Transport) clientHandshake(c net.Conn, addr string, s stream, receiver string) (*link, error) {
	self := t.Identity()
	h := hello{version: protocolVersion, stream: s, group: raftGroup, receiver: receiver,
		instance: t.instance, peer: Peer{self.ID, self.Cluster, t.advertise}, dir: t.dir()}
	msg, err := h.append(nil)
	if err != nil {
		return nil, err
	}
	refused := &HandshakeError{Addr: addr, WantID: receiver, Self: self}
	if _, err := c.Write(msg); err != nil {
		return nil, fmt.Errorf("no handshake from %s: %w", addr, err)
	}
	a, err := readHelloReply(c)
	if remote := remoteTLSAlert(err); remote != nil {
		// In TLS 1.3 the client finishes its handshake before the server verifies the client
		// certificate, so a rejection surfaces only now.
		refused.Reason, refused.Cause = RefusedOurs, remote
		return nil, refused
	}
	if errors.Is(err, errForeign) {
		refused.Reason = RefusedForeign
		return nil, refused
	}
	if err != nil {
		return nil, fmt.Errorf("no handshake from %s: %w", addr, err)
	}
	if a.instance == t.instance && a.version == protocolVersion {
		return nil, ErrSelf
	}
	refused.Peer, refused.Reason = a.peer, a.refusal
	if refused.Reason == 0 {
		refused.Reason = checkReply(a, h)
	}
	if refused.Reason == 0 && !t.certAllows(c, a.peer.ID) {
		refused.Reason = RefusedName
	}
	l := &link{Conn: c, t: t, stream: s, peer: a.peer, instance: a.instance, self: self, dialed: addr, dir: a.dir}
	if l.wrongDir = !t.ownsDir(a.peer.ID, a.dir); l.wrongDir && refused.Reason == 0 && s != streamIntro {
		refused.Reason = RefusedDir
	}
	if refused.Reason == 0 {
		refused.Reason = t.addLink(l)
	}
	if refused.Reason != 0 {
		return nil, refused
	}
	if l.dead.Load() {
		return nil, ErrClosed
	}
	return l, nil
}

// checkReply validates the server's reply, so that the client does not depend on the server's
// checks.
func checkReply(a helloReply, h hello) Refusal {
	switch {
	case a.version != protocolVersion:
		return RefusedVersion
	case h.receiver != "" && a.peer.ID != h.receiver:
		return RefusedReceiver
	case h.stream != streamIntro && (h.peer.Cluster == "" || a.peer.Cluster != h.peer.Cluster):
		return RefusedCluster
	}
	return 0
}
