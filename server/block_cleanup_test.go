package server

import (
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/session"
)

// unwritableListener accepts connections on which every write fails.
type unwritableListener struct{ net.Listener }

func (l unwritableListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return unwritableConn{c}, err
}

type unwritableConn struct{ net.Conn }

func (unwritableConn) Write([]byte) (int, error) { return 0, errors.New("broken pipe") }

// A client that vanishes just before its SAVE blocks must not leave the save marked as running.
func TestSaveAfterFailedFlush(t *testing.T) {
	s := newTestServer(t)
	s.fake.set(func(f *fake) { f.admin = func(string, ...string) error { return nil } })
	ln := listen(t)
	go s.ServeAt(session.Port{}, unwritableListener{ln})
	conn, err := connect(t, ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	gone := &client{t: t, conn: conn}
	gone.send("PING\r\nSAVE\r\n")
	gone.expectEOF()
	until(t, "the end of the session", func() bool { return s.shared.Clients.Len() == 0 })
	s.dial().roundTrip("SAVE\r\n", "+OK\r\n")
}

// A blocking command releases the input buffer, but RAFT.READ still needs its own arguments.
func TestSlowlogOfWrappedBlockingRead(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("CONFIG SET slowlog-log-slower-than 0\r\n", "+OK\r\n")
	c.roundTrip("RAFT.READ LOCAL XREAD BLOCK 1 STREAMS s $\r\n", "*-1\r\n")
	c.roundTrip("PING\r\n", "+PONG\r\n")
	if got := localDo(t, s, "SLOWLOG", "GET"); strings.Contains(got, "*8\r\n$0\r\n") {
		t.Errorf("SLOWLOG GET = %q, which has an entry with cleared arguments", got)
	}
}
