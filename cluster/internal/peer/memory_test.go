package peer

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

func TestMemoryLimits(t *testing.T) { synctest.Test(t, testMemoryLimits) }

func testMemoryLimits(t *testing.T) {
	var l Liveness
	respond := func(id string, p Progress) {
		l.recordResponse(id, p)
		l.recordMemory(id, p, 1000)
	}
	check := func(when string, want api.MemoryLimits) {
		t.Helper()
		if got := l.memoryLimits([]string{"n2", "n3"}); got != want {
			t.Errorf("%s: got %+v, want %+v", when, got, want)
		}
	}
	none := api.MemoryLimits{Capacity: math.MaxInt64}
	respond("n2", Progress{})
	respond("learner", Progress{Memory: &api.Memory{Room: -5}})
	check("with an older binary and a full learner", none)

	respond("n2", Progress{Memory: &api.Memory{Room: 50, WriteRate: 7}})
	respond("n3", Progress{Memory: &api.Memory{Room: -10, WriteRate: 9}})
	check("with two reports", api.MemoryLimits{Capacity: 990, Member: "n3", WriteRate: 7, Critical: true})

	respond("n3", Progress{Memory: &api.Memory{Room: 900, MaxData: 950, CacheSize: 800}})
	check("with a member that has yet to apply the data", api.MemoryLimits{Capacity: 950, Member: "n3", WriteRate: 7, CacheSize: 800})

	respond("n3", Progress{Memory: &api.Memory{Room: -10}, Diverged: true})
	check("with a diverged member", api.MemoryLimits{Capacity: 1050, Member: "n2", WriteRate: 7})

	time.Sleep(livenessTTL)
	check("with unresponsive members", none)
}
