package certs

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/resp/rawconn"

	"golang.org/x/time/rate"
)

const (
	handshakeTimeout = 10 * time.Second
	// rejectTimeout and maxDrainBytes bound the time and input spent on rejecting a client that
	// uses the wrong protocol.
	rejectTimeout = 200 * time.Millisecond
	maxDrainBytes = 64 << 10
	// closeNotifyTimeout bounds how long Close waits to send close_notify.
	closeNotifyTimeout = 20 * time.Millisecond
	// warnInterval rate-limits each kind of warning, so that clients cannot flood the log.
	warnInterval = time.Minute
)

// Rejections holds a port's plaintext replies to clients that use the wrong protocol.
type Rejections struct {
	Port string // port name for the log
	// UseTLS is sent to a plaintext client on a TLS port. NoTLS is sent to a TLS client on a
	// plaintext port.
	UseTLS, NoTLS string
}

// Port is a client listener, with or without TLS.
type Port struct {
	*net.TCPListener
	tls        *tls.Config // nil for plaintext
	rejections Rejections
	log        *slog.Logger

	protocolWarning, handshakeWarning rate.Sometimes
}

// NewPort wraps ln. The port uses TLS unless config is nil.
func NewPort(ln *net.TCPListener, config *tls.Config, rejections Rejections, log *slog.Logger) *Port {
	return &Port{
		TCPListener: ln, tls: config, rejections: rejections, log: log,
		protocolWarning: rate.Sometimes{Interval: warnInterval}, handshakeWarning: rate.Sometimes{Interval: warnInterval},
	}
}

// Accept returns the next connection. The TLS handshake is deferred to its first read or write.
func (p *Port) Accept() (net.Conn, error) {
	c, err := p.AcceptTCP()
	if err != nil {
		return nil, err
	}
	if p.tls == nil {
		return &plainConn{Conn: rawconn.New(c), port: p}, nil
	}
	encrypted := &Conn{raw: recordConn{Conn: rawconn.New(c)}, tcp: c, port: p}
	encrypted.Conn = tls.Server(&encrypted.raw, p.tls)
	return encrypted, nil
}

// plainConn is a client connection without TLS.
type plainConn struct {
	*rawconn.Conn
	port   *Port
	vetted bool // the first bytes were checked; used only by the reader
}

// Read implements net.Conn.
func (c *plainConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.vetted || n == 0 {
		return n, err
	}
	if err := c.Vet(b[:n]); err != nil {
		return 0, err
	}
	return n, err
}

// Vet rejects the client if its first bytes are a TLS handshake record (type 0x16, major version
// 3). Callers that read the socket directly, bypassing Read, must call Vet themselves.
func (c *plainConn) Vet(first []byte) error {
	c.vetted = true
	if bytes.HasPrefix(first, []byte{0x16, 0x03}) {
		c.port.reject(c.TCPConn, c.port.rejections.NoTLS, "rejected TLS client on a plaintext port")
		return errWrongProtocol
	}
	return nil
}

var errWrongProtocol = errors.New("TLS on a plaintext port, or plaintext on a TLS port")

// Conn is a client connection with TLS.
type Conn struct {
	*tls.Conn
	raw  recordConn
	tcp  *net.TCPConn
	port *Port
	once sync.Once
	err  error // handshake result; set by once
	done atomic.Bool
}

// TCP returns the underlying connection, for setting socket options.
func (c *Conn) TCP() *net.TCPConn { return c.tcp }

// HandshakeComplete reports whether the TLS handshake has completed successfully. Until then, a write blocks
// waiting for the client's side of the handshake.
func (c *Conn) HandshakeComplete() bool { return c.done.Load() }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if err := c.handshake(); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

// ReadArrived reads the records that have arrived completely, without waiting. It must follow a
// successful Read, which returns at most one record. An error is left for the next Read.
func (c *Conn) ReadArrived(b []byte) (n int) {
	c.raw.SetNoWait(true)
	defer c.raw.SetNoWait(false)
	for n < len(b) {
		read, err := c.Conn.Read(b[n:])
		if n += read; err != nil {
			break
		}
	}
	return n
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	if err := c.handshake(); err != nil {
		return 0, err
	}
	if len(b) == 0 { // flush the bytes that TryWrite has left buffered
		return c.raw.Write(nil)
	}
	return c.Conn.Write(b)
}

// TryWrite writes as much of b as the socket accepts without waiting, and reports whether all of b has been sent. If
// not, some of the n bytes may still be buffered. The caller must then call Write to flush them, even if n is len(b).
// TryWrite returns no error; that Write reports it.
func (c *Conn) TryWrite(b []byte) (n int, sent bool) {
	if !c.HandshakeComplete() {
		return 0, false
	}
	c.raw.noWait.Store(true)
	defer c.raw.noWait.Store(false)
	for n < len(b) && !c.raw.hasUnsent() {
		written, err := c.Conn.Write(b[n:min(len(b), n+maxRecord)])
		if n += written; err != nil {
			return n, false
		}
	}
	return n, !c.raw.hasUnsent()
}

// CloseWrite shuts down the writing side of the connection.
func (c *Conn) CloseWrite() error {
	if c.HandshakeComplete() {
		if err := c.Conn.CloseWrite(); err != nil {
			return err
		}
	}
	return c.tcp.CloseWrite()
}

// Close implements net.Conn. Sending close_notify blocks if the client is not reading, so Close
// gives up after closeNotifyTimeout.
func (c *Conn) Close() error {
	timer := time.AfterFunc(closeNotifyTimeout, func() { c.tcp.Close() })
	defer timer.Stop()
	return c.Conn.Close()
}

// handshake runs the TLS handshake once. It uses a timer because the connection's deadlines belong
// to the callers of Read and Write.
func (c *Conn) handshake() error {
	c.once.Do(func() {
		timer := time.AfterFunc(handshakeTimeout, func() { c.tcp.Close() })
		defer timer.Stop()
		c.err = c.Conn.Handshake()
		c.done.Store(c.err == nil)
		if c.err != nil {
			c.port.handshakeFailed(c, c.err)
		}
	})
	return c.err
}

// handshakeFailed logs a failed handshake, and replies to a client that sent plaintext.
func (p *Port) handshakeFailed(c *Conn, err error) {
	var header tls.RecordHeaderError
	switch {
	case errors.As(err, &header) && header.Conn != nil:
		p.reject(c.tcp, p.rejections.UseTLS, "rejected plaintext client on a TLS port")
	case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed), errors.Is(err, syscall.ECONNRESET): // the client left
	default:
		p.handshakeWarning.Do(func() {
			p.log.Warn("client TLS handshake failed", "port", p.rejections.Port, "client", c.RemoteAddr().String(), "error", err)
		})
	}
}

// reject replies in plaintext and then drains the client's input, because closing a socket with
// unread data could discard the reply.
func (p *Port) reject(c *net.TCPConn, answer, why string) {
	p.protocolWarning.Do(func() { p.log.Warn(why, "port", p.rejections.Port, "client", c.RemoteAddr().String()) })
	_ = c.SetDeadline(time.Now().Add(rejectTimeout))
	if _, err := c.Write([]byte(answer)); err != nil || c.CloseWrite() != nil {
		return
	}
	_, _ = io.CopyN(io.Discard, c, maxDrainBytes)
}

// RESPRejections are the replies of a RESP port.
var RESPRejections = Rejections{
	Port:   "resp",
	UseTLS: "-ERR this port accepts only TLS; connect with TLS (redis-cli --tls)\r\n",
	NoTLS:  "-ERR this port does not use TLS; connect without it, or start the node with --tls-cert-file\r\n",
}

// HTTPRejections are the replies of an HTTP port.
var HTTPRejections = Rejections{
	Port:   "http",
	UseTLS: httpRejection("this port accepts only TLS: use https"),
	NoTLS:  httpRejection("this port does not use TLS: use http"),
}

func httpRejection(why string) string {
	return "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n" +
		`{"error":"` + why + `"}` + "\n"
}
