package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// A node may restart with tiering just before the leader turns the setting off.
func TestSettingGoesOffWhileValuesAreCold(t *testing.T) {
	for _, v := range longValues {
		hot := newRig(t)
		hot.system(allowCold)
		tiered, _ := newColdRig(t)
		both := func(f func(r *rig)) {
			f(hot)
			f(tiered)
		}
		both(func(r *rig) {
			for i := range 200 {
				r.do(v.add("q", i))
			}
			r.do("SET s "+strings.Repeat("s", 500), "HSET h f "+strings.Repeat("h", 9000))
		})
		if spillAll(tiered.m); tiered.m.TieringStats().Keys != 3 {
			t.Fatalf("%s: got %+v", v.name, tiered.m.TieringStats())
		}
		both(func(r *rig) {
			r.set(system.ColdValues, 0)
			r.apply(entry.Proposal{Atomic: true, Commands: writes(append(v.trim(100, 200), fmt.Sprintf(v.change, 150), "APPEND s x", "HSET h g x")...)})
		})
		if tiered.m.usageHash != hot.m.usageHash || tiered.m.Digest() != hot.m.Digest() {
			t.Errorf("%s: the costs or the states differ", v.name)
		}
	}
}

// smallHeap refuses every claim above its size.
type smallHeap int64

func (h smallHeap) Claim(n int64) bool { return n <= int64(h) }
func (smallHeap) Unclaim(int64)        {}
func (smallHeap) Overdraws(int64) bool { return false }
func (smallHeap) Pace()                {}

func TestCommandsThatUseOneValueAtATime(t *testing.T) {
	const keys = 100
	value := strings.Repeat("v", 60_000)
	var names string
	for i := range keys {
		names += fmt.Sprint(" k", i)
	}
	for _, tt := range []struct{ fill, command string }{
		{`JSON.SET k# $ {"n":1,"v":"` + value + `"}`, "JSON.MGET" + names + " $.n"},
		{"RPUSH k# a " + value, "LMPOP 100" + names + " LEFT"},
		{"RPUSH k# a " + value, "BLPOP" + names + " 0"},
		{"ZADD k# 1 a 2 " + value, "ZMPOP 100" + names + " MIN"},
		{"ZADD k# 1 a 2 " + value, "BZPOPMIN" + names + " 0"},
	} {
		name, _, _ := strings.Cut(tt.command, " ")
		for _, version := range []uint64{feature.SingleValues - 1, feature.SingleValues} {
			m, _ := tiered(t)
			r := &rig{t: t, m: m, now: start}
			r.system(system.ClusterInit("test"), system.ClusterVersion(version), allowCold)
			for i := range keys {
				r.do(strings.Replace(tt.fill, "#", fmt.Sprint(i), 1))
			}
			spillAll(m)
			w := resp.NewWriter(2, nil)
			limit := m.Bytes() + 2<<20
			m.Apply(Position{Index: r.index + 1, Term: 1}, &entry.Batch{
				Version: uint16(version), Now: start, Proposals: []entry.Proposal{{Commands: writes(tt.command)}},
				Budget: entry.Limits{Steps: 1 << 40, MaxMemory: limit, Threshold: limit, Capacity: limit},
			}, []*resp.Writer{w})
			if refused := strings.HasPrefix(short(w), "-"); refused != (version < feature.SingleValues) {
				t.Errorf("%s at version %d: got %.60q", name, version, short(w))
			}
		}
	}
}

// A read that only one node runs needs memory only for the values that may be cold on that node.
func TestReadWithoutColdValuesReservesNothing(t *testing.T) {
	r := newRig(t)
	r.system(allowCold)
	r.m.SetHeap(smallHeap(2 << 20))
	command := "SINTERCARD 100"
	for i := range 100 {
		r.do(fmt.Sprintf("SADD k%d %s", i, strings.Repeat("v", 60_000)))
		command += fmt.Sprint(" k", i)
	}
	got, _ := r.read(r.now, command)
	r.want("SINTERCARD", got, ":1")
}

// scarceMemory is a LoadGuard that is always crowded, and refuses reservations above its size.
type scarceMemory struct {
	LoadGuard
	size int64
}

func (scarceMemory) Spare() int64           { return 0 }
func (scarceMemory) Crowded(int64) bool     { return true }
func (g scarceMemory) Reserve(n int64) bool { return n <= g.size }

func TestLoadSpillsBeforeItsVersionOnlyAsALastResort(t *testing.T) {
	old := &rig{t: t, m: New(), now: start}
	old.system(system.ClusterInit("test"), system.ClusterVersion(feature.ColdValues-1))
	for i := range 300 {
		old.do(fmt.Sprintf("SET k%d %04000d", i, i), fmt.Sprintf("RPUSH list %04000d", i))
	}
	for memory, wantCold := range map[int64]bool{1 << 30: false, 4 << 20: true} {
		m, _ := tiered(t)
		m.SetLoadGuard(scarceMemory{size: memory})
		err := m.Restore(bytes.NewReader(stream(t, old.m)))
		if err != nil || (m.ColdBytes() > 0) != wantCold || m.TieringInEffect() || m.Digest() != old.m.Digest() {
			t.Errorf("with %d bytes of memory: got %d cold bytes and error %v", memory, m.ColdBytes(), err)
		}
	}
}

func TestTieringIsInEffectUntilTheVersionIsKnown(t *testing.T) {
	m, _ := tiered(t)
	if !m.TieringInEffect() {
		t.Error("a new Machine has no tiering")
	}
	r := &rig{t: t, m: m, now: start}
	r.system(system.ClusterInit("test"), system.ClusterVersion(feature.ColdValues-1))
	if r.do("SET k v"); m.TieringInEffect() {
		t.Errorf("tiering is in effect at version %d", m.Version())
	}
}
