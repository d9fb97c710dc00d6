package offline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/server/certs"
)

func TestMain(m *testing.M) {
	probeTimeout = time.Minute // a busy machine must not reach it
	m.Run()
}

// newCA creates a CA and returns a function that issues a node's TLS configuration.
func newCA(t *testing.T) func(id string) *transport.TLS {
	t.Helper()
	dir := t.TempDir()
	_, err := certs.Generate(certs.GenerateOptions{Dir: dir, Nodes: []string{"n1", "n2"}, Hosts: []string{"127.0.0.1"}, Days: 1})
	must(t, err)
	return func(id string) *transport.TLS {
		file := func(name string) string { return filepath.Join(dir, name) }
		store, err := certs.Open(certs.Files{Cert: file(id + ".crt"), Key: file(id + ".key"), CA: file("ca.crt")}, certs.AuthNo, slog.New(slog.DiscardHandler))
		must(t, err)
		return &transport.TLS{Accept: store.AcceptNode, Dial: store.DialNode, NodeOf: certs.NodeOf}
	}
}

// With or without TLS on either side, a running node is found and recognized as a node.
func TestProbeAll(t *testing.T) {
	ours, foreign := newCA(t), newCA(t)
	for _, c := range []struct {
		name      string
		its, mine *transport.TLS
		id        string // expected ID; empty if unidentified
	}{
		{"both without TLS", nil, nil, "n2"},
		{"both with TLS", ours("n2"), ours("n1"), "n2"},
		{"it has TLS", ours("n2"), nil, ""},
		{"it has none", nil, ours("n1"), "n2"},
		{"certificates of another CA", ours("n2"), foreign("n1"), ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, err := transport.New(transport.Config{
				Addr: "127.0.0.1:0", Self: transport.Identity{ID: "n2", Cluster: "X"}, TLS: c.its,
				Resolve: func(string) (string, bool) { return "", false },
			})
			must(t, err)
			n.Start()
			addr := []string{n.Addr()}
			found, err := probeAll(context.Background(), datadir.Identity{NodeID: "n1"}, c.mine, addr)
			must(t, err)
			if who, ok := found[addr[0]]; !ok || who.ID != c.id || c.id == "" && !who.isNode {
				t.Errorf("found %+v, want %q", found, c.id)
			}
			must(t, n.Close())
			if found, err = probeAll(context.Background(), datadir.Identity{NodeID: "n1"}, c.mine, addr); err != nil || len(found) > 0 {
				t.Errorf("after its end: %v, %v", found, err)
			}
		})
	}
}

// A local network failure must not be taken as proof that a peer is down.
func TestNoListener(t *testing.T) {
	for _, c := range []struct {
		cause error
		want  bool
	}{
		{syscall.ECONNREFUSED, true},
		{syscall.EHOSTUNREACH, true},
		{context.DeadlineExceeded, true},
		{&net.DNSError{IsNotFound: true}, true},
		{&net.DNSError{IsTemporary: true}, false},
		{syscall.ENETUNREACH, false},
		{syscall.EPERM, false},
		{syscall.ECONNRESET, false},
	} {
		if got := noListener(fmt.Errorf("asked: %w", &net.OpError{Op: "dial", Err: c.cause})); got != c.want {
			t.Errorf("%v: %v, want %v", c.cause, got, c.want)
		}
	}
	if noListener(errors.New("something else")) || noListener(nil) {
		t.Error("a non-dial error counts as no listener")
	}
}
