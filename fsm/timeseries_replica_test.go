package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A node that reloads its snapshot before each entry has the same replies and prices as one that emits effects and never reloads.
func TestSeriesSurviveReloads(t *testing.T) {
	for seed := range tier.Size[uint64](3, 100) {
		leader, follower, rng := newRig(t), newRig(t), rand.New(rand.NewPCG(seed, 1))
		leader.m.EnableBacklog(1 << 20)
		snap, feed, err := leader.m.Follow(backlog.Options{})
		if err != nil {
			t.Fatal(err)
		}
		snap.Release()
		defer feed.Close()
		setup := []string{"TS.CREATE k RETENTION 60 CHUNK_SIZE 48 DUPLICATE_POLICY LAST"}
		for i, kind := range strings.Fields("twa twa min avg first last std.s countnan") {
			setup = append(setup, fmt.Sprint("TS.CREATE d", i), fmt.Sprint("TS.CREATERULE k d", i, " AGGREGATION ", kind, " ", 5+rng.IntN(200)))
		}
		leader.do(setup...)
		follower.do(setup...)
		for range 400 {
			leader.now += rng.Int64N(8)
			follower.now, follower.m = leader.now, follower.copy()
			leader.m.usageHash = follower.m.usageHash
			lines := []string{randomSeriesCall(rng, leader.now), randomSeriesCall(rng, leader.now)}
			age, atomic := rng.Int64N(20), rng.IntN(4) == 0
			want := leader.apply(entry.Proposal{Atomic: atomic, Commands: leader.arriving(age, lines...)})
			got := follower.apply(entry.Proposal{Atomic: atomic, Commands: follower.arriving(age, lines...)})
			if got[0] != want[0] || leader.m.usageHash != follower.m.usageHash || !bytes.Equal(stream(t, leader.m), stream(t, follower.m)) {
				t.Fatalf("seed %d: the nodes differ after %q: got %q, want %q", seed, lines, got, want)
			}
		}
	}
}

func randomSeriesCall(rng *rand.Rand, now int64) string {
	value, past := fmt.Sprint(rng.IntN(100)), now-rng.Int64N(70)
	if rng.IntN(10) == 0 {
		value = "nan"
	}
	switch rng.IntN(20) {
	case 0:
		return fmt.Sprint("TS.DEL k ", past, " ", past+rng.Int64N(40))
	case 1:
		return fmt.Sprint("TS.ALTER k RETENTION ", 20*rng.IntN(8))
	case 2, 3:
		return fmt.Sprint("TS.ADD k ", past, " ", value)
	case 4:
		return fmt.Sprint("TS.MADD k * 1 k * ", value)
	case 5:
		return "TS.INCRBY k 1"
	case 6:
		return fmt.Sprint("TS.GET d", rng.IntN(8), " LATEST")
	case 7:
		return fmt.Sprint("TS.NREVRANGE 2 k d0 ", past, " ", now, " LATEST AGGREGATION last,twa first 7 EMPTY")
	}
	return "TS.ADD k * " + value
}

func TestLabelsOfForbiddenSeriesStayHidden(t *testing.T) {
	r := newRig(t)
	r.do("TS.CREATE a LABELS x 1", "TS.CREATE b LABELS y 1")
	onlyA := &permission.Permissions{Selectors: []permission.Selector{{Commands: permission.Commands{Except: true}, Keys: []permission.KeyPattern{{Text: "a", May: permission.Reading}}}}}
	for _, line := range []string{"TS.QUERYLABELS LABELS", "EVAL_RO return(redis.call('TS.QUERYLABELS','LABELS')) 0"} {
		cmds := writes(line, line)
		cmds[0].Caller = &entry.Caller{Permissions: onlyA.Encode()}
		r.want(line, r.apply(entry.Proposal{Commands: cmds})[0], "*1 $1 x *2 $1 x $1 y")
	}
}
