package tunnel

import (
	"encoding/binary"
	"io"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/raftkv/raftkv/cluster/lease"
)

// The first stream of a tunnel renews its lease. The accepting end sends its current time, and the dialing end answers
// with the lease's new deadline. This exchange repeats until the tunnel ends. An older binary treats the stream as an
// idle client, and never sends its time.

// leaseOrigin marks that stream.
var leaseOrigin = Origin{ID: -1, Addr: "lease"}

// Lease returns the lease under which the writes of an accepted connection must be proposed. It is nil if the peer is an older
// binary.
func (c *Conn) Lease() *lease.Lease { return c.lease }

// AwaitExpiry waits until the Lease at the other end of c has expired. Call it after Read has reported the end of the
// connection. By then, either the peer has sealed that Lease, or the tunnel has ended and carries no more renewals.
func (c *Conn) AwaitExpiry() { time.Sleep(lease.Until(lease.Time(c.link.granted.Load()))) }

// grant renews the lease until the tunnel ends.
func (l *Link) grant(stream *yamux.Stream) {
	stamp, err := readTime(stream)
	for g := lease.NewGrantor(stamp, lease.Now()); err == nil; {
		now := lease.Now()
		g.Ask(now)
		deadline := g.Grant(nil, now)
		l.granted.Store(int64(g.Granted()))
		if stamp, err = exchange(stream, deadline); err != nil {
			l.Close() // without renewals, the writes in the tunnel would wait forever
			return
		}
		g.Observe(stamp, lease.Now())
		select {
		case <-time.After(lease.RenewInterval):
		case <-l.Done():
			return
		}
	}
}

// acceptLease returns the lease of a tunnel once it has its first deadline, and keeps extending it.
func acceptLease(stream *yamux.Stream) *lease.Lease {
	l := lease.New()
	extend := func() bool {
		deadline, err := exchange(stream, lease.Now())
		if err != nil {
			l.Seal()
			return false
		}
		l.Extend(deadline)
		return true
	}
	if extend() {
		go func() {
			for extend() {
			}
		}()
	}
	return l
}

// exchange sends t, and returns the next time that the peer sends.
func exchange(stream *yamux.Stream, t lease.Time) (lease.Time, error) {
	if _, err := stream.Write(binary.BigEndian.AppendUint64(nil, uint64(t))); err != nil {
		return 0, err
	}
	return readTime(stream)
}

func readTime(r io.Reader) (lease.Time, error) {
	var b [8]byte
	_, err := io.ReadFull(r, b[:])
	return lease.Time(binary.BigEndian.Uint64(b[:])), err
}
