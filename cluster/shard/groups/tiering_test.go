package groups

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
)

func TestPlanCheckCountsDiskWithTiering(t *testing.T) {
	const gb = 1 << 30
	disk := func(free int64) []api.MemberResources {
		return []api.MemberResources{{ID: "n", Disk: api.DiskSpace{Total: 100 * gb, Free: free, Capacity: 33 * gb}}}
	}
	for _, tt := range []struct {
		target    api.Resources
		spillable float64
		version   uint64
		want      string
	}{
		{api.Resources{Capacity: 33 * gb, Memory: gb, Members: disk(99 * gb)}, 0.95, feature.ColdValues, ""},
		{api.Resources{Capacity: 33 * gb, Memory: gb, Members: disk(99 * gb)}, 0.5, feature.ColdValues, "about 5.0 GiB that cannot go cold"},
		{api.Resources{Capacity: 33 * gb, Memory: gb, Members: disk(25 * gb)}, 0.95, feature.ColdValues, "needs 5.0 GiB more disk space"},
		{api.Resources{Capacity: 8 * gb, Memory: gb}, 0.95, feature.ColdValues, "memory and disk space for 8.0 GiB"},
		{api.Resources{Capacity: 33 * gb, Memory: gb}, 0, feature.ColdValues - 1, "have memory for 1.0 GiB"},
	} {
		target := &survey{Resources: tt.target, Status: shard.Active, Version: tt.version}
		home := &survey{Status: shard.Active, Version: tt.version, Bytes: map[string]int64{"g2": 10 * gb}, Spillable: tt.spillable}
		p := planCheck{surveys: map[string]*survey{shard.Home: home, "g2": target}}
		p.checkTarget("g2", target)
		if err := p.verdict(); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v: got %v, want %q", tt.target, err, tt.want)
		}
	}
}

func TestSlotsMoveToAGroupThatSpills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := filledSim(t, 2, feature.Newest)
		s.group("g2").full.Store(&Headroom{Limit: 1 << 30, Memory: 100, Spills: true})
		s.change(api.GroupChange{Op: api.PinSlots, Name: "g2", Slots: shard.All()})
		s.eventually(func() error { return want(s.group(shard.Home).state().Held().Count(), 0) })
	})
}
