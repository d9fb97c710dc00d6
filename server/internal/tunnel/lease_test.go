package tunnel

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/raftkv/raftkv/cluster/lease"
)

func TestLeaseEndsBeforeAwaitExpiryReturns(t *testing.T) {
	for name, end := range map[string]func(l *Link, far *Conn){
		"the connection ends": func(_ *Link, far *Conn) { far.Close() },
		"the tunnel ends":     func(l *Link, _ *Conn) { l.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ln := NewListener()
			defer ln.Close()
			l := ln.Loopback()
			defer l.Close()
			near, far := open(t, ln, l, Origin{})
			if far.Lease() == nil {
				t.Fatal("the connection has no lease")
			}
			awaitState(t, far.Lease(), lease.Now().Add(lease.MinLength), lease.Valid) // needs a renewal
			end(l, far)
			_, _ = io.Copy(io.Discard, near)
			near.AwaitExpiry()
			awaited := lease.Now()
			if far.Lease().State(awaited) == lease.Valid {
				t.Error("the lease is still valid")
			}
			awaitState(t, far.Lease(), awaited, lease.Expired)
		})
	}
}

func awaitState(t *testing.T, l *lease.Lease, at lease.Time, want lease.State) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); l.State(at) != want; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("got state %d, want %d", l.State(at), want)
		}
	}
}

func TestOlderRouterHasNoLease(t *testing.T) {
	ln := NewListener()
	defer ln.Close()
	near, far := net.Pipe()
	go ln.Serve(far)
	session, err := yamux.Client(newWire(near), config())
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	for id := range int64(2) {
		if _, c := open(t, ln, &Link{session: session}, Origin{ID: id}); c.Lease() != nil || c.Origin.ID != id {
			t.Errorf("got lease %v and origin %v, want no lease and ID %d", c.Lease(), c.Origin, id)
		}
	}
}
