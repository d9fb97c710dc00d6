package realredis

import (
	"net"
	"testing"

	"github.com/raftkv/raftkv/tests/support/ports"
)

// Must fails the test on any error, including ErrUnavailable.
func Must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// Run starts a server that runs until the test ends.
func (ref *Reference) Run(tb testing.TB, flags ...string) *Server {
	tb.Helper()
	s, err := ref.Start(flags...)
	Must(tb, err)
	tb.Cleanup(s.Stop)
	return s
}

// Listen is like Run, but the server also listens on a TCP port.
func (ref *Reference) Listen(tb testing.TB, flags ...string) *Server {
	tb.Helper()
	addr := ports.Free(tb)
	host, port, _ := net.SplitHostPort(addr)
	s := ref.Run(tb, append([]string{"--bind", host, "--port", port}, flags...)...)
	s.Addr = addr
	return s
}

// Client returns a connection that is closed when the test ends.
func (r *Server) Client(tb testing.TB) *Conn {
	tb.Helper()
	c, err := r.Dial()
	Must(tb, err)
	tb.Cleanup(c.Close)
	return c
}
