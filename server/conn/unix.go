package conn

import (
	"net"
	"net/netip"
	"strings"
)

// UnixListener accepts clients on a Unix domain socket, which must be bound to an absolute path.
// As in Redis, both ends of a connection have the address PATH:0.
type UnixListener struct{ *net.UnixListener }

// Accept implements net.Listener.
func (ln UnixListener) Accept() (net.Conn, error) {
	c, err := ln.AcceptUnix()
	if err != nil {
		return nil, err
	}
	return &unixConn{c, &net.UnixAddr{Net: "unix", Name: ln.Addr().String() + ":0"}}, nil
}

type unixConn struct {
	*net.UnixConn
	addr net.Addr
}

func (c *unixConn) LocalAddr() net.Addr  { return c.addr }
func (c *unixConn) RemoteAddr() net.Addr { return c.addr }

// IsUnix reports whether a client address belongs to a UnixListener.
func IsUnix(addr string) bool { return strings.HasPrefix(addr, "/") }

// IsLocal reports whether a client address is a loopback address or a Unix domain socket.
func IsLocal(addr string) bool {
	ap, err := netip.ParseAddrPort(addr)
	return err == nil && ap.Addr().Unmap().IsLoopback() || IsUnix(addr)
}
