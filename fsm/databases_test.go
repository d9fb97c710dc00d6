package fsm

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func setDatabases(n int64) entry.Command {
	return system.SettingsSet(system.Value{Name: system.Databases, N: n})
}

func TestDatabasesAreASetting(t *testing.T) {
	r := newRig(t)
	const outOfRange = "-" + string(resp.ErrDBRange)
	uses := func(db int) string {
		w := resp.NewWriter(2, nil)
		if err := r.m.Read(&entry.Proposal{DB: db, Commands: writes("EXISTS none")}, r.now, w); err != nil {
			t.Fatal(err)
		}
		n := strconv.Itoa(db)
		return strings.Join([]string{short(w), r.doIn(db, "DEL none"), r.do("MOVE none "+n, "COPY none none DB "+n, "SWAPDB 1 "+n)}, " ")
	}
	refused := strings.TrimSpace(strings.Repeat(outOfRange+" ", 5))
	r.want("by default", uses(16), refused)
	r.want("raise", r.system(setDatabases(50)), "+OK")
	r.want("the last", uses(49), ":0 :0 :0 :0 +OK")
	r.want("the next", uses(50), refused)
	r.want("in a script", r.do("EVAL return(redis.call('SELECT',49)) 0"), "+OK")
	r.system(setDatabases(20))
	if got := r.copy().Databases(); got != 50 {
		t.Errorf("got %d databases after lowering the setting, want 50", got)
	}

	old := &rig{t: t, m: New(), now: start}
	old.system(system.ClusterInit("test"), system.ClusterVersion(feature.MoreDatabases-1))
	if got := old.system(setDatabases(50)); !strings.Contains(got, "unknown setting") {
		t.Errorf("below its cluster version: got %s", got)
	}
}

// Random commands have the same results in high databases as in the first three, also on a follower that restarts.
func TestHighDatabasesActLikeLowOnes(t *testing.T) {
	high := [...]int{17, MaxDatabases - 1, 2}
	for seed := range uint64(tier.Size(3, 30)) {
		low, far, follower := newRig(t), newRig(t), newRig(t)
		for _, r := range []*rig{low, far, follower} {
			r.system(setDatabases(MaxDatabases))
		}
		g := gen.New(seed, New().Specs(), func(name, token string) bool {
			return !slices.Contains([]string{"move", "swapdb", "debug", "pfselftest"}, name) && token != "DB" && !strings.HasPrefix(name, "script")
		})
		g.Near = true
		for step := range 400 {
			g.Now = start + int64(step)*10
			a, b := g.IntN(len(high)), g.IntN(len(high))
			var common []entry.Command
			for range 5 {
				_, args := g.Command()
				common = append(common, entry.Command{Args: args})
			}
			key := g.Pick(gen.Keys()...)
			across := g.Pick("MOVE "+key+" %[2]d", "COPY "+key+" "+key+" DB %[2]d REPLACE", "SWAPDB %[1]d %[2]d", "COPY "+key+" copy DB %[2]d")
			undone := g.IntN(5) == 0
			run := func(r *rig, from, to int) string {
				p := entry.Proposal{DB: from, Atomic: undone, Commands: slices.Concat(common, writes(fmt.Sprintf(across, from, to)))}
				if undone {
					p.Commands = append(p.Commands, writes("FLUSHALL", "SETRANGE huge 500000000 x")...)
				}
				r.index++
				w := resp.NewWriter(2, nil)
				budget := entry.Limits{Steps: 1 << 40, MaxMemory: 32 << 20, Threshold: 32 << 20}
				r.m.Apply(Position{r.index, 1}, &entry.Batch{Version: feature.Newest, ID: r.index, Now: g.Now, Budget: budget, Proposals: []entry.Proposal{p}}, []*resp.Writer{w})
				if err := r.m.Read(&entry.Proposal{DB: to, Commands: writes("DBSIZE", "DEBUG DIGEST-VALUE "+key)}, g.Now, w); err != nil {
					t.Fatal(err)
				}
				return short(w)
			}
			want := run(low, a, b)
			if got := run(far, high[a], high[b]); got != want {
				t.Fatalf("seed %d, step %d:\n got %.300q\nwant %.300q", seed, step, got, want)
			}
			if run(follower, high[a], high[b]); step%40 == 0 {
				follower.m = restartFollower(t, far.m, follower.m)
			}
		}
	}
}

func TestWatchInHighDatabases(t *testing.T) {
	r := newRig(t)
	r.system(setDatabases(100))
	exec := func(watches []entry.Watch) string {
		return r.apply(entry.Proposal{Atomic: true, Watches: watches, Commands: writes("EXISTS none")})[0]
	}
	watches := r.watch(40, "k")
	r.doIn(41, "SET k v")
	r.want("created in another database", exec(watches), "*1 :0")
	r.doIn(40, "SET k v", "FLUSHALL")
	r.m = r.copy()
	r.want("created and flushed", exec(watches), "*-1")
}

// A database without keys adds nothing to a snapshot or to the statistics, and one with a key takes little memory.
func TestHighDatabasesAreCheap(t *testing.T) {
	r := newRig(t)
	r.system(setDatabases(MaxDatabases))
	r.doIn(BaseDatabases, "SET k v")
	size := len(stream(t, r.m))
	const used = 1000
	before := heapInUse()
	for db := range used {
		r.doIn(MaxDatabases-1-db, "GET k", "DEL k")
	}
	if got, listed := len(stream(t, r.m)), len(r.m.Stats().Databases); got > size+8 || listed != BaseDatabases+1 {
		t.Errorf("the snapshot grew from %d to %d bytes, and %d databases are listed", size, got, listed)
	}
	for db := range used {
		r.doIn(MaxDatabases-1-db, "SET k v")
	}
	if each := (heapInUse() - before) / used; each > 8<<10 {
		t.Errorf("a database with one key takes %d bytes", each)
	}
	runtime.KeepAlive(r)
}

func TestHighDatabasesReachEveryFormat(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.system(setDatabases(2000))
	changes := follow(t, from.m)
	for _, db := range []int{0, 200, 1024} {
		from.doIn(db, "SET {a} before", "SET {a}evicted v")
		from.apply(evict.Proposal([]evict.Victim{{DB: db, Key: []byte("{a}evicted"), Version: from.m.Versions(db, words("{a}evicted"))[0]}}))
	}
	var got []int
	eachChange(t, changes, func(c *backlog.Change) { got = append(got, c.DB) })
	if want := []int{0, 0, 0, 200, 200, 200, 1024, 1024, 1024}; !slices.Equal(got, want) {
		t.Errorf("got changes in the databases %v, want %v", got, want)
	}
	move := from.open(to, slotsOfTag("a"))
	move.catchUp()
	from.doIn(200, "SET {a} during")
	from.doIn(500, "SET {a} new")
	move.finish()
	to.restart()
	for db, want := range map[int]string{0: "$6 before :1", 200: "$6 during :1", 500: "$3 new :1", 1024: "$6 before :1"} {
		if got := to.read(db, "GET {a}", "DBSIZE"); got != want {
			t.Errorf("database %d after the move: got %q, want %q", db, got, want)
		}
	}
}

func TestImportClearsHighDatabases(t *testing.T) {
	for _, tt := range []struct {
		selected importstep.Databases
		want     string
	}{
		{importstep.OnlyDatabase(3), ":0 :1 :1"},
		{importstep.OnlyDatabase(40), ":1 :0 :1"},
		{importstep.AllDatabases, ":0 :0 :0"},
	} {
		r := newRig(t)
		r.system(setDatabases(50))
		each := func(line string) string { return r.doIn(3, line) + " " + r.doIn(40, line) + " " + r.doIn(41, line) }
		each("SET k v")
		r.do("RAFT.IMPORT OPEN file me SHARED", fmt.Sprintf(`RAFT.IMPORT CLEAR file me 1 at %d 0 16383 ""`, tt.selected))
		r.want(fmt.Sprintf("selection %#x", tt.selected), each("DBSIZE"), tt.want)
	}
}
