package tunnel

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func open(t *testing.T, ln *Listener, l *Link, o Origin) (near, far *Conn) {
	t.Helper()
	near, err := l.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return near, accepted.(*Conn)
}

func TestConnBehavesLikeASocket(t *testing.T) {
	ln := NewListener()
	defer ln.Close()
	l := ln.Loopback()
	origin := Origin{ID: 7, Addr: "192.0.2.1:5"}
	near, far := open(t, ln, l, origin)
	if far.Origin != origin || far.RemoteAddr().String() != origin.Addr || !far.Local() || l.Clients() != 1 {
		t.Errorf("got origin %v at %v and %d clients, want %v and 1", far.Origin, far.RemoteAddr(), l.Clients(), origin)
	}
	far.SetReadDeadline(time.Unix(1, 0))
	if _, err := far.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after the deadline: got %v, want %v", err, os.ErrDeadlineExceeded)
	}
	far.SetReadDeadline(time.Time{})

	near.Hangup()
	if _, err := far.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("after Hangup: got %v, want EOF", err)
	}
	io.WriteString(far, "last")
	far.Close()
	if got, err := io.ReadAll(near); string(got) != "last" || err != nil {
		t.Errorf("got %q, %v; want the peer's last words", got, err)
	}
	if _, err := near.Write([]byte("x")); !errors.Is(err, ErrNotSent) {
		t.Errorf("write after the end: got %v, want %v", err, ErrNotSent)
	}
	if near.Close(); l.Clients() != 0 {
		t.Errorf("got %d clients after Close, want 0", l.Clients())
	}
}

func TestUnreadConnStallsNoOther(t *testing.T) {
	ln := NewListener()
	defer ln.Close()
	l := ln.Loopback()
	slow, flooding := open(t, ln, l, Origin{})
	flooded := make(chan error)
	go func() {
		_, err := flooding.Write(make([]byte, 8<<20))
		flooded <- err
	}()
	near, far := open(t, ln, l, Origin{})
	for range 100 {
		io.WriteString(far, "x")
		if _, err := near.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	slow.Discard()
	if err := <-flooded; err != nil {
		t.Errorf("writing to a discarded connection: got %v, want no error", err)
	}
}

func TestSilentPeerEndsTheLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go io.Copy(io.Discard, far)
		start := time.Now()
		<-NewLink(near).Done()
		if got := time.Since(start); got != silenceTimeout {
			t.Errorf("got the end after %v, want %v", got, silenceTimeout)
		}
		time.Sleep(time.Second) // yamux's last ping
	})
}
