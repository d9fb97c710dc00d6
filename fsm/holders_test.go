package fsm

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

// addSpanningGroups creates a stream with the IDs from 1 to last, and n groups in which the first and last are pending.
func (r *rig) addSpanningGroups(n, last int) {
	var lines []string
	for id := 1; id <= last; id++ {
		lines = append(lines, fmt.Sprintf("XADD s %d f v", id))
	}
	for g := range n {
		lines = append(lines, fmt.Sprintf("XGROUP CREATE s g%d $", g), fmt.Sprintf("XCLAIM s g%d c 0 1 %d FORCE", g, last))
	}
	r.do(lines...)
}

func TestDeletingIgnoresGroupsThatOnlySpanTheID(t *testing.T) {
	const rounds, perRound = 10, 20
	for _, format := range []string{"XDELEX s DELREF IDS 1 %d", "XDELEX s ACKED IDS 1 %d"} {
		cost := func(groups int) time.Duration {
			r, best := newRig(t), time.Duration(math.MaxInt64)
			r.addSpanningGroups(groups, rounds*perRound+2)
			ids := rand.New(rand.NewPCG(1, 2)).Perm(rounds * perRound)
			for round := range rounds {
				best = min(best, cputime.Of(func() {
					for _, id := range ids[round*perRound:][:perRound] {
						r.want(format, r.do(fmt.Sprintf(format, id+2)), "*1 :1")
					}
				}))
			}
			t.Logf("%s: %v with %d groups", format, best/perRound, groups)
			return best
		}
		if small, large := cost(100), cost(1000); large > 3*small+time.Millisecond {
			t.Errorf("%s: takes %v, and %v with ten times the groups", format, small, large)
		}
	}
}

// A delete that changes nothing must not abort a transaction, and no delete may grow a keyspace that is short of memory.
func TestHolderIndexHasNoSideEffects(t *testing.T) {
	r := newRig(t)
	r.addSpanningGroups(40, 20)
	for _, line := range []string{
		"XDELEX s DELREF IDS 1 3", "XDELEX s ACKED IDS 1 4", "XTRIM s ACKED MINID 6",
		"EVAL return(redis.call('XDELEX',KEYS[1],'DELREF','IDS',1,7)) 1 s",
	} {
		before := r.m.Bytes()
		if got, _ := r.within(memoryBudget(before/2, false), pipelineOf(line)); r.m.Bytes() >= before {
			t.Errorf("%s returns %s, and takes a full keyspace from %d to %d bytes", line, got, before, r.m.Bytes())
		}
	}
	key := [][]byte{[]byte("s")}
	before, version := r.m.Bytes(), r.m.Versions(0, key)[0]
	if r.within(memoryBudget(2*before, false), pipelineOf("XDELEX s DELREF IDS 1 7")); r.m.Bytes() <= before {
		t.Error("no index is built although memory is free")
	}
	if r.m.Versions(0, key)[0] != version {
		t.Error("building the index has modified the key for WATCH")
	}
}

// The holder index must change no reply, and be the same on a replica that has loaded a snapshot.
func TestHolderIndexChangesNoReply(t *testing.T) {
	const groups, last = 40, 60
	for seed := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, 1))
		before, after, loaded := &rig{t: t, m: New(), now: start}, newRig(t), newRig(t)
		before.system(system.ClusterInit("test"), system.ClusterVersion(feature.HolderIndex-1))
		for _, r := range []*rig{before, after, loaded} {
			r.addSpanningGroups(groups, last)
		}
		do := func(format string, args ...any) {
			t.Helper()
			line := fmt.Sprintf(format, args...)
			want := before.do(line)
			after.want(line, after.do(line), want)
			loaded.want(line, loaded.do(line), want)
		}
		for step := range 300 {
			g, id, mode := random.IntN(groups), 2+random.IntN(last-2), []string{"DELREF", "ACKED"}[random.IntN(2)]
			switch random.IntN(20) {
			case 0:
				do("XDELEX s %s IDS 2 %d %d", mode, id, 2+random.IntN(last-2))
			case 1:
				do("XACKDEL s g%d %s IDS 1 %d", g, mode, id)
			case 2:
				do("XTRIM s ACKED MINID %d", step/10)
			case 3:
				do("XGROUP DESTROY s g%d", g)
				do("XGROUP CREATE s g%d $", g)
			case 4:
				do("XGROUP DELCONSUMER s g%d d", g)
			case 5:
				loaded.m = loaded.copy()
			default:
				do("XCLAIM s g%d d 0 %d FORCE JUSTID", g, id)
			}
			do("XPENDING s g%d", g)
		}
		if !bytes.Equal(stream(t, after.m), stream(t, loaded.m)) || after.m.Bytes() != loaded.m.Bytes() || after.m.Bytes() <= before.m.Bytes() {
			t.Errorf("seed %d: the replicas differ, or have no index: %d and %d bytes, and %d without it", seed, after.m.Bytes(), loaded.m.Bytes(), before.m.Bytes())
		}
		do("XTRIM s DELREF MAXLEN 0")
		for g := range groups {
			do("XPENDING s g%d", g)
		}
	}
}

// Removing a group or a consumer visits its records in the holder index, so a group must not grow there without limit.
func TestGrowingGroupLeavesHolderIndex(t *testing.T) {
	const last = 33_000
	var ids, adds []string
	for id := 6; id <= last; id++ {
		ids, adds = append(ids, fmt.Sprint(id)), append(adds, fmt.Sprintf("XADD s %d f v", id))
	}
	base := newRig(t)
	base.addSpanningGroups(40, 5)
	base.do("XDELEX s DELREF IDS 1 3")
	base.do(adds...)
	for _, grow := range []string{
		"XREADGROUP GROUP g0 c STREAMS s >",
		"XCLAIM s g0 c 0 " + strings.Join(ids, " ") + " FORCE JUSTID",
		fmt.Sprintf("XNACK s g0 FAIL IDS %d %s FORCE", len(ids), strings.Join(ids, " ")),
	} {
		name, r := strings.Fields(grow)[0], newRig(t)
		r.m, r.index = base.copy(), base.index
		r.do("XDELEX s ACKED IDS 1 5") // builds the interval tree, to which the group must return
		r.do(grow)
		if loaded := r.copy(); loaded.Bytes() != r.m.Bytes() {
			t.Errorf("%s: got %d bytes, and %d after loading a snapshot", name, r.m.Bytes(), loaded.Bytes())
		}
		r.want(name, r.do("XDELEX s ACKED IDS 1 5"), "*1 :2")
		r.do("XDELEX s DELREF IDS 2 5 100")
		r.want(name, r.do("XACK s g0 5 100 101"), ":1")
		// The first command spends the budget only if it has work for each entry.
		if got, cut := r.within(entry.Limits{Steps: last}, pipelineOf("XGROUP DESTROY s g0", "XGROUP DESTROY s g1")); cut != (entry.Cut{}) {
			t.Errorf("%s: destroying the group takes a step or more for each pending entry: %s", name, got)
		}
	}
}
