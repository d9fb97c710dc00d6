package diagnosis

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/shard"
)

func TestUpgradePending(t *testing.T) {
	risen := Sharding{Group: "g2", GroupStatus: shard.Active, Groups: []Group{{Status: shard.Active, Version: 13}}}
	for _, tt := range []struct {
		name     string
		version  uint64
		other    Node
		sharding Sharding
		want     string
	}{
		{"pending", 12, Node{KnownVersion: 13}, Sharding{}, "12 to 13 is not finalized. Finalizing makes a transaction"},
		{"finalized", 13, Node{KnownVersion: 13, RequiredVersion: 13}, Sharding{}, ""},
		{"older binary", 12, Node{}, Sharding{}, ""},
		{"one directory", 12, Node{KnownVersion: 13, RequiredVersion: 13}, Sharding{}, "partly finalized"},
		{"one group", 12, Node{}, risen, "partly finalized"},
		{"waiting group", 12, Node{KnownVersion: 13}, Sharding{Group: "g2", GroupStatus: shard.Waiting}, ""},
	} {
		r := Report{Cluster: Cluster{Version: tt.version, Sharding: tt.sharding, Members: []Member{{Node: &Node{KnownVersion: 13}}, {Node: &tt.other}}}}
		r.checkUpgrade()
		if got := r.String(); strings.Contains(got, "NOTICE [upgrade-pending]") != (tt.want != "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
