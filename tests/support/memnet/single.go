package memnet

import "net"

// Single returns a listener that yields nc, and is closed from then on.
func Single(nc net.Conn) net.Listener { return &single{nc: nc, addr: nc.LocalAddr()} }

type single struct {
	nc   net.Conn // nil once accepted
	addr net.Addr
}

func (l *single) Accept() (net.Conn, error) {
	nc := l.nc
	if l.nc = nil; nc == nil {
		return nil, net.ErrClosed
	}
	return nc, nil
}

func (l *single) Close() error   { return nil }
func (l *single) Addr() net.Addr { return l.addr }
