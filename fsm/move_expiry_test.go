package fsm

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// expiryLog counts the notifications of expiries in all groups.
type expiryLog map[string]int

func watchExpiries(r *moveRig) expiryLog {
	log := make(expiryLog)
	for _, g := range r.groups {
		g.m.OnNotifications(keyspace.ByEventFields|keyspace.Expiries|keyspace.Hashes, func(_ Class, list []Notification) {
			for _, n := range list {
				switch n.Event {
				case "expired":
					log[fmt.Sprint(n.DB, " ", string(n.Key))]++
				case "hexpired":
					for name := range n.Fields {
						log[fmt.Sprint(n.DB, " ", string(n.Key), " ", string(name))]++
					}
				}
			}
		})
	}
	return log
}

func (got expiryLog) check(t *testing.T, want expiryLog) {
	t.Helper()
	if maps.Equal(got, want) {
		return
	}
	for name := range want {
		if got[name] != 1 {
			t.Fatalf("%q was reported %d times; %d of %d expiries were reported", name, got[name], len(got), len(want))
		}
	}
	t.Fatalf("%d expiries were reported, want %d", len(got), len(want))
}

// addExpiring creates 5n keys and a large hash, which expire in every way within 10 ms. It returns their notifications.
func (g *moveGroup) addExpiring(db, n int) expiryLog {
	want := make(expiryLog)
	var lines []string
	for i := range n {
		lines = append(lines,
			fmt.Sprintf("SET {a}log%d v PX %d", i, 1+i%10),
			fmt.Sprintf("SET {a}wall%d v PXAT %d", i, g.wall+10),
			fmt.Sprintf("HSETEX {a}emptied%d PX 10 FIELDS 2 f v g v", i),
			fmt.Sprintf("HSETEX {a}large PX %d FIELDS 1 %d v", 1+i%10, i),
			fmt.Sprintf("HSETEX {a}both%d PX 10 FIELDS 1 f v", i), fmt.Sprintf("PEXPIRE {a}both%d 5", i),
			fmt.Sprintf("HSETEX {a}live%d PX 10 FIELDS 2 f v g v", i), fmt.Sprintf("HSET {a}live%d stays v", i))
		for _, name := range []string{"log%d", "wall%d", "emptied%d f", "emptied%d g", "large %d", "both%d", "live%d f", "live%d g"} {
			want[fmt.Sprintf("%d {a}"+name, db, i)] = 1
		}
	}
	g.doIn(db, lines...)
	return want
}

func TestEveryExpiryDuringMoveIsReportedOnce(t *testing.T) {
	const n = 300 // more than a move below version 14 spares
	for name, steps := range map[string]string{
		"copying":      "copy expire freeze seal give take",
		"frozen":       "copy freeze expire seal give take",
		"sealed":       "copy freeze seal expire give take",
		"given":        "copy freeze seal give expire take",
		"canceled":     "copy freeze seal expire cancel",
		"clock change": "copy freeze seal give rewind take",
	} {
		t.Run(name, func(t *testing.T) {
			r := newMoveRig(t)
			from, to := r.groups[0], r.groups[1]
			from.open(to, slotsOfTag("b")).finish()
			for _, g := range r.groups {
				g.system(system.SettingsSet(system.Value{Name: system.Databases, N: 32}))
			}
			got, want := watchExpiries(r), from.addExpiring(0, n)
			maps.Copy(want, from.addExpiring(20, 3))
			to.do("SET {b}own v PX 10")
			want["0 {b}own"] = 1
			v := from.open(to, slotsOfTag("a"))
			do := map[string]func(){"copy": v.catchUp, "freeze": v.freeze, "seal": v.seal, "give": v.give, "take": v.take, "cancel": v.cancel}
			do["expire"] = func() {
				r.wall += 10
				from.idle()
				if to.idle(); got["0 {b}own"] != 1 {
					t.Error("the arriving keys hold up the target's own expiry")
				}
			}
			do["rewind"] = func() {
				r.wall += 10
				to.apply()
				r.wall, to.ahead = r.wall-10, to.ahead+10
				to.idle()
				r.wall += 10
			}
			for step := range strings.FieldsSeq(steps) {
				do[step]()
				from.restart()
				to.restart()
			}
			from.idle()
			to.idle()
			got.check(t, want)
			if keys := len(from.keyNames(0)) + len(to.keyNames(0)); keys != n {
				t.Errorf("%d keys are left, want %d", keys, n)
			}
		})
	}
}

func TestKeyThatExpiresBeforeItsLastCopyIsReported(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	got := watchExpiries(r)
	from.do("SET {a}large " + strings.Repeat("v", 64<<10) + " PX 10") // its deadline is sent only after the freeze
	v := from.open(to, slotsOfTag("a"))
	v.catchUp()
	from.do("SET {a}new v PX 10", "HSETEX {a}hash PX 10 FIELDS 1 f v")
	v.freeze()
	r.wall += 10
	from.idle()
	v.finish()
	to.idle()
	got.check(t, expiryLog{"0 {a}large": 1, "0 {a}new": 1, "0 {a}hash f": 1})
}

// Only the leaders spill, so restart compares a replica that defers the expiry of stubs with one that has the values.
func TestExpiryOfColdKeysIsDeferred(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	for _, g := range r.groups[:2] {
		g.m.SetTiering(new(memoryStore).tiering(t))
		g.system(allowCold)
	}
	got, value := watchExpiries(r), strings.Repeat("v", 500)
	from.do("SET {a}short "+value+" PX 10", "SET {a}long "+strings.Repeat(value, 20)+" PX 10",
		"RPUSH {a}list "+value+" "+value, fmt.Sprint("PEXPIREAT {a}list ", r.wall+10))
	v := from.open(to, slotsOfTag("a"))
	v.freeze()
	v.seal()
	r.wall += 10
	for _, g := range r.groups[:2] {
		if spillAll(g.m); g.m.HotBytes() > 1000 {
			t.Fatalf("group %s has %d bytes in memory", g.name, g.m.HotBytes())
		}
		g.idle()
		g.restart()
	}
	v.give()
	v.take()
	to.idle()
	got.check(t, expiryLog{"0 {a}short": 1, "0 {a}long": 1, "0 {a}list": 1})
}

func TestDeferredKeysDoNotHideEvictionCandidates(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.open(to, slotsOfTag("b")).finish()
	to.do("SET {b}own v PX 1000")
	from.repeat(10_000, "SET {a}%d v PX 10")
	from.open(to, slotsOfTag("a")).catchUp()
	r.wall += 10
	to.idle()
	var got []string
	to.m.WithCandidates(func(c *evict.Candidates) {
		for key := range c.Soonest(false) {
			got = append(got, string(key.Key))
		}
	})
	if want := "[{b}own]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

// Two moves that begin with the same slot give deferred keys the same deadline.
func TestKeyDeferredByAnEarlierMove(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	got := watchExpiries(r)
	from.do("HSETEX {a}hash PX 20 FIELDS 1 f v", "PEXPIRE {a}hash 10")
	v := from.open(to, slotsOfTag("a"))
	v.freeze()
	v.seal()
	v.give()
	r.wall += 10
	to.idle()
	to.system(system.SettingsSet(system.Value{Name: system.ActiveExpire}))
	v.take()
	to.open(from, shard.Range{First: v.Slots.First, Last: v.Slots.First}).freeze()
	r.wall += 10
	to.system(system.SettingsSet(system.Value{Name: system.ActiveExpire, N: 1}))
	to.idle()
	to.restart()
	got.check(t, expiryLog{"0 {a}hash": 1})
}

func TestOlderMoveSparesOnlySomeKeys(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.repeat(300, "SET {a}%d v PX 10")
	from.mustStep(shard.Step{Op: shard.Open, Move: shard.Move{ID: 1, Slots: slotsOfTag("a"), Target: to.name}})
	out := from.m.Shards().Out
	v := &slotMove{Move: out.Move, from: from, to: to, keys: from.m.ExportKeys(out.Slots)}
	v.Version = feature.DeferredExpiry - 1
	to.pull()
	to.mustStep(shard.Step{Op: shard.Expect, Move: v.Move, Stamp: out.Stamp})
	v.freeze()
	v.seal()
	v.give()
	r.wall += 10
	to.idle()
	v.take()
	if to.idle(); to.m.Stats().Expired != 256 {
		t.Errorf("%d keys expired, want 256", to.m.Stats().Expired)
	}
}
