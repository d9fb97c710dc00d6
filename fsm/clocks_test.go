package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// clockRig is a rig whose entries also have a wall clock.
type clockRig struct {
	*rig
	wallOffset int64
}

func (r *clockRig) do(lines ...string) string {
	return r.apply(entry.Proposal{Commands: writes(lines...)})
}

func (r *clockRig) apply(p entry.Proposal) string {
	r.index++
	w := resp.NewWriter(2, nil)
	b := &entry.Batch{Version: feature.Newest, ID: r.index * 7919, Now: r.now, WallOffset: r.wallOffset, Proposals: []entry.Proposal{p}}
	r.m.Apply(Position{Index: r.index, Term: 1}, b, []*resp.Writer{w})
	return short(w)
}

const day = 24 * 3600 * 1000

// An absolute deadline follows wall-clock corrections. A relative TTL and a field deadline do not.
func TestWallClockCorrection(t *testing.T) {
	for _, off := range []int64{day, -30 * day} {
		t.Run(fmt.Sprint("off by ", off/day, " days"), func(t *testing.T) {
			r := &clockRig{newRig(t), off}
			hour := start + 3600_000
			r.do("SET relative v PX 1000000", "HSET h f v g v stays v", "HPEXPIRE h 1000000 FIELDS 1 f",
				fmt.Sprint("SET far v PXAT ", hour+100*day), fmt.Sprint("HPEXPIREAT h ", hour+100*day, " FIELDS 1 g"),
				"XADD s 1-1 a b", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >")
			r.want("while it is off", r.do("PTTL far", "PEXPIRETIME far", "HPEXPIRETIME h FIELDS 1 g"), fmt.Sprintf(":%d :%d *1 :%d", hour+100*day-start-off, hour+100*day, hour+100*day))

			r.wallOffset, r.now = 0, r.now+5
			r.do("DEL x")
			r.want("what it was told while it was off", r.do("PTTL relative", "HPTTL h FIELDS 2 f g", "PTTL far", "PEXPIRETIME far", "HPEXPIRETIME h FIELDS 1 g"),
				fmt.Sprintf(":999995 *2 :999995 :%d :%d :%d *1 :%d", hour+100*day-off-r.now, hour+100*day-r.now, hour+100*day, hour+100*day-off))
			r.want("PEXPIRETIME of a time to live", r.do("PEXPIRETIME relative", "HPEXPIRETIME h FIELDS 1 f"), fmt.Sprintf(":%d *1 :%d", start+1000_000, start+1000_000))
			r.want("how long an entry is pending", r.do("XPENDING s g - + 1"), "*1 *4 $3 1-1 $1 c :5 :1")

			r.want("absolute times", r.do(fmt.Sprint("SET s1 v PXAT ", hour), "PTTL s1", "SET s2 v", fmt.Sprint("EXPIREAT s2 ", hour/1000), "PTTL s2",
				fmt.Sprint("PEXPIREAT s2 ", r.now-1), "EXISTS s2"), fmt.Sprintf("+OK :%d +OK :1 :%d :1 :0", hour-r.now, hour-r.now))
			r.want("XADD's id", r.do("XADD t * a b"), fmt.Sprintf("$15 %d-0", r.now))
			if got := r.copy(); got.Digest() != r.m.Digest() || got.Clocks() != r.m.Clocks() {
				t.Error("a snapshot gives a different state")
			}
		})
	}
}

// Moving the wall clock back revives no key, stored or not.
func TestExpiredStaysExpired(t *testing.T) {
	r := &clockRig{newRig(t), day}
	const keys = maxRewindRemovals + 1000
	for i := range keys {
		r.do(fmt.Sprintf("SET k%d v PXAT %d", i, start+day+10))
	}
	r.do("HSET h stays v f v", fmt.Sprintf("HPEXPIREAT h %d FIELDS 1 f", start+day+10))
	r.apply(entry.Proposal{System: true, Commands: []entry.Command{system.SettingsSet(system.Value{Name: system.ActiveExpire, N: 0})}})
	r.now += 20
	r.want("the clock has come", r.do("DBSIZE", "HGET h f"), ":1 $-1")
	r.wallOffset = 0
	r.want("at once behind it", r.do("DBSIZE", "HGET h f"), ":1 $-1")
	if got := r.m.Clocks().WallOffset; got != day {
		t.Errorf("the wall clock went back to %d with keys stored that it would bring back", got)
	}
	r.want("then", r.do("DBSIZE", "HGET h f", "EXISTS k1"), ":1 $-1 :0")
	if got := r.m.Clocks().WallOffset; got != 0 {
		t.Errorf("the wall clock is ahead by %d still", got)
	}
}

// Raising the cluster version to 4 does not change existing deadlines.
func TestUpgradeKeepsDeadlines(t *testing.T) {
	r := &clockRig{rigAt(t, feature.WallClock-1), 0}
	r.do("SET a v PX 1000", fmt.Sprint("SET b v PXAT ", start+1000), "HSET h f v g v", "HPEXPIRE h 1000 FIELDS 1 f", fmt.Sprintf("HPEXPIREAT h %d FIELDS 1 g", start+1000))
	times := []string{"PTTL a", "PTTL b", "HPTTL h FIELDS 2 f g", "PEXPIRETIME a", "PEXPIRETIME b", "HPEXPIRETIME h FIELDS 2 f g"}
	before := r.do(times...)
	r.wallOffset = 5 * day // ignored by version 3
	r.want("before the raise", r.do(times...), before)
	r.wallOffset = 0
	r.apply(entry.Proposal{System: true, Commands: []entry.Command{system.ClusterVersion(feature.WallClock)}})
	r.want("behind it", r.do(times...), before)
	r.wallOffset = 5 * day
	r.want("once a leader tells another wall clock", r.do(times[:3]...), ":1000 :1000 *2 :1000 :1000")
	r.now += 999
	r.want("shortly before their time", r.do("EXISTS a b h"), ":3")
	r.now++
	r.want("at their time", r.do("EXISTS a b h"), ":0")
}

// A key that expires because the wall clock moved counts as changed.
func TestWatchSeesTheWallClock(t *testing.T) {
	r := &clockRig{newRig(t), 0}
	r.do(fmt.Sprint("SET k v PXAT ", start+day), "HSET h f v g v", fmt.Sprint("PEXPIREAT h ", start+day))
	r.do("HPEXPIRE h 5 FIELDS 1 g")
	r.now += 10
	r.do("DEL x")
	watches := r.watch(0, "k", "h", "other")
	r.wallOffset = 2 * day
	for i, want := range []string{"*-1", "*-1", "*1 :0"} {
		p := entry.Proposal{Atomic: true, Watches: watches[i : i+1], Commands: writes("DEL x")}
		r.want(string(watches[i].Key), r.apply(p), want)
	}
}

// Changing the wall-clock offset takes constant time. Reindexing a million fields would stall Apply
// for 15 s.
func TestWallClockMovesNoKey(t *testing.T) {
	work := func(n int) float64 {
		r := &clockRig{newRig(t), 0}
		var fields, times strings.Builder
		for i := range n {
			fmt.Fprintf(&fields, " f%d v", i)
			fmt.Fprintf(&times, " f%d", i)
		}
		r.do("HSET h"+fields.String(), fmt.Sprintf("HPEXPIREAT h %d FIELDS %d%s", start+day, n, times.String()))
		for i := range n / 10 {
			r.do(fmt.Sprintf("HSET h%d f v", i), fmt.Sprintf("HPEXPIREAT h%d %d FIELDS 1 f", i, start+day), fmt.Sprintf("PEXPIREAT h%d %d", i, start+day))
		}
		return testing.AllocsPerRun(1, func() {
			r.wallOffset += 20
			r.do("DEL x")
		})
	}
	n := tier.Size(10_000, 100_000)
	if few, many := work(10), work(n); many > few+100 {
		t.Errorf("%v allocations with %d fields, %v with 10", many, n, few)
	}
}

// A hash with a wall-clock deadline whose fields all expire is removed at the earlier time, however
// the wall clock moves.
func TestHashOfBothClocks(t *testing.T) {
	for _, tt := range []struct {
		name            string
		key, field      int64 // deadlines
		ahead           int64 // new wall-clock offset
		passes, atClose int64
	}{
		{"the key first", 1000, 2000, 0, 1000, 1},
		{"the fields first", 2000, 1000, 0, 1000, 1},
		{"the wall clock runs ahead", 2000, 1000, 1500, 500, 1},
		{"the wall clock falls back", 1000, 2000, -5000, 2000, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := &clockRig{newRig(t), 0}
			r.do("HSET h f v", fmt.Sprint("PEXPIREAT h ", start+tt.key), fmt.Sprintf("HPEXPIREAT h %d FIELDS 1 f", start+tt.field))
			r.want("both times", r.do("PEXPIRETIME h", "HPEXPIRETIME h FIELDS 1 f"), fmt.Sprintf(":%d *1 :%d", start+tt.key, start+tt.field))
			r.apply(entry.Proposal{System: true, Commands: []entry.Command{system.SettingsSet(system.Value{Name: system.ActiveExpire, N: 0})}})
			r.wallOffset = tt.ahead
			r.now += tt.passes - tt.atClose
			r.want("just before", r.do("EXISTS h", "DBSIZE", "HLEN h"), ":1 :1 :1")
			r.now += tt.atClose
			r.want("then", r.do("EXISTS h", "DBSIZE", "HLEN h"), ":0 :0 :0")
			r.now += 10_000
			r.want("once both have come", r.do("EXISTS h", "DBSIZE", "RANDOMKEY"), ":0 :0 $-1")
		})
	}
}
