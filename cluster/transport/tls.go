package transport

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"
)

// TLS configures TLS between nodes. Its functions are called for each connection, so certificates
// can be rotated at run time. Both configurations must require and verify a certificate. They must
// disable session tickets, which would look like unread data on an idle connection.
type TLS struct {
	// Accept returns the configuration for inbound connections.
	Accept func() *tls.Config
	// Dial returns the configuration for a connection to host.
	Dial func(host string) *tls.Config
	// NodeOf returns the node ID named by a certificate, or "". A peer that presents another node's
	// certificate is refused.
	NodeOf func(*x509.Certificate) string
}

// secureConn is a TLS connection whose Close skips close_notify, which could block on a stuck peer.
// Messages are length-prefixed, so truncation is still detected.
type secureConn struct{ *tls.Conn }

func (c secureConn) Close() error { return c.NetConn().Close() }

// socket returns the TCP connection underlying c.
func socket(c net.Conn) net.Conn {
	if s, ok := c.(secureConn); ok {
		return s.NetConn()
	}
	return c
}

// tlsLayer secures connections and diagnoses TLS failures.
type tlsLayer struct {
	ctx    context.Context // aborts handshakes
	cfg    *TLS            // nil if TLS is disabled, in which case connections pass through unchanged
	log    hclog.Logger
	warned sync.Map // message -> *rate.Sometimes; see warn
}

// server performs the server TLS handshake. It returns a non-nil connection even on error.
func (t *tlsLayer) server(c net.Conn) (net.Conn, error) {
	if t.cfg == nil {
		return c, nil
	}
	s := tls.Server(c, t.cfg.Accept())
	if err := s.HandshakeContext(t.ctx); err != nil {
		return c, tlsError{err}
	}
	return secureConn{s}, nil
}

// encrypt starts TLS on c, unless it is in use already. No certificate is verified: the proofs that follow are bound to
// the session, and so authenticate it.
func (t *tlsLayer) encrypt(c net.Conn, isClient bool) (net.Conn, error) {
	if isEncrypted(c) {
		return c, nil
	}
	cfg, err := anonymousTLS()
	if err != nil {
		return c, err
	}
	s := tls.Server(c, cfg)
	if isClient {
		s = tls.Client(c, cfg)
	}
	if err := s.HandshakeContext(t.ctx); err != nil {
		return c, err
	}
	return secureConn{s}, nil
}

func isEncrypted(c net.Conn) bool {
	_, ok := c.(secureConn)
	return ok
}

// anonymousTLS returns the configuration of encrypt. TLS 1.3 needs a server certificate, so the process makes one up.
var anonymousTLS = sync.OnceValues(func() (*tls.Config, error) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	cert, err := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, private)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: private}},
		MinVersion:   tls.VersionTLS13, InsecureSkipVerify: true, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
	}, err
})

// tlsError marks an error from the server TLS handshake.
type tlsError struct{ error }

func (e tlsError) Unwrap() error { return e.error }

// client performs the client TLS handshake. self supplies the identity for a HandshakeError.
func (t *tlsLayer) client(c net.Conn, r dialRequest, self func() Identity) (net.Conn, error) {
	if t.cfg == nil {
		return c, nil
	}
	addr, _ := unpin(r.addr)
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	if r.secure == nil {
		r.secure = t.cfg.Dial
	}
	s := tls.Client(c, r.secure(host))
	err = s.HandshakeContext(t.ctx)
	if err == nil {
		return secureConn{s}, nil
	}
	refused := &HandshakeError{Addr: addr, WantID: r.receiver, Self: self(), Cause: err}
	var header tls.RecordHeaderError
	var op *net.OpError
	remote := remoteTLSAlert(err)
	switch {
	case errors.As(err, &header) && strings.HasPrefix(magic, string(header.RecordHeader[:])):
		refused.Reason = RefusedTLS
	case errors.As(err, &header):
		refused.Reason = RefusedForeign
	case remote != nil:
		refused.Reason = RefusedOwnCert
	case errors.Is(err, io.EOF), errors.As(err, &op):
		return nil, fmt.Errorf("no handshake from %s: %w", addr, err) // disconnect or timeout
	default:
		refused.Reason = RefusedPeerCert
	}
	return nil, refused
}

// remoteTLSAlert returns the TLS alert in err if the peer sent one, and nil otherwise.
func remoteTLSAlert(err error) error {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "remote error" {
		return op.Err
	}
	return nil
}

// certAllows reports whether the peer's certificate, if any, is valid for node id.
func (t *tlsLayer) certAllows(c net.Conn, id string) bool {
	s, ok := c.(secureConn)
	if !ok || t.cfg == nil {
		return true
	}
	named := t.cfg.NodeOf(s.ConnectionState().PeerCertificates[0])
	return named == "" || named == id
}

// isTLS reports whether head starts a TLS handshake record.
func isTLS(head []byte) bool { return len(head) > 1 && head[0] == 0x16 && head[1] == 0x03 }

// reportFailure logs a failed inbound handshake that was caused by TLS. If only one side uses
// TLS, it also notifies the peer.
func (t *tlsLayer) reportFailure(c net.Conn, err error) {
	var header tls.RecordHeaderError
	var failed tlsError
	switch {
	case errors.Is(err, errTLS):
		t.warn("a TLS client tried to connect to the Raft port, but this node does not use TLS; set --tls-cert-file on all nodes or on none", c)
		refuseInPlaintext(c, RefusedTLS)
	case errors.As(err, &header) && strings.HasPrefix(magic, string(header.RecordHeader[:])):
		t.warn("a node without TLS tried to connect to the Raft port, but this node requires TLS; set --tls-cert-file on all nodes or on none", c)
		refuseInPlaintext(c, RefusedNoTLS)
	case errors.As(err, &header):
		t.warn("rejected a plaintext connection with an unknown protocol on the Raft port", c)
	case errors.As(err, &failed) && !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !isTimeout(err) && t.ctx.Err() == nil:
		t.warn("a TLS handshake on the Raft port failed", c, "error", err)
	}
}

func isTimeout(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}

// refuseInPlaintext sends a refusal that reveals nothing about this node. It then drains the input,
// because closing a socket with unread data could lose the refusal.
func refuseInPlaintext(c net.Conn, reason Refusal) {
	const maxDrain, timeout = 64 << 10, 200 * time.Millisecond
	a := helloReply{version: protocolVersion, refusal: reason}
	msg, _ := a.append(nil) // fails only if a string is too long, and this reply has no strings
	c.SetDeadline(time.Now().Add(timeout))
	if _, err := c.Write(msg); err != nil {
		return
	}
	if half, ok := c.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		io.CopyN(io.Discard, c, maxDrain)
	}
}

// warn logs msg at most once a minute, because unauthenticated peers can trigger it.
func (t *tlsLayer) warn(msg string, c net.Conn, args ...any) {
	limiter, _ := t.warned.LoadOrStore(msg, &rate.Sometimes{Interval: time.Minute})
	limiter.(*rate.Sometimes).Do(func() { t.log.Warn(msg, append([]any{"remote", c.RemoteAddr()}, args...)...) })
}
