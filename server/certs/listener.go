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
)

const (
	// handshakeTime is how long a client may take for its handshake.
	handshakeTime = 10 * time.Second
	// refuseTime is how long a client that uses the wrong protocol has to read the refusal.
	refuseTime  = 200 * time.Millisecond
	refuseBytes = 64 << 10
	// farewellTime is how long Close may take to send TLS's closing message.
	farewellTime = 20 * time.Millisecond
	// warnEvery is the time between two warnings of the same kind, so that clients cannot
	// fill the log.
	warnEvery = time.Minute
)

// Words are a port's plaintext answers to clients that use the wrong protocol.
type Words struct {
	Port string // the port's name in the log
	// UseTLS answers plaintext on a TLS port, NoTLS answers TLS on a plaintext port.
	UseTLS, NoTLS string
}

// Port is a listener for clients, with TLS or without.
type Port struct {
	*net.TCPListener
	tls   *tls.Config // nil for plaintext
	words Words
	log   *slog.Logger
	wrong sparing // limits warnings of clients that use the wrong protocol
	cert  sparing // limits warnings of failed handshakes
}

// NewPort makes a Port of a listener. It uses TLS unless config is nil.
func NewPort(ln *net.TCPListener, config *tls.Config, words Words, log *slog.Logger) *Port {
	return &Port{TCPListener: ln, tls: config, words: words, log: log}
}

// Accept returns a connection at once. The first read or write does the TLS handshake.
func (p *Port) Accept() (net.Conn, error) {
	c, err := p.AcceptTCP()
	if err != nil {
		return nil, err
	}
	if p.tls == nil {
		return &plainConn{Conn: rawconn.New(c), port: p}, nil
	}
	return &Conn{Conn: tls.Server(rawconn.New(c), p.tls), tcp: c, port: p}, nil
}

// plainConn is a client's connection without TLS.
type plainConn struct {
	*rawconn.Conn
	port  *Port
	heard bool // something was read; only the reader uses this field
}

// Read implements net.Conn.
func (c *plainConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.heard || n == 0 {
		return n, err
	}
	if err := c.Vet(b[:n]); err != nil {
		return 0, err
	}
	return n, err
}

// Vet refuses the client if its first bytes are those of a TLS handshake: its record type, then
// major version 3. Who reads them from the socket, and not with Read, calls it.
func (c *plainConn) Vet(first []byte) error {
	c.heard = true
	if bytes.HasPrefix(first, []byte{0x16, 0x03}) {
		c.port.refuse(c.TCPConn, c.port.words.NoTLS, "a client uses TLS on a port without TLS")
		return errWrongLanguage
	}
	return nil
}

var errWrongLanguage = errors.New("TLS on a plaintext port, or plaintext on a TLS port")

// Conn is a client's connection with TLS.
type Conn struct {
	*tls.Conn
	tcp  *net.TCPConn
	port *Port
	once sync.Once
	err  error // the handshake's; set within once
	done atomic.Bool
}

// TCP returns the TCP connection below TLS, for its socket options.
func (c *Conn) TCP() *net.TCPConn { return c.tcp }

// Shaken reports whether the handshake is done. Until then a write waits for the client.
func (c *Conn) Shaken() bool { return c.done.Load() }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if err := c.shake(); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	if err := c.shake(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// CloseWrite closes this side's half of the connection.
func (c *Conn) CloseWrite() error {
	if c.Shaken() {
		if err := c.Conn.CloseWrite(); err != nil {
			return err
		}
	}
	return c.tcp.CloseWrite()
}

// Close implements net.Conn. TLS sends a closing message, which waits if the client does
// not read. Close gives it little time, because its caller must not wait.
func (c *Conn) Close() error {
	late := time.AfterFunc(farewellTime, func() { c.tcp.Close() })
	defer late.Stop()
	return c.Conn.Close()
}

// shake does the handshake once. A timer limits it, because the connection's deadlines
// belong to the callers of Read and Write.
func (c *Conn) shake() error {
	c.once.Do(func() {
		late := time.AfterFunc(handshakeTime, func() { c.tcp.Close() })
		defer late.Stop()
		c.err = c.Conn.Handshake()
		c.done.Store(c.err == nil)
		if c.err != nil {
			c.port.explain(c, c.err)
		}
	})
	return c.err
}

// explain logs why a handshake failed. It answers a client that uses plaintext.
func (p *Port) explain(c *Conn, err error) {
	var header tls.RecordHeaderError
	switch {
	case errors.As(err, &header) && header.Conn != nil:
		p.refuse(c.tcp, p.words.UseTLS, "a client uses plaintext on a TLS port")
	case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed), errors.Is(err, syscall.ECONNRESET): // the client left
	case p.cert.may():
		p.log.Warn("a client's TLS handshake failed", "port", p.words.Port, "client", c.RemoteAddr().String(), "error", err)
	}
}

// refuse answers in plaintext. Then it reads the rest of the client's input, because
// closing a socket with unread input would lose the answer.
func (p *Port) refuse(c *net.TCPConn, answer, why string) {
	if p.wrong.may() {
		p.log.Warn(why, "port", p.words.Port, "client", c.RemoteAddr().String())
	}
	_ = c.SetDeadline(time.Now().Add(refuseTime))
	if _, err := c.Write([]byte(answer)); err != nil || c.CloseWrite() != nil {
		return
	}
	_, _ = io.CopyN(io.Discard, c, refuseBytes)
}

// sparing limits how often something is logged.
type sparing struct{ last atomic.Int64 }

func (s *sparing) may() bool {
	now, last := time.Now().UnixNano(), s.last.Load()
	return (last == 0 || now-last >= int64(warnEvery)) && s.last.CompareAndSwap(last, now)
}

// RESPWords are the answers of a port for Redis clients.
var RESPWords = Words{
	Port:   "resp",
	UseTLS: "-ERR this port accepts only TLS; connect with TLS (redis-cli --tls)\r\n",
	NoTLS:  "-ERR this port does not use TLS; connect without it, or start the node with --tls-cert-file\r\n",
}

// HTTPWords are the answers of a port for HTTP.
var HTTPWords = Words{
	Port:   "http",
	UseTLS: httpRefusal("this port accepts only TLS: use https"),
	NoTLS:  httpRefusal("this port does not use TLS: use http"),
}

func httpRefusal(why string) string {
	var b bytes.Buffer
	b.WriteString("HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n")
	b.WriteString(`{"error":"` + why + `"}` + "\n")
	return b.String()
}
