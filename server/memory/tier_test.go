package memory

import (
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

func TestSpillingMakesRoomBetweenChecks(t *testing.T) {
	for _, tt := range []struct {
		name    string
		cluster api.MemoryLimits
		want    int64
	}{
		{"room and disk space", api.MemoryLimits{Capacity: 1100, Spill: 5000}, 1400},
		{"little disk space", api.MemoryLimits{Capacity: 1100, Spill: 50}, 1150},
		{"a voter without tiering", api.MemoryLimits{Capacity: 1100}, 1100},
		{"a full voter", api.MemoryLimits{Capacity: 990, Spill: 5000}, 990},
		{"a voter that cannot spill", api.MemoryLimits{Capacity: 1100, Spill: 5000, Thaw: 1}, 1100},
	} {
		b := HeapWatcher{cfg: Config{Tier: func() (cold, disk int64) { return 900, 10_000 }}}
		b.status.Store(&Status{Own: api.Memory{Tier: &api.Tier{Data: 1000, Cold: 600}}, Cluster: tt.cluster})
		if got := b.Limits().Capacity; got != tt.want {
			t.Errorf("%s: the capacity is %d after 300 bytes have gone cold, want %d", tt.name, got, tt.want)
		}
	}
}
