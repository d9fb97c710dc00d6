package api

import (
	"math"
	"testing"
)

func TestLimitsWithTiering(t *testing.T) {
	// A member whose memory holds 400, and which keeps 150 there.
	member := func(data, disk int64) Memory {
		hot := min(data, 150)
		return Memory{Room: 400 - hot, MaxData: 400 + data - hot, CacheSize: 380 + data - hot, Tier: &Tier{Data: data, Cold: data - hot, Disk: disk}}
	}
	none := MemoryLimits{Capacity: math.MaxInt64}
	for name, tt := range map[string]struct{ got, want MemoryLimits }{
		"current": {member(5000, 9000).Limits("", 5000), MemoryLimits{Capacity: 5250, Cold: 4850, Spill: 3750, CacheSize: 5230}},
		"loading": {member(0, 9000).Limits("", 5000), MemoryLimits{Capacity: 5400, Cold: 5000, Spill: 3600, CacheSize: 5380}},
		"small disk": {none.Combine(member(5000, 5100).Limits("n", 5000)),
			MemoryLimits{Capacity: 5100, Cold: 4700, CacheSize: 4845, Member: "n", ByDisk: true}},
		"beside a member without tiering": {member(5000, 9000).Limits("", 5000).Combine(Memory{Room: 1000, MaxData: 6000}.Limits("n", 5000)),
			MemoryLimits{Capacity: 5250, Cold: 4850, Spill: 750, CacheSize: 5230}},
	} {
		if tt.got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, tt.got, tt.want)
		}
	}
}
