package peer

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

const mib = 1 << 20

func TestLimitsOfDownMember(t *testing.T) {
	plain := api.Memory{Room: -5, WriteRate: 7, Critical: true, MaxData: 100 * mib, CacheSize: 95 * mib, MaxFootprint: 100 * mib}
	older, tiered := plain, plain
	older.MaxFootprint, tiered.Tier = 0, &api.Tier{Disk: 1000 * mib, Blocked: true}
	for _, tt := range []struct {
		name                      string
		report                    api.Memory
		data, whole, pinned, want int64 // in MiB
	}{
		{"empty", plain, 0, 0, 0, 100},
		{"older binary", older, 50, 50, 0, 100},
		{"overhead that it has not seen", plain, 51, 102, 0, 51},
		{"values that can go cold", tiered, 500, 500, 2, 600},
		{"values that cannot", tiered, 500, 500, 112, 490},
		{"its disk", tiered, 990, 990, 2, 1000},
	} {
		var cs Capacities
		cs.record("n2", &tt.report, 0)
		cs.setUsage(dataUsage{tt.data * mib, tt.whole * mib, tt.pinned * mib}, 1)
		c, usage, _ := cs.get("n2", tt.data*mib)
		if got := usage.limits("n2", c); got.Capacity/mib != tt.want || got.Critical || got.WriteRate != 0 || got.Thaw != 0 {
			t.Errorf("%s: got %+v, want only a capacity of %d MiB", tt.name, got, tt.want)
		}
	}
}

func TestDownMemberStopsCounting(t *testing.T) {
	var first, next Capacities
	all, report := func(string) bool { return true }, &api.Memory{MaxData: 100 * mib, MaxFootprint: 100 * mib}
	check := func(when string, want time.Duration) {
		t.Helper()
		if c, _, known := next.get("n2", 0); !known || countsFor(c) != want {
			t.Errorf("%s: got %+v, want it to count for %s", when, c, want)
		}
	}
	first.record("n2", report, 0)
	first.advance(api.VoterGrace-time.Minute, all, all)
	next.Adopt(first.down())
	check("on a node that has never heard from it", time.Minute)
	next.advance(2*time.Minute, all, all)
	next.Adopt(first.down())
	check("after the grace period", 0)
	next.record("n2", report, 0)
	next.setUsage(dataUsage{data: 200 * mib, whole: 200 * mib}, 1)
	check("after a response", api.VoterGrace)
	next.record("n2", report, 0)
	check("after a response with too little memory", 0)
	if got := next.advance(0, func(string) bool { return false }, all); len(got) != 0 {
		t.Errorf("got %v after its removal", got)
	}
}
