package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// TLS configures the connections between nodes. Its functions are called for each
// connection, so certificates may change while the node runs. Both configurations must
// require a certificate and check it. They must not send session tickets after the
// handshake, because those would look like an answer.
type TLS struct {
	// Accept is the configuration for accepted connections.
	Accept func() *tls.Config
	// Dial is the configuration for a connection to a node at that host.
	Dial func(host string) *tls.Config
	// NodeOf returns the id of the node that a certificate names, or "". A node that shows
	// the certificate of another node is refused.
	NodeOf func(*x509.Certificate) string
}

// secureConn is a connection with TLS. Close does not send TLS's closing message, because
// that would have to wait for a stuck peer. It is not needed: every message has a length.
type secureConn struct{ *tls.Conn }

func (c secureConn) Close() error { return c.NetConn().Close() }

// socket returns the TCP connection below c.
func socket(c net.Conn) net.Conn {
	if s, ok := c.(secureConn); ok {
		return s.NetConn()
	}
	return c
}

// secureAccepted does the accepting side's TLS handshake, if this node uses TLS. It never
// returns a nil connection.
func (t *Transport) secureAccepted(c net.Conn) (net.Conn, error) {
	if t.cfg.TLS == nil {
		return c, nil
	}
	s := tls.Server(c, t.cfg.TLS.Accept())
	if err := s.HandshakeContext(t.ctx); err != nil {
		return c, tlsError{err}
	}
	return secureConn{s}, nil
}

// tlsError is the error of a TLS handshake on an accepted connection.
type tlsError struct{ error }

func (e tlsError) Unwrap() error { return e.error }

// secureDialled does the dialling side's TLS handshake; receiver and secure are as in dialRequest.
func (t *Transport) secureDialled(c net.Conn, addr, receiver string, secure func(host string) *tls.Config) (net.Conn, error) {
	if t.cfg.TLS == nil {
		return c, nil
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	if secure == nil {
		secure = t.cfg.TLS.Dial
	}
	s := tls.Client(c, secure(host))
	err = s.HandshakeContext(t.ctx)
	if err == nil {
		return secureConn{s}, nil
	}
	refused := &HandshakeError{Addr: addr, Meant: receiver, Self: t.Identity(), Cause: err}
	var header tls.RecordHeaderError
	var op *net.OpError
	remote := refusedByTLS(err)
	switch {
	case errors.As(err, &header) && strings.HasPrefix(magic, string(header.RecordHeader[:])):
		refused.Reason = RefusedTLS
	case errors.As(err, &header):
		refused.Reason = RefusedForeign
	case remote != nil:
		refused.Reason = RefusedOurs
	case errors.Is(err, io.EOF), errors.As(err, &op):
		return nil, fmt.Errorf("no handshake from %s: %w", addr, err) // the connection ended or timed out
	default:
		refused.Reason = RefusedTheirs
	}
	return nil, refused
}

// refusedByTLS returns the reason if err means that the other side's TLS refused this node,
// and otherwise nil.
func refusedByTLS(err error) error {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "remote error" {
		return op.Err
	}
	return nil
}

// certifies returns false if the other side's certificate names another node than id.
func (t *Transport) certifies(c net.Conn, id string) bool {
	s, ok := c.(secureConn)
	if !ok {
		return true
	}
	named := t.cfg.TLS.NodeOf(s.ConnectionState().PeerCertificates[0])
	return named == "" || named == id
}

// isTLS reports whether a connection's first bytes are those of a TLS handshake.
func isTLS(head []byte) bool { return len(head) > 1 && head[0] == 0x16 && head[1] == 0x03 }

// explainTLS handles a failed handshake. If only one side uses TLS, it tells the other side
// and the operator. If a certificate was the reason, it tells the operator.
func (t *Transport) explainTLS(c net.Conn, err error) {
	var header tls.RecordHeaderError
	var failed tlsError
	switch {
	case errors.Is(err, errTLS):
		t.warn(&t.warned.tls, "a TLS client tried to connect to the Raft port, but this node does not use TLS there: give all nodes --tls-cert-file, or none", c)
		t.refusePlainly(c, RefusedTLS)
	case errors.As(err, &header) && strings.HasPrefix(magic, string(header.RecordHeader[:])):
		t.warn(&t.warned.plain, "a node without TLS tried to connect to the Raft port, but this node requires TLS there: give all nodes --tls-cert-file, or none", c)
		t.refusePlainly(c, RefusedNoTLS)
	case errors.As(err, &header):
		t.warn(&t.warned.foreign, "something that is not a node connected to the Raft port in plaintext", c)
	case errors.As(err, &failed) && !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !isTimeout(err) && t.ctx.Err() == nil:
		t.warn(&t.warned.cert, "a TLS handshake on the Raft port failed", c, "error", err)
	}
}

func isTimeout(err error) bool {
	var slow net.Error
	return errors.As(err, &slow) && slow.Timeout()
}

// refusePlainly answers in plaintext, in our own protocol, but says nothing about this
// node. Then it reads the rest of the input, because closing a socket with unread input
// would lose the answer.
func (t *Transport) refusePlainly(c net.Conn, why Refusal) {
	const most, within = 64 << 10, 200 * time.Millisecond
	a := answer{version: protocolVersion, refusal: why}
	msg, err := a.append(nil)
	if err != nil {
		return
	}
	c.SetDeadline(time.Now().Add(within))
	if _, err := c.Write(msg); err != nil {
		return
	}
	if half, ok := c.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		io.CopyN(io.Discard, c, most)
	}
}

// warnings are the times of the last warning of each kind. Strangers cause them, and must
// not be able to fill the disk.
type warnings struct{ tls, plain, foreign, cert, name atomic.Int64 }

// warn logs a warning of a kind at most once a minute.
func (t *Transport) warn(kind *atomic.Int64, text string, c net.Conn, args ...any) {
	const every = int64(time.Minute)
	now, last := time.Now().UnixNano(), kind.Load()
	if (last == 0 || now-last >= every) && kind.CompareAndSwap(last, now) {
		t.log.Warn(text, append([]any{"remote", c.RemoteAddr()}, args...)...)
	}
}
