package export

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
)

func TestFullSyncWaitsForARebalance(t *testing.T) {
	upTo := func(last int) shard.Span {
		return shard.Span{Slots: shard.Range{Last: last}, Assignment: shard.Assignment{Group: "g2"}}
	}
	planned := *shard.Initial("id")
	planned.Put(shard.Group{Name: "g2"})
	planned.Plan = planned.Plan.Set(upTo(99))
	begun, done := planned, planned
	begun.Owners, done.Owners = planned.Owners.Set(upTo(9)), planned.Plan

	var w slotWatcher
	check := func(what string, s *shard.State, later time.Duration, want bool) {
		if got := w.settled(s, time.Now().Add(later)); got != want {
			t.Errorf("%s: settled = %t, want %t", what, got, want)
		}
	}
	w.onShards(nil, &planned)
	check("before the first move", &planned, 0, true)
	w.onShards(&planned, &begun)
	check("between moves", &begun, 0, false)
	check("stalled", &begun, settleTime, true)
	w.onShards(&begun, &done)
	check("done", &done, 0, true)
	check("recovered", done.AfterRecovery(), settleTime, false)
}
