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

// Pinned returns an address that is dialled at one of the IP addresses of addr's host. A
// certificate is still checked against the host's name.
func Pinned(addr string, ip netip.Addr) string { return addr + "@" + ip.String() }

// unpin returns the host:port of an address, and where to connect.
func unpin(addr string) (name, target string) {
	name, ip, pinned := strings.Cut(addr, "@")
	_, port, err := net.SplitHostPort(name)
	if !pinned || err != nil {
		return addr, addr
	}
	return name, net.JoinHostPort(ip, port)
}

// dial connects to addr and does the dialling side's handshake. receiver is the id of the
// node that must answer, or "" for any. All its errors match ErrNotSent.
func (t *Transport) dial(ctx context.Context, addr string, s stream, receiver string) (*link, error) {
	return t.dialWith(ctx, dialRequest{addr: addr, stream: s, receiver: receiver})
}

// Probe opens a new connection to a member, does the handshake, and closes it. Unless secure is
// nil, it replaces TLS.Dial for this connection.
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

// dialRequest has the arguments of dial, and a replacement for TLS.Dial that may be nil.
type dialRequest struct {
	addr, receiver string
	stream         stream
	secure         func(host string) *tls.Config
}

func (t *Transport) dialWith(ctx context.Context, r dialRequest) (*link, error) {
	addr, s, receiver := r.addr, r.stream, r.receiver
	if s == streamRaft && !t.pass(ctx, nil) {
		return nil, errNotAdmitted
	}
	name, target := unpin(addr)
	c, err := t.connect(ctx, target)
	if err != nil {
		return nil, notSent{err}
	}
	c = rawconn.Wrap(c)
	tune(c, t.limits.unacked)
	c.SetDeadline(time.Now().Add(t.limits.handshake))
	stop := context.AfterFunc(ctx, func() { c.SetDeadline(time.Unix(1, 0)) })
	var l *link
	secured, err := t.secureDialled(c, name, receiver, r.secure)
	if err == nil {
		l, err = t.introduce(secured, addr, s, receiver)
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
	t.met(l)
	return l, nil
}

// connect opens a connection to host:port within the dial timeout.
func (t *Transport) connect(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, t.limits.dial)
	defer cancel()
	return t.cfg.Dial(ctx, "tcp", addr)
}

// introduce does the handshake on a new connection.
func (t *Transport) introduce(c net.Conn, addr string, s stream, receiver string) (*link, error) {
	self := t.Identity()
	h := hello{version: protocolVersion, stream: s, group: raftGroup, receiver: receiver,
		instance: t.instance, peer: Peer{self.ID, self.Cluster, t.advertise}, dir: t.dir()}
	msg, err := h.append(nil)
	if err != nil {
		return nil, err
	}
	refused := &HandshakeError{Addr: addr, Meant: receiver, Self: self}
	if _, err := c.Write(msg); err != nil {
		return nil, fmt.Errorf("no handshake from %s: %w", addr, err)
	}
	a, err := readAnswer(c)
	if remote := refusedByTLS(err); remote != nil {
		// With TLS 1.3 the dialling side is done before the other has checked its
		// certificate.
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
		refused.Reason = judgeAnswer(a, h)
	}
	if refused.Reason == 0 && !t.certifies(c, a.peer.ID) {
		refused.Reason = RefusedName
	}
	l := &link{Conn: c, t: t, stream: s, peer: a.peer, instance: a.instance, self: self, dialled: addr, dir: a.dir}
	if l.odd = !t.fits(a.peer.ID, a.dir); l.odd && refused.Reason == 0 && s != streamIntro {
		refused.Reason = RefusedDir
	}
	if refused.Reason == 0 {
		refused.Reason = t.adopt(l)
	}
	if refused.Reason != 0 {
		return nil, refused
	}
	if l.dead.Load() {
		return nil, ErrClosed
	}
	return l, nil
}

// judgeAnswer is the dialling side's decision. It does not rely on the other side's alone.
func judgeAnswer(a answer, h hello) Refusal {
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
