// Package memnet is an in-memory stand-in for TCP. Its goroutines block only on sync.Cond, so a
// testing/synctest bubble can advance its clock while they wait. It opens no sockets. A Network has no
// latency or packet loss, and a Fabric adds them.
package memnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
)

// Network is a set of listeners by address. The zero value is ready to use. Several bubbles may
// share a Network, provided that each dials only its own listeners.
type Network struct {
	mu        sync.Mutex
	listeners map[netip.AddrPort]*listener // guarded by mu
	issued    uint32                       // guarded by mu; the number of addresses handed out
}

// FreeAddr returns a loopback address that the Network has not handed out before.
func (n *Network) FreeAddr() string { return n.freeAddr().String() }

func (n *Network) freeAddr() netip.AddrPort {
	const firstPort, ports = 10000, 50000
	n.mu.Lock()
	defer n.mu.Unlock()
	n.issued++
	host := 1 + n.issued/ports
	ip := netip.AddrFrom4([4]byte{127, byte(host >> 16), byte(host >> 8), byte(host)})
	return netip.AddrPortFrom(ip, uint16(firstPort+n.issued%ports))
}

// Listen is like net.Listen. addr is ip:port or localhost:port; with port 0 the listener gets a
// free address. If addr is taken, the error matches syscall.EADDRINUSE.
func (n *Network) Listen(_, addr string) (net.Listener, error) {
	at, err := parse(addr)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	if at.Port() == 0 {
		at = n.freeAddr()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[at] != nil {
		return nil, opError("listen", at, os.NewSyscallError("bind", syscall.EADDRINUSE))
	}
	if n.listeners == nil {
		n.listeners = make(map[netip.AddrPort]*listener)
	}
	l := &listener{network: n, addr: at, changed: sync.NewCond(&n.mu)}
	n.listeners[at] = l
	return l, nil
}

// Dial is like net.Dialer's DialContext. As with TCP, it succeeds before the listener accepts. If
// nothing listens at addr, the error matches syscall.ECONNREFUSED.
func (n *Network) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	at, err := parse(addr)
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[at]
	if l == nil {
		return nil, opError("dial", at, os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	l.dialed++
	from := netip.AddrPortFrom(at.Addr(), uint16(60000+l.dialed%5000))
	up, down := newPipe(), newPipe()
	l.backlog = append(l.backlog, &conn{in: up, out: down, local: at, remote: from})
	l.changed.Broadcast()
	return &conn{in: down, out: up, local: from, remote: at}, nil
}

func parse(addr string) (netip.AddrPort, error) {
	if port, ok := strings.CutPrefix(addr, "localhost:"); ok {
		addr = "127.0.0.1:" + port
	}
	return netip.ParseAddrPort(addr)
}

func opError(op string, addr netip.AddrPort, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: net.TCPAddrFromAddrPort(addr), Err: err}
}

// listener implements net.Listener. network.mu guards the fields below changed.
type listener struct {
	network *Network
	addr    netip.AddrPort
	changed *sync.Cond

	backlog []*conn // dialed, but not accepted yet
	dialed  int
	closed  bool
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

// enqueue offers c to Accept, and reports false if the listener is closed.
func (l *listener) enqueue(c *conn) bool {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if !l.closed {
		l.backlog = append(l.backlog, c)
		l.changed.Broadcast()
	}
	return !l.closed
}

func (l *listener) Accept() (net.Conn, error) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	for len(l.backlog) == 0 {
		if l.closed {
			return nil, opError("accept", l.addr, net.ErrClosed)
		}
		l.changed.Wait()
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

// Close frees the address and closes the connections that were not accepted.
func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.closed {
		return opError("close", l.addr, net.ErrClosed)
	}
	for _, c := range l.backlog {
		c.Close()
	}
	l.closed, l.backlog = true, nil
	delete(l.network.listeners, l.addr)
	l.changed.Broadcast()
	return nil
}
