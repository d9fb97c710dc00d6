package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// repeat runs a command n times in one entry. format has one verb, for the counter.
func (g *moveGroup) repeat(n int, format string) {
	lines := make([]string, n)
	for i := range lines {
		lines[i] = fmt.Sprintf(format, i)
	}
	g.do(lines...)
}

// populate creates 4n keys with every kind of deadline. The deadlines are 1 s away.
func (g *moveGroup) populate(tag string, n int) {
	g.repeat(n, "SET "+tag+"plain%d v")
	g.repeat(n, "SET "+tag+"log%d v PX 1000")
	g.repeat(n, fmt.Sprint("SET ", tag, "wall%d v PXAT ", g.wall+1000))
	g.repeat(n, "HSETEX "+tag+"hash%d PX 1000 FIELDS 1 f v")
	g.repeat(n/2, "HSET "+tag+"hash%d persistent v")
}

// overview describes the keys of database 0 by all means that name no key.
func (g *moveGroup) overview() string {
	stats, slot := g.m.Stats().Databases[0], resp.Slot("a")
	snapshot := g.m.Snapshot()
	defer snapshot.Release()
	file, err := snapshot.RDB(rdbfile.Options{Content: rdbfile.All})
	if err != nil {
		g.t.Fatal(err)
	}
	var data bytes.Buffer
	if _, err := file.WriteTo(&data); err != nil {
		g.t.Fatal(err)
	}
	scanned := 0
	g.m.WithCandidates(func(c *evict.Candidates) { c.Scan(0, 0, 1<<20, func(keyspace.Entry) { scanned++ }) })
	return fmt.Sprint(stats.Keys, stats.Expires, stats.TimedHashes, scanned, file.Keys(), bytes.Contains(data.Bytes(), []byte("{a}")),
		g.m.CountKeysInSlot(slot), g.m.KeysInSlot(slot, 1), g.read(0, "DBSIZE", "DEBUG DIGEST", "SCAN 0 COUNT 8", "KEYS *"))
}

// candidates returns the keys that eviction would choose from.
func (g *moveGroup) candidates() (victims []evict.Victim) {
	g.m.WithCandidates(func(c *evict.Candidates) {
		c.Draw = rand.New(rand.NewPCG(1, 1)).Uint64
		add := func(one evict.Candidate) {
			victims = append(victims, evict.Victim{Key: bytes.Clone(one.Key), Version: one.Version})
		}
		c.Sample(0, 50, false, add)
		c.Sample(0, 50, true, add)
		for key := range c.Soonest(false) {
			add(key)
		}
	})
	return victims
}

// hideInBoth runs a move of 4n keys up to GIVE, so that both groups hide them. Each has eight other keys.
func hideInBoth(t *testing.T, n int) (v *slotMove, twins map[*moveGroup]*moveGroup) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.open(to, slotsOfTag("b")).finish()
	twins = make(map[*moveGroup]*moveGroup)
	for g, tag := range map[*moveGroup]string{from: "{c}", to: "{b}"} {
		twins[g] = r.newGroup(shard.Home, g.ahead)
		twins[g].populate(tag, 2)
		g.populate(tag, 2)
	}
	from.populate("{a}", n)
	v = from.open(to, slotsOfTag("a"))
	v.freeze()
	v.seal()
	v.give()
	return v, twins
}

func TestHiddenKeysAreInvisible(t *testing.T) {
	for _, n := range []int{1, 700} {
		v, twins := hideInBoth(t, n)
		check := func(when string, change func(g *moveGroup)) {
			for g, twin := range twins {
				change(g)
				if got, want := g.overview(), twin.overview(); got != want {
					t.Fatalf("group %s %s:\n got %.400s\nwant %.400s", g.name, when, got, want)
				}
				if line := "DEBUG DIGEST-VALUE {a}plain0 {a}plain1"; g.read(0, line) != twin.read(0, line) {
					t.Fatalf("group %s %s: DEBUG sees a hidden key", g.name, when)
				}
				picked := g.read(0, "RANDOMKEY", "RANDOMKEY", "RANDOMKEY")
				for _, victim := range g.candidates() {
					picked += string(victim.Key)
				}
				if strings.Contains(picked, "{a}") || strings.Contains(picked, "$-1") {
					t.Fatalf("group %s %s picked %.200s", g.name, when, picked)
				}
			}
		}
		check("after GIVE", func(*moveGroup) {})
		check("after Restore", (*moveGroup).restoreLeader)
		check("after Replace", func(g *moveGroup) { g.m.Replace(restartFollower(t, g.m, g.follower.Machine)) })
		check("without active expiry", func(g *moveGroup) {
			off := system.SettingsSet(system.Value{Name: system.ActiveExpire})
			g.system(off)
			twins[g].system(off)
		})
		v.to.wall += 1000
		check("with expired keys", func(g *moveGroup) { g.apply(); twins[g].apply() })
	}
}

func TestRebootstrapKeepsBothCopiesHidden(t *testing.T) {
	_, twins := hideInBoth(t, 5)
	for g, twin := range twins {
		if err := g.m.Rebootstrap("recovered", []system.Member{{ID: "n1", Raft: "h:1"}}); err != nil {
			t.Fatal(err)
		}
		if keys, stored := g.m.Stats().Databases[0].Keys, g.m.Bytes() > twin.m.Bytes(); keys != 8 || !stored {
			t.Errorf("group %s shows %d keys, want 8; hidden keys stored: %v", g.name, keys, stored)
		}
	}
}

func TestRebootstrapAloneDropsHiddenKeys(t *testing.T) {
	_, twins := hideInBoth(t, 5)
	for g := range twins {
		if err := g.m.RebootstrapAlone("copy", []system.Member{{ID: "n1", Raft: "h:1"}}); err != nil {
			t.Fatal(err)
		}
		if keys := g.m.Stats().Databases[0].Keys; keys != 8 || g.m.Shards() != nil {
			t.Errorf("group %s shows %d keys with the sharding state %+v, want 8 and none", g.name, keys, g.m.Shards())
		}
	}
}

func TestHiddenKeysReachNoObserver(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.populate("{a}", 700)
	to.system(notifyAbout("KEAn"))
	to.m.OnNotifications(0, func(_ Class, n []Notification) { t.Errorf("%d notifications", len(n)) })
	to.m.Listen(func(e []Event) { t.Errorf("%d events", len(e)) })
	changes := follow(t, to.m)
	v := from.open(to, slotsOfTag("a"))
	v.catchUp()
	r.wall += 1000
	to.idle()
	from.idle()
	v.catchUp()
	v.cancel()
	to.idle()
	if effects, stats := effectsOf(t, changes), to.m.Stats(); effects != "" || stats.Expired+stats.Evicted != 0 || stats.Bytes != 0 {
		t.Errorf("effects %.100q, %d expired, %d evicted, %d bytes left", effects, stats.Expired, stats.Evicted, stats.Bytes)
	}
}

func TestExpiryDuringMoveIsCountedOnce(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.repeat(12_000, "SET {a}%d v PX 10") // more than Listen reports one by one
	from.do("SET {a}late v PX 20")
	v := from.open(to, slotsOfTag("a"))
	v.catchUp()
	r.wall += 10
	from.idle()
	v.freeze()
	v.seal()
	v.give()
	r.wall += 10
	from.idle()
	to.idle()
	v.take()
	if a, b := from.m.Stats().Expired, to.m.Stats().Expired; a != 12_000 || b != 1 {
		t.Errorf("%d keys expired in the source and %d in the target, want 12000 and 1", a, b)
	}
}

func TestGarbageIsPurgedInSteps(t *testing.T) {
	v, twins := hideInBoth(t, 4000)
	v.take()
	v.from.release(shard.All())
	v.from.restart()
	if entries := v.from.idle(); entries < 3 || entries > 5 || v.from.m.Bytes() != twins[v.from].m.Bytes() {
		t.Errorf("%d bytes are left after %d entries, want %d after 3 to 5", v.from.m.Bytes(), entries, twins[v.from].m.Bytes())
	}
	v.from.restart()
}

func TestEvictionSparesFrozenKeys(t *testing.T) {
	r := newMoveRig(t)
	g := r.groups[0]
	g.populate("{a}", 2)
	victims := g.candidates()
	g.open(r.groups[1], slotsOfTag("a")).freeze()
	if g.apply(evict.Proposal(victims)); g.m.Stats().Evicted != 0 || len(g.candidates()) != 0 {
		t.Errorf("%d frozen keys evicted, %d offered", g.m.Stats().Evicted, len(g.candidates()))
	}
}

func TestEvictionPrefersKeptCopies(t *testing.T) {
	v, _ := hideInBoth(t, 100)
	v.take()
	g, limit := v.from, v.from.m.Bytes()-500
	g.budget = entry.Limits{Steps: 1 << 20, MaxMemory: limit, Threshold: limit, Evicts: true}
	if g.apply(evict.Proposal(g.candidates())); g.m.Stats().Evicted != 0 || g.m.Bytes() > limit {
		t.Errorf("%d keys evicted, %d bytes used of %d", g.m.Stats().Evicted, g.m.Bytes(), limit)
	}
	g.restart()
}

func TestExpiryInEachPhaseIsCountedOnce(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.do("HSET {a}hash kept v", "HSETEX {a}hash PX 10 FIELDS 1 copying v", "HSETEX {a}hash PX 20 FIELDS 1 frozen v",
		"SET {a}copying v PX 10", "SET {a}frozen v PX 20", "SET {b}stays v PX 20")
	v := from.open(to, slotsOfTag("a"))
	v.catchUp()
	r.wall += 10
	from.idle()
	v.freeze()
	v.seal()
	r.wall += 10
	from.idle()
	v.give()
	v.take()
	to.idle()
	a, b := from.m.Stats(), to.m.Stats()
	if got := fmt.Sprint(a.Expired, a.ExpiredFields, b.Expired, b.ExpiredFields); got != "2 1 1 1" {
		t.Errorf("expired keys and fields in the source and the target: got %s, want 2 1 1 1", got)
	}
	from.restart()
	to.restart()
}

func TestCanceledFreezeNotifiesExpiries(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	var got []string
	from.m.OnNotifications(keyspace.ByEvent|keyspace.Expiries|keyspace.Hashes, func(_ Class, list []Notification) {
		for _, n := range list {
			got = append(got, n.Event+" "+string(n.Key))
		}
	})
	from.do("HSET {a}hash kept v", "HSETEX {a}hash PX 10 FIELDS 1 f v", "SET {a}key v PX 10")
	v := from.open(to, slotsOfTag("a"))
	v.catchUp()
	v.freeze()
	got = nil
	r.wall += 10
	if from.idle(); len(got) > 0 {
		t.Errorf("got %q during the freeze", got)
	}
	v.cancel()
	if want := "[hexpired {a}hash expired {a}key]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
	from.restart()
}
