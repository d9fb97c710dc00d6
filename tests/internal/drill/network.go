package drill

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// A Network proxies the plaintext connections between nodes, and can drop their traffic as a firewall
// does: silently.
type Network struct {
	nodes   []*proc.Node
	dropped sync.Map // set of routes
	wg      sync.WaitGroup
}

// A route stands for the connections that one node opens to another.
type route struct{ from, to *proc.Node }

// NewNetwork places a proxy in front of each of the unstarted nodes, until the test ends.
func NewNetwork(tb testing.TB, nodes []*proc.Node) *Network {
	tb.Helper()
	nw, ctx := &Network{nodes: nodes}, tb.Context()
	tb.Cleanup(nw.wg.Wait)
	for _, n := range nodes {
		ln, err := net.Listen("tcp", ports.Free(tb))
		proc.Must(tb, err)
		context.AfterFunc(ctx, func() { ln.Close() })
		n.Flags = append(n.Flags, "--raft-advertise", ln.Addr().String())
		nw.wg.Go(func() {
			for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
				nw.wg.Go(func() { nw.proxy(ctx, conn, n) })
			}
		})
	}
	return nw
}

// Drop permanently discards the traffic on the connections that from opens to to, old and new.
func (nw *Network) Drop(from, to *proc.Node) { nw.dropped.Store(route{from, to}, true) }

func (nw *Network) proxy(ctx context.Context, dialer net.Conn, to *proc.Node) {
	defer dialer.Close()
	defer context.AfterFunc(ctx, func() { dialer.Close() })()
	handshake := make([]byte, 4<<10)
	size, err := dialer.Read(handshake)
	if err != nil {
		return
	}
	r := route{to: to}
	for _, n := range nw.nodes {
		if n != to && bytes.Contains(handshake[:size], []byte(n.ID)) {
			r.from = n
		}
	}
	target, err := net.Dial("tcp", to.Raft)
	if err != nil {
		return
	}
	defer target.Close()
	nw.wg.Go(func() {
		_, _ = io.Copy(filter{nw, r, dialer}, target)
		if !nw.isDropped(r) {
			dialer.Close()
		}
	})
	_, _ = io.Copy(filter{nw, r, target}, io.MultiReader(bytes.NewReader(handshake[:size]), dialer))
}

func (nw *Network) isDropped(r route) bool {
	_, dropped := nw.dropped.Load(r)
	return dropped
}

// filter is a writer that discards its input once the route is dropped.
type filter struct {
	network *Network
	route   route
	out     io.Writer
}

func (f filter) Write(b []byte) (int, error) {
	if f.network.isDropped(f.route) {
		return len(b), nil
	}
	return f.out.Write(b)
}
