package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/unit"
)

// withRoom returns the budget that a leader logs if its members have room for that many more bytes.
func (r *rig) withRoom(room int64) entry.Limits {
	capacity := r.m.Bytes() + room
	return entry.Limits{Steps: unlimitedSteps, MaxMemory: room, Threshold: capacity, Capacity: capacity}
}

func TestCapacityLimitsCopies(t *testing.T) {
	const length = ":70000000"
	r := newRig(t)
	r.do("SETRANGE large 69999999 x")
	for _, tt := range []struct {
		name string
		ps   []entry.Proposal
		want []string
	}{
		{"two clients", []entry.Proposal{pipelineOf("BITOP NOT a large"), pipelineOf("BITOP NOT b large", "SET c v")}, []string{length, oom + " +OK"}},
		{"zero fill after a copy", []entry.Proposal{pipelineOf("COPY large a", "SETRANGE b 69999999 x")}, []string{":1 " + oom}},
		{"zero fill in a transaction", []entry.Proposal{execOf("SETRANGE a 199999999 x")}, []string{aborted(unit.ErrMemory)}},
		{"source made by the transaction", []entry.Proposal{execOf("COPY large a", "COPY a b")}, []string{aborted(unit.ErrMemory)}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, cut := r.within(r.withRoom(100e6), tt.ps...)
			wantEntry(t, got, cut, entry.Cut{}, tt.want...)
			r.do("DEL a b c")
		})
	}

	script := pipelineOf("EVAL redis.call('SET','a','v');redis.pcall('BITOP','NOT','b','large') 0")
	if got, _ := r.within(r.withRoom(1e6), script); !strings.Contains(got[0], "than a node has memory for") {
		t.Errorf("a script that copies too much: got %q", got)
	}
	r.want("the script is rolled back", r.do("EXISTS a b"), ":0")

	// The proposer's batch has a capacity even if the entry's version cannot encode it.
	old := &entry.Batch{Version: feature.Capacity - 1, Now: r.now, Budget: r.withRoom(1e6), Proposals: []entry.Proposal{pipelineOf("COPY large a")}}
	r.index++
	r.m.Apply(Position{Index: r.index, Term: 1}, old, nil)
	r.want("an older entry has no capacity", r.do("EXISTS a"), ":1")
}

// A command is rejected by its predicted growth, so a small result of a large key must be predicted
// as small.
func TestGrowthOfSmallResults(t *testing.T) {
	r := newRig(t)
	var points strings.Builder
	for i := range 20_000 {
		fmt.Fprintf(&points, " %.3f 0 member:%d", float64(i)/1000, i)
	}
	r.do("GEOADD large"+points.String(), "ZADD small 1 member:1 2 other")
	for _, line := range []string{
		"GEORADIUS large 1 0 5000 km COUNT 1",
		"GEORADIUS large 1 0 10 km STORE out",
		"GEORADIUSBYMEMBER large member:500 10 km STOREDIST out",
		"GEOSEARCHSTORE out large FROMLONLAT 1 0 BYRADIUS 10 km",
		"ZRANGESTORE out large 0 199",
		"ZRANGESTORE out large +inf -inf BYSCORE REV LIMIT 5 200",
		"ZINTERSTORE out 2 large small",
		"ZDIFFSTORE out 2 small large",
		"SORT large BY nosort STORE out",
		"COPY large small",
	} {
		predicted, before := r.m.Growth(0, writes(line)[0].Args), r.m.Bytes()
		got, _ := r.within(r.withRoom(2e6), pipelineOf(line)) // SORT needs 64 bytes per member
		if added := r.m.Bytes() - before; got[0][0] == '-' || predicted < added || predicted > 2*added+2000 {
			t.Errorf("%s: replied %q and added %d bytes, but %d were predicted", line, got, added, predicted)
		}
		r.do("DEL out")
	}
}

// Predicting the result must not do the work that the limit on repeated arguments forbids.
func TestGrowthOfRejectedSort(t *testing.T) {
	r := newRig(t)
	r.do(numbered("RPUSH l", "#", 1000))
	budget := r.withRoom(1e6)
	budget.Steps = 100_000
	got, cut := r.within(budget, pipelineOf("SORT l"+strings.Repeat(" GET absent*", 30_000)+" STORE out", "INCR n"))
	if cut.Set || !strings.HasPrefix(got[0], "-ERR repeated arguments") {
		t.Errorf("got %q, cut %+v; want a rejection within the entry's steps", got, cut)
	}
}
