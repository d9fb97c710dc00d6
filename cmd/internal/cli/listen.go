package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
)

func listen(flag, addr string) (*net.TCPListener, error) {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, explainListen(flag, addr, err)
	}
	return ln.(*net.TCPListener), nil
}

// explainListen turns a listen error into a message that suggests a fix. flag names the setting for
// addr.
func explainListen(flag, addr string, err error) error {
	var dns *net.DNSError
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%s is already in use: stop the process that is using it, or choose another port with %s HOST:PORT", addr, flag)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%s is not an address of this machine: choose a local address with %s HOST:PORT", addr, flag)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("cannot listen on %s: permission denied; choose a port above 1023 with %s HOST:PORT", addr, flag)
	case errors.As(err, &dns):
		return fmt.Errorf("cannot resolve the host in %s: check %s", addr, flag)
	}
	return fmt.Errorf("cannot listen on %s: %w (choose another address with %s)", addr, err, flag)
}

// isUnavailable reports whether a listen error means that this machine lacks the address or its
// protocol.
func isUnavailable(err error) bool {
	return errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT) || errors.Is(err, syscall.EPROTONOSUPPORT)
}

// An idleListener stands in for a port that is not opened. Accept blocks until Close.
type idleListener struct {
	closed chan struct{}
	once   sync.Once
}

func newIdleListener() net.Listener { return &idleListener{closed: make(chan struct{})} }

func (l *idleListener) Accept() (net.Conn, error) {
	<-l.closed
	return nil, net.ErrClosed
}

func (l *idleListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *idleListener) Addr() net.Addr { return noAddr{} }

type noAddr struct{}

func (noAddr) Network() string { return "tcp" }
func (noAddr) String() string  { return "none" }

var errNoRaftPort = errors.New("this node has no Raft port: restart it with --raft-addr HOST:PORT")

// listenRaft binds the Raft port, unless the node runs without one.
func (p *process) listenRaft(network, addr string) (net.Listener, error) {
	if p.cfg.Redis.NoRaft {
		return newIdleListener(), nil
	}
	return net.Listen(network, addr)
}

// dialRaft connects to a peer. A node without a Raft port must not gain peers, which could never
// reach it.
func (p *process) dialRaft(ctx context.Context, network, addr string) (net.Conn, error) {
	if p.cfg.Redis.NoRaft {
		return nil, errNoRaftPort
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// advertisedAddr returns advertise, with port 0 replaced by the port that ln is bound to.
func advertisedAddr(advertise string, ln net.Listener) string {
	host, port, err := net.SplitHostPort(advertise)
	if err != nil || port != "0" {
		return advertise
	}
	_, chosen, err := net.SplitHostPort(ln.Addr().String())
	if err != nil {
		return advertise
	}
	return net.JoinHostPort(host, chosen)
}
