package membership

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/transport"
)

func TestWhoBootstraps(t *testing.T) {
	type answers = []*transport.Peer
	fresh := func(id string) *transport.Peer { return &transport.Peer{ID: id, Addr: id + ":1"} }
	n3, n4, silent := fresh("n3"), fresh("n4"), &transport.Peer{}
	for _, tt := range []struct {
		name, seed string
		expect     int
		by         answers
		ipv6       answers
		want       bool
	}{
		{"a larger id", "n3:1", 0, answers{n3}, nil, true},
		{"a smaller id", "n1:1", 0, answers{fresh("n1")}, nil, false},
		{"no node", "n3:1", 0, answers{silent}, nil, false},
		{"a member of a cluster", "n3:1", 0, answers{{ID: "n3", Addr: "n3:1", Cluster: "x"}}, nil, false},
		{"a node that accepted this node's invitation", "n3:1", 0, answers{{ID: "n3", Addr: "n3:1", Cluster: "mine"}}, nil, true},
		{"one of several behind a name", "kv:1", 0, answers{n3}, nil, false},
		{"a node that listens on IPv4 alone", "n3:1", 0, answers{n3}, answers{silent}, true},
		{"all that are expected", "kv:1", 3, answers{nil, n3, n4}, nil, true},
		{"all, and DNS lacks this node", "kv:1", 3, answers{n3, n4}, nil, true},
		{"too few", "kv:1", 3, answers{nil, n3}, nil, false},
		{"one node at two addresses", "kv:1", 3, answers{nil, n3}, answers{n3}, false},
		{"too many", "kv:1", 2, answers{nil, n3, n4}, nil, false},
		{"enough, and a silent one", "kv:1", 3, answers{n3, n4, silent}, nil, false},
		{"enough, and one comes first", "kv:1", 3, answers{fresh("n1"), n3}, nil, false},
	} {
		s := seed{name: tt.seed}
		s.ips = append(slices.Repeat([]netip.Addr{netip.IPv4Unspecified()}, len(tt.by)), slices.Repeat([]netip.Addr{netip.IPv6Loopback()}, len(tt.ipv6))...)
		c := seedSurvey{me: datadir.Identity{NodeID: "n2", UUID: "mine"}, addr: "n2:1", expect: tt.expect}
		c.add(s, slices.Concat(tt.by, tt.ipv6))
		if got := len(c.bootstrapPeers()) > 0; got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}

// An ambiguous seed may hide more nodes, even if another seed names a node exactly.
func TestAmbiguousSeedPreventsBootstrap(t *testing.T) {
	one := []netip.Addr{netip.IPv4Unspecified()}
	for _, tt := range []struct {
		name string
		seed seed
		want bool
	}{
		{"this node by its longer name", seed{name: "n2.kv:1", ips: one}, true},
		{"a name that has only this node so far", seed{name: "kv:1", ips: one}, false},
		{"an SRV record", seed{name: "n2:1", ips: one, fromSRV: true}, false},
		{"a name without an address", seed{name: "n4:1"}, false},
	} {
		c := seedSurvey{me: datadir.Identity{NodeID: "n2"}, addr: "n2:1"}
		c.add(seed{name: "n3:1", ips: one}, []*transport.Peer{{ID: "n3", Addr: "n3:1"}})
		c.add(tt.seed, make([]*transport.Peer, len(tt.seed.ips)))
		if got := len(c.bootstrapPeers()) > 0; got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestSameAddress(t *testing.T) {
	for _, tt := range []struct {
		a, b string
		want bool
	}{
		{"kv-0.kv:8000", "kv-0.kv.default.svc.cluster.local:8000", true},
		{"kv-0.KV.default:8000", "kv-0.kv:8000", true},
		{"kv-0.kv:8000", "kv-0.kv:8001", false},
		{"kv-1.kv:8000", "kv-10.kv:8000", false},
		{"kv:8000", "kv-0.kv.default:8000", false},
		{"10.0.0.1:8000", "10.0.0.1:8000", true},
		{"10.0.0.1:8000", "10.0.0.11:8000", false},
		{"[::1]:8000", "[::1]:8000", true},
		{"", "a:1", false},
	} {
		if got := sameAddress(tt.a, tt.b); got != tt.want {
			t.Errorf("%q and %q: %v, want %v", tt.a, tt.b, got, tt.want)
		}
	}
}
