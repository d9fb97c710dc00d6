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

	"github.com/raftkv/raftkv/cluster/secret"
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

// Probe checks that a handshake with member id succeeds on a new connection. A non-nil secure
// overrides TLS.Dial for this connection.
func (t *Transport) Probe(ctx context.Context, id string, secure func(host string) *tls.Config) error {
	l, err := t.dialMember(ctx, dialRequest{stream: streamCall, receiver: id, secure: secure})
	if err == nil {
		l.Close()
	}
	return err
}

// dialRequest describes an outbound connection.
type dialRequest struct {
	addr     string
	receiver string // expected node ID; "" for any
	stream   stream
	secure   func(host string) *tls.Config // if set, overrides TLS.Dial
	options  secret.DialOptions
	pooled   bool // see link.pooled
}

// dialMember is like dial but uses the current address of r.receiver.
func (t *Transport) dialMember(ctx context.Context, r dialRequest) (*link, error) {
	var ok bool
	if r.addr, ok = t.cfg.Resolve(r.receiver); !ok {
		return nil, notSent{fmt.Errorf("node %s: %w", r.receiver, ErrUnknownPeer)}
	}
	return t.dial(ctx, r)
}

// dial connects to r.addr and performs the client handshake. All errors match ErrNotSent.
func (t *Transport) dial(ctx context.Context, r dialRequest) (*link, error) {
	if r.stream == streamRaft && !t.gate.wait(ctx, t.ctx.Done(), t.limits.admission, nil) {
		return nil, errNotAdmitted
	}
	_, target := unpin(r.addr)
	c, err := t.connect(ctx, target)
	if err != nil {
		return nil, notSent{err}
	}
	c = rawconn.Wrap(c)
	setSocketOptions(c, t.limits.userTimeout)
	c.SetDeadline(time.Now().Add(t.limits.handshake))
	stop := context.AfterFunc(ctx, func() { c.SetDeadline(time.Unix(1, 0)) })
	var l *link
	secured, err := t.tls.client(c, r, t.Identity)
	if err == nil {
		l, err = t.clientHandshake(secured, r)
	}
	if !stop() && err == nil {
		l.Close()
		err = ctx.Err()
	}
	if err != nil {
		c.Close()
		if cause := ctx.Err(); cause != nil {
			err = fmt.Errorf("no handshake from %s: %w", r.addr, cause)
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
func (t *Transport) clientHandshake(c net.Conn, r dialRequest) (*link, error) {
	self, access, addr, s := t.Identity(), t.access(), r.addr, r.stream
	h := hello{version: protocolVersion, stream: s, group: raftGroup, receiver: r.receiver,
		instance: t.instance, peer: Peer{self.ID, self.Cluster, t.advertise}, dir: t.cfg.dir(),
		nonce: newNonce(), wants: wants(access, s, r.options)}
	msg, err := h.append(nil)
	if err != nil {
		return nil, err
	}
	refused := &HandshakeError{Addr: addr, WantID: r.receiver, Self: self}
	c, a, proved, err := t.greet(c, access, r.options, msg)
	if remote := remoteTLSAlert(err); remote != nil {
		// In TLS 1.3 the client finishes its handshake before the server verifies the client
		// certificate, so a rejection surfaces only now.
		refused.Reason, refused.Cause = RefusedOwnCert, remote
		return nil, refused
	}
	if errors.Is(err, errUnknownProtocol) {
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
	if refused.Reason == 0 && !t.tls.certAllows(c, a.peer.ID) {
		refused.Reason = RefusedName
	}
	if refused.Reason == 0 {
		refused.Reason = checkServer(c, access, r, proved.first)
	}
	l := &link{Conn: c, t: t, stream: s, peer: a.peer, instance: a.instance, self: self, dialed: addr, dir: a.dir, credentials: proved, pooled: r.pooled}
	l.readsSummaries = a.features&featureSummaries != 0
	if l.wrongDir = !t.cfg.ownsDir(a.peer.ID, a.dir); l.wrongDir && refused.Reason == 0 && s.forMembers() {
		refused.Reason = RefusedDir
	}
	if refused.Reason == 0 {
		refused.Reason = t.links.add(l)
	}
	if refused.Reason == RefusedSecret && s.forMembers() {
		t.tls.warn("cannot connect to a member", c, "error", refused)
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
	case h.stream.forMembers() && (h.peer.Cluster == "" || a.peer.Cluster != h.peer.Cluster):
		return RefusedCluster
	}
	return 0
}
