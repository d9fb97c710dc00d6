package drill

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/delay"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// Regions relays the plaintext connections between nodes. It delays those between the primary region
// and the second one, and can cut them. It does not model TCP's windows or packet loss.
type Regions struct {
	tb     testing.TB
	oneWay time.Duration
	wg     sync.WaitGroup

	primary sync.Map // set of the advertised addresses in the primary region
	link    atomic.Pointer[link]
}

// link is the path between the regions, from one repair to the next.
type link struct {
	cut    atomic.Bool
	ctx    context.Context // canceled when the link is replaced
	cancel context.CancelFunc
}

// NewRegions returns two regions without nodes. The relays run until the test ends.
func NewRegions(tb testing.TB, roundTrip time.Duration) *Regions {
	r := &Regions{tb: tb, oneWay: roundTrip / 2}
	tb.Cleanup(r.wg.Wait)
	r.Heal()
	return r
}

// Place puts an unstarted node into a region, and returns the Raft address that it advertises.
func (r *Regions) Place(n *proc.Node, inPrimary bool) string {
	r.tb.Helper()
	ln, err := net.Listen("tcp", ports.Free(r.tb))
	proc.Must(r.tb, err)
	context.AfterFunc(r.tb.Context(), func() { ln.Close() })
	addr := ln.Addr().String()
	n.Flags = append(n.Flags, "--raft-advertise", addr)
	if inPrimary {
		r.primary.Store(addr, true)
	}
	r.wg.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			r.wg.Go(func() { r.relay(conn, n.Raft, inPrimary) })
		}
	})
	return addr
}

// Cut silently drops all traffic between the regions, including what is in flight.
func (r *Regions) Cut() { r.link.Load().cut.Store(true) }

// Heal ends a cut. It resets the connections between the regions, which have lost data.
func (r *Regions) Heal() {
	l := new(link)
	l.ctx, l.cancel = context.WithCancel(r.tb.Context())
	if old := r.link.Swap(l); old != nil {
		old.cancel()
	}
}

func (r *Regions) relay(dialer net.Conn, to string, toPrimary bool) {
	defer dialer.Close()
	defer context.AfterFunc(r.tb.Context(), func() { dialer.Close() })()
	hello := make([]byte, 4<<10)
	size, err := dialer.Read(hello)
	if err != nil {
		return
	}
	l, crosses := r.link.Load(), r.fromPrimary(hello[:size]) != toPrimary
	if crosses {
		defer context.AfterFunc(l.ctx, func() { dialer.Close() })()
		if time.Sleep(2 * r.oneWay); l.cut.Load() { // TCP's handshake
			_, _ = io.Copy(io.Discard, dialer)
			return
		}
	}
	target, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer target.Close()
	pass := func(dst net.Conn, src io.Reader) {
		_, _ = io.Copy(dst, src)
		dst.Close()
	}
	if crosses {
		defer context.AfterFunc(l.ctx, func() { target.Close() })()
		pass = func(dst net.Conn, src io.Reader) { r.delay(l, dst, src) }
	}
	var back sync.WaitGroup
	back.Go(func() { pass(dialer, target) })
	pass(target, io.MultiReader(bytes.NewReader(hello[:size]), dialer))
	back.Wait()
}

// fromPrimary reports whether a handshake carries the address of a node in the primary region.
func (r *Regions) fromPrimary(hello []byte) (found bool) {
	r.primary.Range(func(key, _ any) bool {
		addr := key.(string)
		found = bytes.Contains(hello, append([]byte{byte(len(addr))}, addr...))
		return !found
	})
	return found
}

// delay copies src to dst over l, and then closes dst unless l is cut.
func (r *Regions) delay(l *link, dst net.Conn, src io.Reader) {
	delay.Copy(cuttable{dst, l}, src, r.oneWay)
	if !l.cut.Load() {
		dst.Close()
	}
}

// cuttable drops what is written while its link is cut.
type cuttable struct {
	io.Writer
	link *link
}

func (c cuttable) Write(b []byte) (int, error) {
	if c.link.cut.Load() {
		return len(b), nil
	}
	return c.Writer.Write(b)
}
