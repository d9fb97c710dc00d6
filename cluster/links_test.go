package cluster

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// world is a set of regions. Traffic between two regions is delayed, and can be cut.
type world struct {
	t         *testing.T
	roundTrip atomic.Int64 // a time.Duration
	regions   sync.Map     // *region by Raft address
}

// region is a set of nodes without delay between them.
type region struct {
	world *world
	cut   atomic.Bool // traffic to and from the other regions is held back
}

func newWorld(t *testing.T, roundTrip time.Duration) *world {
	w := &world{t: t}
	w.roundTrip.Store(int64(roundTrip))
	return w
}

func (w *world) oneWay() time.Duration { return time.Duration(w.roundTrip.Load() / 2) }

func (w *world) newRegion() *region { return &region{world: w} }

// newNode returns a node in r that is not started yet.
func (r *region) newNode(id string) *testNode {
	tn := newNode(r.world.t, id)
	tn.region = r
	r.world.regions.Store(tn.addr, r)
	return tn
}

func (r *region) dial(ctx context.Context, proto, addr string) (net.Conn, error) {
	other, _ := r.world.regions.Load(addr)
	if other == nil || other == r {
		return network.Dial(ctx, proto, addr)
	}
	isCut := func() bool { return r.world.t.Context().Err() == nil && (r.cut.Load() || other.(*region).cut.Load()) }
	for time.Sleep(2 * r.world.oneWay()); isCut(); time.Sleep(r.world.oneWay()) {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	remote, err := network.Dial(ctx, proto, addr)
	if err != nil {
		return nil, err
	}
	near, far, err := connPair()
	if err != nil {
		remote.Close()
		return nil, err
	}
	r.world.carry(remote, far, isCut)
	r.world.carry(far, remote, isCut)
	return near, nil
}

func connPair() (a, b net.Conn, err error) {
	l, err := network.Listen("tcp", freeAddr())
	if err != nil {
		return nil, nil, err
	}
	defer l.Close()
	if a, err = network.Dial(context.Background(), "tcp", l.Addr().String()); err == nil {
		b, err = l.Accept()
	}
	return a, b, err
}

// carry copies src to dst with the world's delay. Once the test has ended, it no longer waits.
func (w *world) carry(dst, src net.Conn, isCut func() bool) {
	type packet struct {
		data []byte // nil for the end of the stream
		due  time.Time
	}
	packets := make(chan *packet, 4096)
	wait := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-w.t.Context().Done():
		}
	}
	go func() {
		defer close(packets)
		for buf := make([]byte, 64<<10); ; {
			n, err := src.Read(buf)
			if err != nil {
				packets <- &packet{nil, time.Now().Add(w.oneWay())}
				return
			}
			packets <- &packet{slices.Clone(buf[:n]), time.Now().Add(w.oneWay())}
		}
	}()
	go func() {
		defer dst.Close()
		for p := range packets {
			for wait(time.Until(p.due)); isCut(); {
				wait(w.oneWay())
			}
			if _, err := dst.Write(p.data); err != nil {
				src.Close()
			}
		}
	}()
}
