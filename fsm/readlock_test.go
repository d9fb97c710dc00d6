package fsm

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/luahost"
	"github.com/raftkv/raftkv/fsm/internal/machine/readlock"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/overrides"
)

// pause is a script observer that suspends a read until resume is closed.
type pause struct {
	entry.Observer
	reached, resume chan struct{}
}

func (*pause) Ran(int, [][]byte, string, uint32) {}

func (p *pause) Logged(int, string) {
	close(p.reached)
	<-p.resume
}

// pausedRead starts a transaction that stops before the given commands. finish lets it continue,
// and returns their replies and whether a writer overtook it.
func (r *rig) pausedRead(lines ...string) (finish func() (string, bool)) {
	resume, wait := r.pausedCommands(r.now, writes(lines...))
	return func() (string, bool) {
		resume()
		return wait()
	}
}

// pausedCommands is like pausedRead, but lets the caller work between resuming and waiting.
func (r *rig) pausedCommands(now int64, cmds []entry.Command) (resume func(), wait func() (string, bool)) {
	o := &pause{reached: make(chan struct{}), resume: make(chan struct{})}
	stop := entry.Command{Args: words("EVAL_RO redis.log(3,'') 0"), Caller: &entry.Caller{Observer: o}}
	p := &entry.Proposal{Atomic: true, Commands: append([]entry.Command{stop}, cmds...)}
	w, done := resp.NewWriter(2, nil), make(chan error)
	go func() { done <- r.m.Read(p, now, w) }()
	<-o.reached
	return func() { close(o.resume) }, func() (string, bool) {
		if err := <-done; err != nil {
			r.t.Error(err)
		}
		return strings.TrimPrefix(short(w), fmt.Sprintf("*%d $-1 ", len(p.Commands))), p.Commands[0].Overtaken
	}
}

// numbered returns prefix followed by n repetitions of format, each filled with its index.
func numbered(prefix, format string, n int) string {
	var b strings.Builder
	b.WriteString(prefix)
	for i := range n {
		b.WriteString(" " + strings.ReplaceAll(format, "#", strconv.Itoa(i)))
	}
	return b.String()
}

// fillAllTypes stores values that span several pages, and returns reads that cover them.
func (r *rig) fillAllTypes() (reads []string) {
	const n = 1000
	r.do(numbered("MSET", "k# v#", n), numbered("RPUSH l", "e#", n), numbered("SADD s", "m#", n), numbered("HSET h", "f# v#", n),
		numbered("ZADD z", "# m#", n), "HSET small a 1", "SETBIT bits 1000000 1", "PFADD p a b c", "PEXPIRE k1 5000",
		"HPEXPIRE h 5000 FIELDS 1 f1", "XADD x 1-1 a 1", "XADD x 2-1 a 2", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS x >")
	return []string{
		"KEYS *", "SCAN 0 COUNT 5000", "DBSIZE", "MGET k0 k1 k2 new", "PTTL k1", "LRANGE l 0 -1", "SMEMBERS s", "SISMEMBER s m5", "SUNION s s",
		"HGETALL h", "HGET h f5", "HGETALL small", "ZRANGE z 0 -1 WITHSCORES", "ZSCORE z m5", "BITCOUNT bits", "PFCOUNT p", "SORT_RO l ALPHA",
		"XRANGE x - +", "XINFO STREAM x FULL", "XPENDING x g", "DUMP z", "MEMORY USAGE h", "DEBUG DIGEST", "SCRIPT EXISTS " + strings.Repeat("0", 40),
	}
}

var changesToAllTypes = []string{
	"MSET k0 x k2 longer new 1", "DEL k3", "PERSIST k1", "LSET l 500 x", "LPOP l 10", "RPUSH l y", "SREM s m5", "SADD s new", "HSET h f5 x new y",
	"HDEL h f6", "HSET small a 2", "ZINCRBY z 7 m5", "ZREMRANGEBYRANK z 0 9", "SETBIT bits 5 1", "PFADD p d e", "XADD x 3-1 a 3", "XDEL x 1-1",
	"XREADGROUP GROUP g c STREAMS x >", "XACK x g 1-1", "XREADGROUP GROUP g d CLAIM 0 STREAMS x >", "COPY z z2", "RENAME s s2", "SADD s2 more",
}

func TestWritersOvertakeALongRead(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"writes": func(r *rig) { r.do(changesToAllTypes...) },
		"script": func(r *rig) { r.do("EVAL redis.call('HSET','h','f5','x');redis.call('LSET','l',5,'x') 0") },
		"expiry": func(r *rig) { r.now += 10_000; r.do("SET new 1") },
		"flush":  func(r *rig) { r.do("FLUSHALL", "SET k0 x") },
		"swap":   func(r *rig) { r.do("SWAPDB 0 1"); r.doIn(1, changesToAllTypes...) },
		"restore": func(r *rig) {
			r.m.Replace(r.copy())
			r.do(changesToAllTypes...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, twin := newRig(t), newRig(t)
			reads := r.fillAllTypes()
			before, _ := r.read(r.now, reads...)
			finish := r.pausedRead(reads...)
			change(r)
			after, _ := r.read(r.now, reads...)
			if got, overtaken := finish(); got != before || !overtaken {
				t.Errorf("the long read saw the old state: %v; overtaken: %v", got == before, overtaken)
			}
			twin.fillAllTypes()
			change(twin)
			if want, _ := twin.read(twin.now, reads...); after != want || after == before {
				t.Error("a later read did not see the new state")
			}
			if r.m.Digest() != twin.m.Digest() {
				t.Error("the read changed the state")
			}
			if r.m.mu.HasOvertaken() {
				t.Error("a view is still pinned")
			}
		})
	}
}

// Run with -race: reads must not touch anything that Apply modifies.
func TestReadsAreAtomicDuringApply(t *testing.T) {
	r := newRig(t)
	reads := append([]string{"GET n", "EVAL_RO return(redis.call('HGET','h','f7')) 0"}, r.fillAllTypes()...)
	r.do("SET n 0", "HSET h f7 0", numbered("ZADD counts 0 n", "# m#", 200), "SCRIPT LOAD return(redis.call('HGET','h','f7'))")
	r.m.Replace(r.copy()) // a restored script is compiled on first use
	reads = append(reads, "ZSCORE counts n")
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for range 5 {
				got, err := r.read(start, reads...)
				if f := strings.Fields(got); err != nil || f[1] != f[3] || f[1] != f[len(f)-1] {
					t.Errorf("counters %s, %s and %s differ; error %v", f[1], f[3], f[len(f)-1], err)
				}
			}
		})
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	for i := 0; i < 2000; i++ {
		select {
		case <-done:
			return
		default:
			r.do(append([]string{"INCR n", "HINCRBY h f7 1", "ZINCRBY counts 1 n", "EVAL return(redis.call('HGET','h','f7')) 0"}, changesToAllTypes...)...)
		}
	}
	<-done
}

// Random reads return the same whether or not random entries are applied before and while they run.
// Run with -race.
func TestOvertakenRandomReads(t *testing.T) {
	for seed := range uint64(4) {
		r, g := newRig(t), newGenerator(seed)
		if seed%2 == 1 { // use the large encodings
			large := overrides.Entries(0)
			large["list-max-listpack-size"], large["hll-sparse-max-bytes"] = 1, 0
			r.m.keys.Configure(large)
		}
		apply := func(entries int) {
			for range entries {
				r.index++
				r.m.Apply(Position{Index: r.index, Term: 1}, g.batch(r.m), nil)
			}
		}
		for round := range 25 {
			var reads []entry.Command
			for len(reads) < 100 {
				if c := g.specs[g.IntN(len(g.specs))]; c.Kind == spec.Read {
					reads = append(reads, g.call(c))
				}
			}
			var replies [2]string
			for i, entries := range []int{0, 8} {
				r.m.status.seeds.Store(0)
				r.m.unlogged = luahost.Unlogged{} // the first run's EVAL_RO would help an earlier EVALSHA_RO of the second
				resume, wait := r.pausedCommands(0, reads)
				apply(entries)
				resume()
				apply(entries)
				replies[i], _ = wait()
			}
			if at := difference([]byte(replies[0]), []byte(replies[1])); replies[0] != replies[1] {
				t.Fatalf("seed %d, round %d: got %.100q, want %.100q", seed, round, replies[1][at:], replies[0][at:])
			}
		}
	}
}

func TestReloadWaitsForOvertakenReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.do("SET k old")
		finish, old := r.pausedRead("GET k"), weak.Make(r.m.keys)
		r.do("SET k new")
		loading, loaded := make(chan struct{}, 1), make(chan struct{})
		defer close(loaded)
		go r.m.Reload(func() (*Machine, error) {
			loading <- struct{}{}
			<-loaded
			return New(), nil
		})
		if synctest.Wait(); len(loading) > 0 {
			t.Fatal("the new state is loaded while a read holds the old one")
		}
		got, _ := finish() // must not wait for the load
		r.want("GET", got, "$3 old")
		<-loading
		runtime.GC()
		runtime.GC()
		if old.Value() != nil {
			t.Error("the old keyspace is still referenced")
		}
	})
}

func TestLongReadCountsOnce(t *testing.T) {
	r := newRig(t)
	s := &fakeScheduler{}
	r.m.SetReadScheduler(s)
	var missed []string
	r.m.OnNotifications(keyspace.Misses|ByKey, func(_ Class, ns []Notification) {
		for _, n := range ns {
			missed = append(missed, string(n.Key))
		}
	})
	r.do(numbered("RPUSH l", "#", 30_000))
	if _, err := r.read(start, "GET a", "LRANGE l 0 -1", "LRANGE b 0 -1"); err != nil {
		t.Fatal(err)
	}
	st := r.m.Stats()
	r.want("hits, misses, events, long reads", fmt.Sprint(st.Hits, st.Misses, missed, s.begun, s.ended), "1 2 [a b] 1 1")
	r.do("PEXPIRE l 10")
	if got, err := r.read(start+10, "GET a", "LRANGE l 0 -1"); got != "" || err == nil || s.begun != s.ended {
		t.Errorf("past the deadline: %.20q, %v; %d long reads begun, %d ended", got, err, s.begun, s.ended)
	}
}

// fakeScheduler counts long reads, and passes the end of each grace period to the test.
type fakeScheduler struct {
	begun, ended int
	grace        chan func()
}

func (s *fakeScheduler) BeginLong() { s.begun++ }
func (s *fakeScheduler) EndLong()   { s.ended++ }

func (s *fakeScheduler) AfterGrace(fn func()) func() bool {
	s.grace <- fn
	return func() bool { return true }
}

func TestWriterWaitsForTheGracePeriod(t *testing.T) {
	for _, expires := range []bool{false, true} {
		r := newRig(t)
		s := &fakeScheduler{grace: make(chan func())}
		r.m.SetReadScheduler(s)
		r.do("SET k old")
		finish, written := r.pausedRead("GET k"), make(chan string, 1)
		go func() { written <- r.do("SET k new") }()
		if endGrace := <-s.grace; expires {
			endGrace()
			written <- <-written
		}
		if got, overtaken := finish(); got != "$3 old" || overtaken != expires {
			t.Errorf("grace period over: %v; got %q, overtaken: %v", expires, got, overtaken)
		}
		r.want("SET", <-written, "+OK")
	}
}

func TestPinnedMemoryIsBounded(t *testing.T) {
	const size = 1 << 20
	r := newRig(t)
	set := func(key string) {
		r.apply(entry.Proposal{Commands: []entry.Command{{Args: [][]byte{[]byte("SET"), []byte(key), make([]byte, size)}}}})
	}
	set("big")
	for i := range 2 * readlock.MinPinnedLimit / size { // copies share their bytes, but count fully
		r.do("COPY big " + strconv.Itoa(i))
	}
	finish := r.pausedRead("STRLEN 0")
	writes := 0
	for ; writes == 0 || !r.pinsTooMuch() && writes < 1000; writes++ {
		set("big")
	}
	if want := readlock.MinPinnedLimit / size; writes < want-2 || writes > want+1 {
		t.Errorf("the limit was reached after %d MiB, want about %d", writes, want)
	}
	applied, written := r.m.Applied(), make(chan string)
	go func() { written <- r.do("DEL 0") }()
	for r.m.mu.TryRLock() { // until the writer has arrived
		r.m.mu.RUnlock()
		runtime.Gosched()
		if r.m.Applied() != applied {
			t.Fatal("the writer did not wait")
		}
	}
	got, _ := finish()
	r.want("STRLEN", got, ":1048576")
	r.want("DEL", <-written, ":1")
}

func TestCopiedPagesCountAsPinned(t *testing.T) {
	r := newRig(t)
	r.do(numbered("MSET", "k# v", 5000), numbered("HSET h", "f# v", 5000))
	finish := r.pausedRead("PING")
	defer finish()
	var last int64
	for _, line := range []string{"SET k1 w", "HSET h f1 w"} {
		r.do(line)
		pinned := r.pinned()
		if pinned-last < 1024 || pinned-last > 16<<10 {
			t.Errorf("%s pinned %d bytes, want a page or two", line, pinned-last)
		}
		last = pinned
	}
}

// pinned returns the memory that overtaken reads keep alive.
func (r *rig) pinned() int64 {
	bytes, _ := r.m.mu.Pinned()
	return bytes
}

func (r *rig) pinsTooMuch() bool {
	bytes, limit := r.m.mu.Pinned()
	return bytes > limit
}

func TestClonedValuesCountAsPinned(t *testing.T) {
	r := newRig(t)
	r.do(numbered("MSET", "k# v", 50000), numbered("HSET h", "f# "+strings.Repeat("v", 60), 120), "SETBIT b 999999 1")
	r.do(numbered("RPUSH l", strings.Repeat("v", 60), 120))
	finish := r.pausedRead("PING")
	defer finish()
	r.do("EXPIRE h 100", "EXPIRE b 100", "EXPIRE l 100") // copies the pages that hold the keys
	for _, line := range []string{"HSET h f1 w", "SETBIT b 1 1", "LSET l 1 w"} {
		before := r.pinned()
		r.do(line)
		if got := r.pinned() - before; got < 120*60 {
			t.Errorf("%s pinned %d bytes, want the size of the value", line, got)
		}
	}
}

func TestIsLongRead(t *testing.T) {
	const n = 25_000
	r := newRig(t)
	r.do(numbered("MSET", "k# v", n), numbered("RPUSH l", "#", n), numbered("SADD s", "m#", n), numbered("HSET h", "f# v", n),
		numbered("ZADD z", "# m#", n), numbered("GEOADD g", "13 52 m#", n), "SADD few a", "SETBIT bits 40000000 1", "SETRANGE text 5000 x")
	r.do(strings.Split(numbered("XADD x 1-0 a b", ",XADD x 2-# a b", n), ",")...)
	r.do("XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >", "CMS.INITBYDIM deep 1 1000000", "CMS.INITBYDIM wide 1000000 5")
	for want, lines := range map[bool][]string{
		true: {
			"KEYS nothing*", "SCAN 0 COUNT 1000000", "LRANGE l 0 -1", "LPOS l x", "SORT_RO l", "SMEMBERS s", "SSCAN s 0 COUNT 99999", "SUNION few s",
			"SINTER s s", "SRANDMEMBER few -50000", "HGETALL h", "DUMP h", "ZRANGE z 0 -1", "ZREVRANGEBYSCORE z +inf -inf", "ZUNION 2 z few",
			"GEOSEARCH g FROMLONLAT 13 52 BYRADIUS 1 km", "XRANGE x - +", "XREVRANGE x + -", "XREAD STREAMS x 0", "XPENDING x g - + 99999",
			"XINFO STREAM x FULL COUNT 0", "BITCOUNT bits", "LCS text text", "DEBUG DIGEST", numbered("MGET", "k#", n), "CMS.QUERY deep a",
		},
		false: {
			"GET k1", "SCAN 0", "LRANGE l 0 99", "LRANGE l -10 -1", "LINDEX l 5", "LLEN l", "SMEMBERS few", "SSCAN s 0", "SINTER few s", "SDIFF few s",
			"SRANDMEMBER s", "SRANDMEMBER few 50000", "HGETALL missing", "HSCAN h 0 COUNT 100", "ZRANGE z 0 9 WITHSCORES", "ZREVRANGE z 0 9",
			"ZRANGE z 10 20 BYSCORE", "ZRANGEBYSCORE z -inf +inf LIMIT 0 10", "GEOSEARCH g FROMLONLAT 50 10 BYRADIUS 1 km", "GEOPOS g m1",
			"XRANGE x - + COUNT 10", "XRANGE x 2-5 2-9", "XREAD STREAMS x $", "XREAD COUNT 10 STREAMS x 0", "XPENDING x g", "XPENDING x g - + 10",
			"XINFO STREAM x", "XINFO GROUPS x", "GETRANGE bits 0 10", "MEMORY USAGE h", "OBJECT ENCODING h", "RANDOMKEY", "DEBUG", "NOSUCH", "LRANGE l x y",
			"CMS.QUERY wide a",
		},
	} {
		for _, line := range lines {
			if got := r.m.IsLongRead(&entry.Proposal{Commands: writes(line)}); got != want {
				t.Errorf("%.40s: long is %v, want %v", line, got, want)
			}
		}
	}
	// No declaration may make the estimate panic, whatever the key holds.
	for _, c := range table().All() {
		for _, key := range []string{"l", "s", "h", "z", "x", "bits", "missing"} {
			for args := range 8 {
				for _, filler := range []string{key, "1"} {
					r.m.IsLongRead(&entry.Proposal{Commands: writes(numbered(c.Name+" "+key, filler, args), c.Name)})
					for _, sub := range c.Sub {
						r.m.IsLongRead(&entry.Proposal{Commands: writes(numbered(c.Name+" "+sub.Name, key, args))})
					}
				}
			}
		}
	}
}
