package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/internal/machine/ingest"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// workOf encodes the commands of a step in database 0. A leading ? sets IfAbsent.
func workOf(lines ...string) (b []byte) {
	for _, line := range lines {
		line, ifAbsent := strings.CutPrefix(line, "?")
		b = importstep.Append(b, importstep.Command{IfAbsent: ifAbsent, Args: words(line)})
	}
	return b
}

// step sends step n of import "i" as owner "me".
func (r *rig) step(n int, lines ...string) string {
	args := append(words(fmt.Sprint("RAFT.IMPORT RUN i me ", n, " at", n)), workOf(lines...))
	return r.apply(entry.Proposal{Commands: []entry.Command{{Args: args}}})[0]
}

func (r *rig) imported() system.Import {
	one, _ := r.m.status.load().system.Import("i")
	return one
}

func (r *rig) reads(lines ...string) string {
	got, _ := r.read(r.now, lines...)
	return got
}

func TestImportStepsApplyOnceInOrder(t *testing.T) {
	r := newRig(t)
	r.want("before OPEN", r.step(1, "INCR n"), refusal(resp.ErrNoImport))
	r.do("RAFT.IMPORT OPEN i me REPLICA")
	first := r.step(1, "INCR n", "RPUSH l a")
	r.want("again", r.step(1, "INCR n", "RPUSH l a"), first)
	r.want("behind a gap", r.step(3, "INCR n"), "-TRYAGAIN step 2 of this import is missing")
	r.do("RAFT.IMPORT OPEN i me REPLICA") // retry after a lost reply
	r.m = r.copy()
	r.step(1, "INCR n")
	r.step(2, "INCRBY n 10")
	r.want("data", r.reads("GET n", "LLEN l"), "$2 11 :1")

	if got := r.do("RAFT.IMPORT OPEN i other REPLICA"); !strings.Contains(got, "position $3 at2") {
		t.Errorf("the next owner got %q", got)
	}
	r.want("the former owner", r.step(3, "INCR n"), refusal(resp.ErrImportTaken))
	r.want("its CLOSE", r.do("RAFT.IMPORT CLOSE i me"), refusal(resp.ErrImportTaken))
	r.want("CLOSE", r.do("RAFT.IMPORT CLOSE i other", "RAFT.IMPORT CLOSE i", "RAFT.IMPORT LIST"), ":1 :0 *0")
}

// A replica runs its master's commands later than the master did.
func TestKeysDoNotExpireForAReplica(t *testing.T) {
	r := newRig(t)
	r.do("RAFT.IMPORT OPEN i me REPLICA")
	soon, past := fmt.Sprint(" ", start+10, " "), fmt.Sprint(" ", start-10, " ")
	r.step(1, "SET a 1 PXAT"+soon, "SET b 1 PXAT"+past, "SET c 1", "PEXPIREAT c"+past, "SET gone 1 PXAT"+soon,
		"HSET h f 1", "HPEXPIREAT h"+past+"FIELDS 1 f", "SET m 1 PXAT"+past, "MOVE m 1")
	for range 3 {
		r.now += 1000
		r.apply()
	}
	r.want("for clients", r.reads("DBSIZE", "GET a"), ":0 $-1")
	if _, some := r.m.NextDue(); some {
		t.Error("an idle leader would log ticks forever")
	}
	r.step(2, "INCR a", "PERSIST a", "PERSIST b", "PERSIST c", "HPERSIST h FIELDS 1 f")
	r.want("prolonged", r.reads("MGET a b c", "HGET h f"), "*3 $1 2 $1 1 $1 1 $1 1")
	r.do("RAFT.IMPORT CLOSE i")
	r.apply()
	if a, b := r.m.keys.Stored(0), r.m.keys.Stored(1); a != 4 || b != 0 {
		t.Errorf("%d and %d keys are stored after the import", a, b)
	}
}

func TestHeldKeysOutliveAClockThatGoesBack(t *testing.T) {
	r := newRig(t)
	r.do("RAFT.IMPORT OPEN i me REPLICA")
	r.step(1, fmt.Sprint("SET a 1 PXAT ", start-10))
	r.index++
	r.m.Apply(Position{r.index, 1}, &entry.Batch{Version: feature.Newest, Now: r.now, WallOffset: -1000}, nil)
	r.want("expired stays expired", r.reads("GET a"), "$-1")
	r.step(2, "PERSIST a")
	r.want("prolonged", r.reads("GET a"), "$1 1")
}

// Clients cannot write during an exclusive import, because a full resync would remove their writes.
func TestExclusiveImportRejectsWrites(t *testing.T) {
	r := newRig(t)
	r.doIn(3, "SET k v")
	r.want("with keys", r.do("RAFT.IMPORT OPEN i me EXCLUSIVE"), refusal(resp.ErrNotEmpty))
	r.do("RAFT.IMPORT OPEN file f SHARED", "RAFT.IMPORT OPEN i me EXCLUSIVE FORCE")
	for _, line := range []string{
		"SET a 1", "FLUSHALL", "BLPOP l 0", "RAFT.FENCE SET a 1", "FUNCTION FLUSH", "RAFT.IMPORT OPEN j you SHARED",
		"RAFT.IMPORT CLEAR file f 1 p 8 0 16383 k",
	} {
		r.want(line, r.do(line), refusal(resp.ErrImporting))
	}
	if got := r.do("EVAL return(redis.call('SET','a',1)) 0"); !strings.HasPrefix(got, "-READONLY") {
		t.Errorf("a script that writes: %q", got)
	}
	r.want("a script that reads", r.do("EVAL return(redis.call('EXISTS','a')) 0"), ":0")
	r.step(1, "EVAL redis.call('SET','b',1) 0")
	r.do("RAFT.IMPORT CLOSE i")
	r.want("afterwards", r.do("INCR b"), ":2")
}

func TestImportCountsWhatItKeptAndWhatFailed(t *testing.T) {
	r := newRig(t)
	r.do("SET old 1", "RAFT.IMPORT OPEN i me SHARED")
	r.step(1, "?SET old 2", "?SET new 2", "LPUSH old x", "NOSUCH", "GET old", "RAFT.IMPORT CLOSE i", "DEBUG DIGEST", "SET last 1")
	r.want("data", r.reads("MGET old new last"), "*3 $1 1 $1 2 $1 1")
	if got := r.imported(); got.Kept != 1 || got.Failed != 5 || !strings.HasPrefix(got.Failure, `"LPUSH" "old" in database 0: WRONGTYPE`) {
		t.Errorf("%+v", got)
	}
	damaged := append(words("RAFT.IMPORT RUN i me 2 p"), append(workOf("SET half 1"), 0, 9))
	r.want("damaged", r.apply(entry.Proposal{Commands: []entry.Command{{Args: damaged}}})[0], refusal("ERR the commands of this step are damaged"))
	r.want("nothing of it", r.reads("EXISTS half"), ":0")
}

func TestClearTakesDatabasesSlotsAndAPrefix(t *testing.T) {
	r := newRig(t)
	for db := range 3 {
		r.doIn(db, "MSET a{b} 1 x{b} 1", "SET a{a} 1") // slots 3300 and 15495
	}
	r.do("RAFT.IMPORT OPEN i me SHARED", "RAFT.IMPORT CLEAR i me 1 p 1 0 9999 a", `RAFT.IMPORT CLEAR i me 2 p 4 0 16383 ""`)
	r.want("database 0", r.do("EXISTS a{b}", "DBSIZE"), ":0 :2")
	r.want("the others", r.doIn(1, "DBSIZE")+r.doIn(2, "DBSIZE"), ":3:0")
	for _, bad := range []string{"65536 0 1", "-1 0 1", "1 2 1", "1 0 16384", "1 -1 0"} {
		r.want(bad, r.do("RAFT.IMPORT CLEAR i me 3 p "+bad+" k"), refusal(resp.ErrNotInteger))
	}
}

func TestImportsHaveLimits(t *testing.T) {
	r := newRig(t)
	r.want("a long name", r.do("RAFT.IMPORT OPEN "+strings.Repeat("n", 513)+" me SHARED"), refusal(ingest.ErrTextTooLong))
	for i := range system.MaxImports {
		r.do(fmt.Sprint("RAFT.IMPORT OPEN ", i, " me SHARED"))
	}
	r.want("one too many", r.do("RAFT.IMPORT OPEN i me SHARED"), refusal(ingest.ErrTooMany))
	r.now += ingest.Lifetime + 1
	if r.do("RAFT.IMPORT OPEN i me SHARED"); len(r.m.status.load().system.Imports()) != 1 {
		t.Error("abandoned imports are kept")
	}
	if got := rigAt(t, 6).do("RAFT.IMPORT LIST"); !strings.HasPrefix(got, "-ERR unknown command") {
		t.Errorf("in an older cluster: %q", got)
	}
}

func TestGrowthOfAStepIsThatOfItsCommands(t *testing.T) {
	m, line := newRig(t).m, "SETRANGE k 1000000 x"
	if got, want := m.Growth(0, append(words("RAFT.IMPORT RUN i me 1 p"), workOf(line, "SETRANGE l 1000000 x"))), 2*m.Growth(0, words(line)); got != want {
		t.Errorf("%d, want %d", got, want)
	}
}

// FuzzImportsAgree is FuzzReplicasAgree with steps of imports between the entries of clients.
func FuzzImportsAgree(f *testing.F) {
	for seed := range tier.Size[uint64](2, 6) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		g, whole, other := newGenerator(seed), New(), follower{Machine: New()}
		b := &entry.Batch{Version: feature.Newest, Proposals: []entry.Proposal{
			{System: true, Commands: []entry.Command{system.ClusterInit("agree"), system.ClusterVersion(feature.Newest)}},
		}}
		for i := range uint64(80) {
			applyBoth(t, Position{Index: i + 1, Term: 1}, b, whole, &other)
			if i == seed%80 {
				other.Machine = restartFollower(t, whole, other.Machine)
			}
			b = g.batch(whole)
			b.Proposals = append(b.Proposals, entry.Proposal{Commands: []entry.Command{g.importing(whole)}})
		}
		if a, b := stream(t, whole), stream(t, other.Machine); !bytes.Equal(a, b) {
			t.Fatalf("replicas diverged, first difference at %d", difference(a, b))
		}
	})
}

// importing generates the next RAFT.IMPORT call.
func (g *generator) importing(m *Machine) entry.Command {
	one, open := m.status.load().system.Import("i")
	switch n := g.IntN(20); {
	case !open:
		return entry.Command{Args: words("RAFT.IMPORT OPEN i me " + system.ImportModes[min(2, g.IntN(5))] + " FORCE")}
	case n == 0:
		return entry.Command{Args: words("RAFT.IMPORT CLOSE i")}
	case n == 1:
		return entry.Command{Args: words(fmt.Sprint("RAFT.IMPORT CLEAR i me ", one.Step+1, " p 3 0 ", g.IntN(resp.Slots), ` ""`))}
	}
	var b []byte
	for range g.IntN(2 * ingest.BatchSize) {
		args := g.command().Args
		b = importstep.Append(b, importstep.Command{DB: max(0, g.IntN(6)-3), IfAbsent: len(args) > 1 && g.IntN(9) == 0, Args: args})
	}
	return entry.Command{Args: append(words(fmt.Sprint("RAFT.IMPORT RUN i me ", one.Step+1, " p")), b)}
}
