package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/snapshot"
	"github.com/raftkv/raftkv/resp"
)

// salvageRig applies each entry to an intact Machine, and to a copy that has lost some values.
type salvageRig struct {
	*rig
	salvaged *Machine
	salvage  *Salvage
}

// newSalvageRig runs the lines, and loses the cold values and pages for which damaged reports true.
func newSalvageRig(t *testing.T, lines []string, damaged func(stored []byte) bool) *salvageRig {
	r, store := newColdRig(t)
	for _, line := range lines {
		if got := r.do(line); strings.HasPrefix(got, "-") {
			t.Fatalf("%.40s: %s", line, got)
		}
	}
	m := New()
	return &salvageRig{r, m, restoreDamaged(t, m, r.m, store, damaged)}
}

// restoreDamaged gives m the state of source, which has tiering, without the damaged values.
func restoreDamaged(t *testing.T, m, source *Machine, store *memoryStore, damaged func(stored []byte) bool) *Salvage {
	spillAll(source)
	thin := writeThin(t, source)
	read := store.checkpoints[thinDir].read
	keys, err := snapshot.FindDamaged(bytes.NewReader(thin), func(ref ColdRef) bool {
		stored, _ := read(ref)
		return !damaged(stored)
	})
	if err != nil || len(keys) == 0 {
		t.Fatalf("got %d damaged keys and error %v", len(keys), err)
	}
	var expanded bytes.Buffer
	if err := snapshot.ExpandWithout(&expanded, bytes.NewReader(thin), read, keys); err != nil {
		t.Fatal(err)
	}
	if err := m.Restore(&expanded); err != nil {
		t.Fatal(err)
	}
	return NewSalvage(m, keys)
}

func (r *salvageRig) log(ps ...entry.Proposal) {
	r.apply(ps...)
	r.salvage.Apply(Position{Index: r.index, Term: 1}, &entry.Batch{Version: feature.Newest, ID: r.index * 7919, Now: r.now, Proposals: ps})
}

func (r *salvageRig) run(lines ...string) {
	for _, line := range lines {
		r.log(entry.Proposal{Commands: writes(line)})
	}
}

// finish returns the lost keys as "db/key". It checks that they are absent, and that all other keys are right.
func (r *salvageRig) finish() (names []string, unverified []uint64) {
	r.t.Helper()
	lost, unverified := r.salvage.Finish()
	for _, k := range lost {
		names = append(names, fmt.Sprint(k.DB, "/", k.Key))
	}
	want, got := describeKeys(r.rig), describeKeys(&rig{t: r.t, m: r.salvaged, now: r.now})
	for _, name := range names {
		delete(want, name)
	}
	for _, all := range []map[string]string{want, got} {
		for name := range all {
			if got[name] != want[name] && len(unverified) == 0 {
				r.t.Errorf("%s: got %q, want %q; lost: %s", name, got[name], want[name], names)
			}
		}
	}
	if err := New().Restore(bytes.NewReader(stream(r.t, r.salvaged))); err != nil {
		r.t.Error(err)
	}
	return names, unverified
}

// describeKeys returns the digest and the deadline of each key, by "db/key".
func describeKeys(r *rig) map[string]string {
	all := make(map[string]string)
	for db := range 2 {
		r.m.view(db).Each(func(e keyspace.Entry) bool {
			all[fmt.Sprint(db, "/", string(e.Key()))] = fmt.Sprint(e.ExpireAt())
			return true
		})
	}
	for name := range all {
		w := resp.NewWriter(2, nil)
		p := entry.Proposal{DB: int(name[0] - '0'), Commands: writes("DEBUG DIGEST-VALUE " + name[2:])}
		if err := r.m.Read(&p, r.now, w); err != nil || !strings.HasPrefix(short(w), "*1 ") {
			r.t.Fatalf("%s: got %q and error %v", name, short(w), err)
		}
		all[name] += short(w)
	}
	return all
}

var (
	lostText, goodText = strings.Repeat("LOST", 50), strings.Repeat("good", 50)

	salvageKeys = []string{
		"SET lost " + lostText, "SET good " + goodText, "SET other 1", "SET brief " + lostText + " PX 1000",
		"SADD lostset " + lostText, "SADD goodset " + goodText, "RPUSH lostlist a " + lostText, "RPUSH goodlist b " + goodText,
	}
)

func hasLostText(stored []byte) bool { return bytes.Contains(stored, []byte("LOST")) }

func TestSalvageFollowsLostKeys(t *testing.T) {
	lines := func(lines ...string) func(*salvageRig) { return func(r *salvageRig) { r.run(lines...) } }
	watched := func(r *salvageRig) {
		r.run("SET other 2")
		r.log(entry.Proposal{Atomic: true, Watches: r.watch(0, "other"), Commands: writes("SET other 3")})
	}
	for name, tt := range map[string]struct {
		log          func(*salvageRig)
		saved, added string // compared with the damaged keys
		unverified   bool
	}{
		"unrelated writes":        {log: lines("APPEND good x", "SADD goodset x", "GET lost", "DBSIZE")},
		"overwritten or deleted":  {log: lines("SET lost 1", "INCR lost", "DEL lostlist", "SUNIONSTORE lostset goodset"), saved: "0/lost 0/lostlist 0/lostset"},
		"changed":                 {log: lines("APPEND lost x", "SADD lostset x", "LPOP lostlist")},
		"changed, then replaced":  {log: lines("APPEND lost x", "MSET lost 1 other 2", "APPEND lost x"), saved: "0/lost"},
		"conditionally replaced":  {log: lines("APPEND lost x", "SET lost 1 XX", "SET lost 2 KEEPTTL")},
		"expired":                 {log: func(r *salvageRig) { r.now += 2000; r.run("APPEND brief x") }, saved: "0/brief"},
		"derived":                 {log: lines("SUNIONSTORE u lostset goodset", "COPY u v", "LMOVE lostlist goodlist LEFT LEFT"), added: "0/goodlist 0/u 0/v"},
		"sorted by a lost key":    {log: lines("RPUSH ids lost good", "SORT ids ALPHA GET * STORE out"), added: "0/out"},
		"renamed":                 {log: lines("RENAME lost new", "MOVE lostset 1"), saved: "0/lost 0/lostset", added: "0/new 1/lostset"},
		"moved while absent here": {log: lines("SUNIONSTORE u lostset", "MOVE u 1"), added: "0/u 1/u"},
		"swapped and flushed":     {log: lines("APPEND lost x", "SWAPDB 0 1", "SET lost 1", "SWAPDB 0 1", "FLUSHDB"), saved: "0/brief 0/lost 0/lostlist 0/lostset"},
		"a blind script":          {log: lines("EVAL redis.call('SET','lost',1)redis.call('DEL','lostset') 0"), saved: "0/lost 0/lostset"},
		"a script that reads":     {log: lines("EVAL redis.call('SET','copy',redis.call('GET','lost')) 1 other"), added: "0/copy 0/other", unverified: true},
		"a script that counts":    {log: lines("EVAL redis.call('SET','n',redis.call('DBSIZE')) 0"), added: "0/n", unverified: true},
		"WATCH":                   {log: watched},
		"WATCH after a change":    {log: func(r *salvageRig) { r.run("SADD lostset x"); watched(r) }, added: "0/other"},
		"a blocked client": {log: func(r *salvageRig) {
			r.log(entry.Proposal{Waits: true, Blocked: true, Commands: writes("BLMOVE lostlist taken LEFT LEFT 0")},
				entry.Proposal{Commands: writes("RPUSH lostlist x", "COPY taken copy")})
		}, added: "0/copy 0/taken"},
		"eviction": {log: func(r *salvageRig) {
			r.run("SADD lostset x", "SET other 2")
			r.log(evict.Proposal([]evict.Victim{{Key: []byte("other"), Version: r.watch(0, "other")[0].Version}}))
			r.run("INCR other")
		}, added: "0/other"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSalvageRig(t, salvageKeys, hasLostText)
			tt.log(r)
			want := strings.Fields("0/brief 0/lost 0/lostlist 0/lostset " + tt.added)
			want = slices.DeleteFunc(want, func(name string) bool { return slices.Contains(strings.Fields(tt.saved), name) })
			slices.Sort(want)
			if got, unverified := r.finish(); !slices.Equal(got, want) || (len(unverified) > 0) != tt.unverified {
				t.Errorf("got %s and the unverified entries %d, want %s", got, unverified, want)
			}
		})
	}
}

func TestSalvageLosesAValueWithOneDamagedPage(t *testing.T) {
	for _, v := range longValues {
		var lines []string
		for i := range 200 {
			lines = append(lines, v.add("q", i), v.add("intact", i))
		}
		pages := 0
		r := newSalvageRig(t, lines, func([]byte) bool { pages++; return pages == 2 })
		if got, _ := r.finish(); len(got) != 1 {
			t.Errorf("%s: got %s", v.name, got)
		}
	}
}

func TestSalvageLosesTheCompactionOfALostSeries(t *testing.T) {
	lines := []string{"TS.CREATE raw ENCODING UNCOMPRESSED", "TS.CREATE sums", "TS.CREATERULE raw sums AGGREGATION sum 10000"}
	for i := range 20_000 {
		lines = append(lines, fmt.Sprint("TS.ADD raw ", i, " 1"))
	}
	r := newSalvageRig(t, lines, func(stored []byte) bool { return len(stored) > 1000 })
	r.run("TS.ADD raw 50000 1")
	if got, _ := r.finish(); !slices.Equal(got, []string{"0/raw", "0/sums"}) {
		t.Errorf("got %s", got)
	}
}

// The edits to a lost key must not abort the move of the other keys.
func TestSalvageDuringASlotMove(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.repeat(1000, "RPUSH {a}edited LOST%040d")
	from.do("SET {a}replaced "+lostText, "SET {a}untouched "+lostText, "SET {a}good "+goodText)
	v := from.open(to, slotsOfTag("a"))
	v.catchUp()
	source, store := tiered(t)
	if err := source.Restore(bytes.NewReader(stream(t, to.m))); err != nil {
		t.Fatal(err)
	}
	s := restoreDamaged(t, to.m, source, store, hasLostText)
	from.do("LPOP {a}edited", "SET {a}replaced new")
	v.finish()
	if lost, _ := s.Finish(); len(lost) != 2 || lost[0].Key != "{a}edited" || lost[1].Key != "{a}untouched" || lost[0].Hidden {
		t.Errorf("got %+v", lost)
	}
	got, _ := (&rig{m: to.m}).read(0, "EXISTS {a}edited {a}untouched", "GET {a}replaced", "STRLEN {a}good")
	if want := ":0 $3 new :200"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSalvageDropsHiddenKeys(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.do("SET {a}lost " + lostText)
	v := from.open(to, slotsOfTag("a"))
	v.catchUp()
	source, store := tiered(t)
	if err := source.Restore(bytes.NewReader(stream(t, to.m))); err != nil {
		t.Fatal(err)
	}
	if lost, _ := restoreDamaged(t, to.m, source, store, hasLostText).Finish(); len(lost) != 1 || !lost[0].Hidden || to.m.Bytes() != 0 {
		t.Errorf("got %+v, and %d bytes remain", lost, to.m.Bytes())
	}
}

// Whatever the log does, each key is either listed as lost or right.
func TestSalvageKeepsNoWrongValue(t *testing.T) {
	commands := []string{
		"SET K v", "SET K v NX", "SET K v XX PX 500", "SETNX K v", "GETSET K v", "GETDEL K", "APPEND K x", "SETRANGE K 3 y", "MSETNX K 1 K 2", "DEL K K",
		"UNLINK K", "PEXPIRE K 300", "PEXPIRE K -1", "PERSIST K", "RENAME K K", "RENAMENX K K", "COPY K K", "COPY K K DB 1 REPLACE", "MOVE K 1", "MOVE K 0",
		"SWAPDB 0 1", "SADD K m", "SPOP K", "SMOVE K K m", "SUNIONSTORE K K K", "SINTERSTORE K K K", "RPUSH K e", "LPUSHX K e", "LPOP K", "LMPOP 2 K K LEFT",
		"LMOVE K K LEFT RIGHT", "SORT K ALPHA STORE K", "BITOP OR K K K", "ZUNIONSTORE K 2 K K", "ZRANGESTORE K K 0 -1", "HSET K f v", "PFMERGE K K",
	}
	names := strings.Fields("lost good other brief lostset goodset lostlist goodlist a b c d e f")
	kept := 0
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		name := func() string { return names[random.IntN(len(names))] }
		r := newSalvageRig(t, salvageKeys, hasLostText)
		var watches []entry.Watch
		for range 25 {
			p := entry.Proposal{DB: random.IntN(8) / 7, Atomic: random.IntN(4) == 0}
			for range 1 + random.IntN(2) {
				args := strings.Fields(commands[random.IntN(len(commands))])
				for i := range args {
					if args[i] == "K" {
						args[i] = name()
					}
				}
				p.Commands = append(p.Commands, writes(strings.Join(args, " "))...)
			}
			if p.Atomic && !slices.ContainsFunc(p.Commands, func(c entry.Command) bool { return string(c.Args[0]) == "SWAPDB" }) {
				p.Watches, watches = watches, r.watch(0, name())
			}
			r.now += 50
			r.log(p)
		}
		if _, unverified := r.finish(); len(unverified) > 0 || t.Failed() {
			t.Fatalf("seed %d: the unverified entries are %d", seed, unverified)
		}
		kept += len(describeKeys(&rig{t: t, m: r.salvaged, now: r.now}))
	}
	if kept < 300 {
		t.Errorf("only %d keys were kept", kept)
	}
}
