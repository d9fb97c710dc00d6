package fsm

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

// rigAt returns a rig at the given cluster version.
func rigAt(t testing.TB, version uint64) *rig {
	r := oldRig(t)
	r.system(system.ClusterVersion(version))
	return r
}

// repeat returns a proposal that repeats one command.
func repeat(line string, times int) entry.Proposal {
	lines := make([]string, times)
	for i := range lines {
		lines[i] = line
	}
	return entry.Proposal{Commands: writes(lines...)}
}

// Each entry removes a fixed number of expired keys for its cluster version, but readers see them
// all vanish at once.
func TestExpiredKeysAreRemovedIncrementally(t *testing.T) {
	const commands = 10
	for _, tt := range []struct {
		version   uint64
		tick, set int // keys removed by an empty entry, and by one with commands
	}{
		{2, 128, 128},
		{3, 512, 128 + 2*commands},
	} {
		t.Run(fmt.Sprint("version ", tt.version), func(t *testing.T) {
			r := rigAt(t, tt.version)
			r.now += 1000
			waiting := tt.tick + tt.set + 10
			for i := range waiting {
				r.do(fmt.Sprintf("SET k%d v PXAT %d", i, r.now+1000))
			}
			r.now += 1000
			for step, removes := range []int{tt.tick, tt.set, tt.tick} {
				p := entry.Proposal{}
				if step == 1 {
					p = repeat("DEL x", commands)
				}
				r.apply(p)
				waiting = max(0, waiting-removes)
				if got := r.m.Stats().Databases[0]; got.Due != waiting || got.Keys != 0 || got.Expires != 0 {
					t.Errorf("after entry %d: %+v, want %d that wait", step, got, waiting)
				}
				got, err := r.read(start+2000, "DBSIZE", "KEYS *", "RANDOMKEY")
				r.want("reads", got+fmt.Sprint(err), ":0 *0 $-1<nil>")
				r.now-- // removal continues under a slower clock
			}
		})
	}
}

// A backlog shrinks with log time, however few the entries are, but no entry removes more than a bounded number.
func TestBacklogShrinksWithTime(t *testing.T) {
	const keys, idle, busy = 12_000, 512, 130
	for _, version := range []uint64{feature.PacedExpiry - 1, feature.PacedExpiry} {
		r := rigAt(t, version)
		var load entry.Proposal
		for i := range keys {
			load.Commands = append(load.Commands, writes(fmt.Sprintf("SET k%d v PX 1000", i))...)
		}
		r.apply(load)
		waiting := keys
		for _, step := range []struct {
			pause         int64 // milliseconds
			commands      int
			fixed, byTime int
		}{
			{2000, 0, idle, 0}, // there was no backlog yet
			{0, 0, idle, 0},
			{10, 0, idle, 1280},
			{10, 1, busy, 1280},
			{60_000, 1, busy, 2048},
		} {
			r.m = r.copy() // the number must survive a snapshot
			r.now += step.pause
			r.apply(repeat("DEL x", step.commands))
			if waiting -= step.fixed; version >= feature.PacedExpiry {
				waiting -= step.byTime
			}
			if got := r.m.Stats().Databases[0].Due; got != waiting {
				t.Fatalf("version %d, %+v: %d keys wait, want %d", version, step, got, waiting)
			}
		}
	}
}

// The keys that an entry removes depend neither on the proposer's reads nor on snapshots.
func TestBacklogsAgree(t *testing.T) {
	whole, other := New(), follower{Machine: New()}
	index := uint64(0)
	apply := func(now int64, ps ...entry.Proposal) {
		index++
		applyBoth(t, Position{Index: index, Term: 1}, &entry.Batch{Version: feature.Newest, ID: index, Now: now, Proposals: ps}, whole, &other)
		if a, b := whole.Stats(), other.Stats(); a.Databases[0] != b.Databases[0] || a.Bytes != b.Bytes {
			t.Fatalf("entry %d: the proposer stores %+v, %d bytes, the follower %+v, %d bytes", index, a.Databases[0], a.Bytes, b.Databases[0], b.Bytes)
		}
	}
	apply(start, entry.Proposal{System: true, Commands: []entry.Command{system.ClusterInit("agree"), system.ClusterVersion(feature.Newest)}})
	for i := range 100 {
		p := entry.Proposal{}
		for j := range 100 {
			p.Commands = append(p.Commands, writes(fmt.Sprintf("SET k%d:%d v PX 1000", i, j), fmt.Sprintf("HSET h stays v f%d:%d v", i, j), fmt.Sprintf("HPEXPIRE h 1000 FIELDS 1 f%d:%d", i, j))...)
		}
		apply(start, p)
	}
	reads := repeat("DBSIZE", 50)
	for i := range reads.Commands {
		reads.Commands[i].Read = true
	}
	spoilt := repeat("SET a b", 50)
	spoilt.Atomic, spoilt.Watches = true, []entry.Watch{{Key: []byte("h"), Version: 1}}
	nowhere := repeat("SET a b", 1) // an EXEC has one reply regardless of its contents
	nowhere.DB = 99
	wrong := repeat("SET a", 50)
	given := entry.Proposal{Commands: writes("HSET other stays v e1 v e2 v e3 v", "HEXPIRE other 100 FIELDS 3 e1 e2 e3", "COPY h copy")}
	for step := 0; ; step++ {
		apply(start+2000, [][]entry.Proposal{{reads}, {spoilt}, {nowhere}, {wrong}, {given, reads}, {reads, given}, {}}[step%7]...)
		if step%5 == 0 {
			other.Machine = restartFollower(t, whole, other.Machine)
		}
		if due, ok := whole.NextDue(); !ok || due > start+2000 {
			t.Logf("all is removed after %d entries", step+1)
			return
		}
	}
}

// BenchmarkRemoveBacklog reports the CPU time for each of a million keys that expire together.
func BenchmarkRemoveBacklog(b *testing.B) {
	const keys, each = 1_000_000, 1000
	var took time.Duration
	for range b.N {
		r := rigAt(b, feature.Newest)
		for i := 0; i < keys; i += each {
			var p entry.Proposal
			for j := range each {
				p.Commands = append(p.Commands, writes(fmt.Sprintf("SET key:%d v PX 1000", i+j))...)
			}
			r.apply(p)
		}
		r.now += 1000
		runtime.GC()
		took += cputime.Of(func() {
			for _, ok := r.m.NextDue(); ok; _, ok = r.m.NextDue() {
				r.now += 10
				r.apply()
			}
		})
	}
	b.ReportMetric(float64(took)/float64(b.N*keys), "cpu-ns/key")
}
