package eviction

import (
	"fmt"
	"math/rand"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/settings"
)

// rig is a Machine that plans eviction before each entry, as a leader does.
type rig struct {
	t         testing.TB
	m         *fsm.Machine
	e         *Evictor
	s         *settings.Settings
	memory    variableMemory
	elapsed   atomic.Int64 // the Evictor reads the clock in the background
	index     uint64
	elections uint64
}

func newRig(t testing.TB, policy string, maxMemory int64) *rig {
	t.Helper()
	r := &rig{t: t, m: fsm.New(), s: settings.New()}
	r.s.MaxMemory.Store(maxMemory)
	r.memory.set(unlimited)
	r.e = New(r.m, r.s, r.now)
	r.e.WatchMemory(&r.memory)
	r.system(system.ClusterInit("test"))
	r.system(system.ClusterVersion(feature.Newest))
	r.policy(policy)
	return r
}

// variableMemory is a Memory that a test can change while the Evictor reads it in the background.
type variableMemory struct{ current atomic.Pointer[Memory] }

func (v *variableMemory) set(m Memory)              { v.current.Store(&m) }
func (v *variableMemory) Limits() api.MemoryLimits  { return (*v.current.Load()).Limits() }
func (v *variableMemory) Refresh() api.MemoryLimits { return (*v.current.Load()).Refresh() }
func (v *variableMemory) Free() int64               { return (*v.current.Load()).Free() }

func (r *rig) now() time.Time { return time.UnixMilli(1e12).Add(time.Duration(r.elapsed.Load())) }

func (r *rig) advance(d time.Duration) { r.elapsed.Add(int64(d)) }

func (r *rig) policy(name string) {
	r.t.Helper()
	for i, p := range system.Policies {
		if p == name {
			r.system(system.SettingsSet(system.Value{Name: system.MaxMemoryPolicy, N: int64(i)}))
			return
		}
	}
	r.t.Fatal("no policy ", name)
}

func (r *rig) system(c entry.Command) {
	r.apply(entry.Limits{}, entry.Proposal{System: true, Commands: []entry.Command{c}})
}

// do applies a command with its planned eviction, and records the key access.
func (r *rig) do(words ...string) {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	r.e.Used(0, args[1])
	r.log(api.Content{Commands: []api.Command{{Args: args}}})
}

// log applies one entry and returns where its budget ran out.
func (r *rig) log(ps ...api.Content) entry.Cut {
	budget, victims := r.e.Plan(ps)
	if budget.Steps = 1 << 50; len(victims) > 0 {
		ps = append(ps, evict.Proposal(victims))
	}
	return r.apply(budget, ps...)
}

func (r *rig) apply(budget entry.Limits, ps ...entry.Proposal) entry.Cut {
	r.t.Helper()
	r.index++
	replies := make([]*resp.Writer, len(ps))
	for i := range ps {
		replies[i] = resp.NewWriter(2, nil)
	}
	b := &entry.Batch{Version: feature.Newest, ID: r.index, Now: r.now().UnixMilli(), Budget: budget, Proposals: ps}
	cut := r.m.Apply(fsm.Position{Index: r.index, Term: 1 + r.elections}, b, replies)
	for i := range replies {
		if b := replies[i].Bytes(); len(b) > 0 && b[0] == '-' {
			r.t.Fatalf("%q: %s", ps[i].Commands[0].Args, b)
		}
	}
	return cut
}

// has reports whether a key exists.
func (r *rig) has(key string) bool {
	w := resp.NewWriter(2, nil)
	if err := r.m.Read(&api.Content{Commands: []api.Command{{Args: [][]byte{[]byte("EXISTS"), []byte(key)}, Read: true}}}, r.now().UnixMilli(), w); err != nil {
		r.t.Fatal(err)
	}
	return string(w.Bytes()) == ":1\r\n"
}

// keys writes n small keys. Every other key has a TTL: key i expires after i hours.
func (r *rig) keys(n int) {
	for i := range n {
		if key := fmt.Sprint("k", i); i%2 == 0 {
			r.do("SET", key, "v")
		} else {
			r.do("SET", key, "v", "EX", fmt.Sprint(3600*i))
		}
		r.advance(time.Second)
	}
}

// left returns the number of remaining keys without and with a TTL.
func (r *rig) left(n int) (stay, expire int) {
	for i := range n {
		switch {
		case !r.has(fmt.Sprint("k", i)):
		case i%2 == 0:
			stay++
		default:
			expire++
		}
	}
	return stay, expire
}

// Each policy evicts only eligible keys, and no more than necessary.
func TestPolicies(t *testing.T) {
	const n = 200
	for _, policy := range system.Policies {
		t.Run(policy, func(t *testing.T) {
			r := newRig(t, policy, 0)
			r.keys(n)
			full := r.m.Bytes()
			r.s.MaxMemory.Store(full * 3 / 4)
			r.log()
			stay, expire := r.left(n)
			if policy == system.NoEviction {
				if stay+expire != n || r.e.CanEvict() || r.e.Overfull() {
					t.Errorf("%d keys are left of %d", stay+expire, n)
				}
				return
			}
			if volatile := strings.HasPrefix(policy, "volatile-"); volatile != (stay == n/2) {
				t.Errorf("%d are left of the keys that do not expire, and %d of the others", stay, expire)
			}
			if over := r.m.Bytes() - full*3/4; over > 0 || over < -full/n*2 {
				t.Errorf("the keyspace exceeds its limit by %d bytes", over)
			}
			if policy == "volatile-ttl" && (r.has("k1") || !r.has(fmt.Sprint("k", n-1))) {
				t.Error("the key that expires first is there, or the last one is not")
			}
			if strings.HasSuffix(policy, "-lru") && !r.has(fmt.Sprint("k", n-1)) {
				t.Error("the key that was used last is gone")
			}
			r.s.MaxMemory.Store(1)
			for entries := 0; r.e.Overfull() && entries < 20; entries++ { // random picks may miss the last ones
				r.log()
			}
			if _, expire = r.left(n); expire != 0 || r.e.Overfull() {
				t.Errorf("with no room at all %d keys stay that could go; overfull: %v", expire, r.e.Overfull())
			}
		})
	}
}

// A node's own policy applies once the cluster version supports eviction, until the cluster sets a
// policy.
func TestOwnPolicy(t *testing.T) {
	r := &rig{t: t, m: fsm.New(), s: settings.New()}
	r.s.Policy = "allkeys-random"
	r.e = New(r.m, r.s, r.now)
	want := func(when, policy string) {
		t.Helper()
		if got := r.e.Policy(); got != policy || r.e.EvictsAny() != (policy == "allkeys-random") {
			t.Errorf("%s: %s, want %s", when, got, policy)
		}
	}
	r.system(system.ClusterInit("test"))
	r.system(system.ClusterVersion(feature.Eviction - 1))
	want("with older nodes", system.NoEviction)
	r.system(system.ClusterVersion(feature.Eviction))
	want("without them", "allkeys-random")
	r.policy("volatile-ttl")
	want("with a policy of the cluster", "volatile-ttl")
	r.policy(system.NoEviction)
	want("with none of the cluster", system.NoEviction)
}

// A large value evicts many small keys, over as many entries as needed.
func TestEvictionForLargeValue(t *testing.T) {
	r := newRig(t, "allkeys-lru", 0)
	const n = 3 * maxVictims
	for i := range n {
		r.do("SET", fmt.Sprint("k", i), "v")
	}
	r.advance(time.Second)
	r.s.MaxMemory.Store(r.m.Bytes())
	r.do("SETRANGE", "large", fmt.Sprint(r.m.Bytes()*9/10), "x")
	entries := 0
	for ; r.e.Overfull(); entries++ {
		r.log()
	}
	if !r.has("large") || entries < 2 || entries > 4 {
		t.Errorf("after %d entries there is room; the large value is there: %v", entries, r.has("large"))
	}
}

// newKeys returns a proposal that writes n keys, numbered from first.
func newKeys(first, n int) (p api.Content) {
	for i := range n {
		p.Commands = append(p.Commands, api.Command{Args: [][]byte{[]byte("SET"), fmt.Appendf(nil, "key:%06d", first+i), []byte("value")}})
	}
	return p
}

// Under steady load at the limit, entries carry enough candidates and defer nothing. Overwrites
// evict nothing.
func TestSteadyLoadIsNotDeferred(t *testing.T) {
	r := newRig(t, "allkeys-lru", 100_000)
	const batch, entries = 100, 50
	for i := range entries {
		if cut := r.log(newKeys(i*batch, batch)); cut.Set || r.m.Bytes() > 100_100 {
			t.Fatalf("entry %d: cut %+v, %d bytes", i, cut, r.m.Bytes())
		}
	}
	r.policy("allkeys-random")
	r.log()
	evicted := r.m.Stats().Evicted
	r.s.MaxMemory.Store(r.m.Bytes() + 100*batch) // headroom to recreate any evicted keys
	for range 3 {
		r.log(newKeys((entries-1)*batch, batch))
	}
	if got := r.m.Stats().Evicted; evicted == 0 || got != evicted {
		t.Errorf("%d keys were evicted for new ones, and %d more for overwrites", evicted, got-evicted)
	}
}

// A pipeline that copies one large key many times evicts the copies, not their source.
func TestSourceOfCopiesStays(t *testing.T) {
	const size, limit = 80_000, 640_000
	r := newRig(t, "allkeys-lru", limit)
	r.do("SETRANGE", "day", fmt.Sprint(size), "x")
	var p api.Content
	for i := range 100 {
		p.Commands = append(p.Commands, api.Command{Args: [][]byte{[]byte("BITOP"), []byte("NOT"), fmt.Append(nil, "away:", i), []byte("day")}})
	}
	for cut := r.log(p); cut.Set; cut = r.log(p) {
		if p.Commands = p.Commands[cut.Command:]; r.m.Bytes() > limit+size*11/10 {
			t.Fatalf("%d bytes with %d commands to go", r.m.Bytes(), len(p.Commands))
		}
	}
	if !r.has("day") || !r.has("away:99") {
		t.Errorf("the source exists: %v; the last copy exists: %v", r.has("day"), r.has("away:99"))
	}
}

// Writes continue while the keyspace shrinks to a much lower maxmemory.
func TestWritesContinueAfterMaxMemoryIsLowered(t *testing.T) {
	r := newRig(t, "allkeys-random", 0)
	const keys = 5 * maxVictims
	r.log(newKeys(0, keys))
	r.s.MaxMemory.Store(r.m.Bytes() / 10)
	entries := 0
	for ; r.e.Overfull() && entries < 20; entries++ {
		if cut := r.log(newKeys(keys+10*entries, 10)); cut.Set && entries < 3 {
			t.Fatalf("entry %d was cut at %+v", entries, cut)
		}
	}
	if entries < 4 || r.e.Overfull() {
		t.Errorf("after %d entries the keyspace has %d bytes", entries, r.m.Bytes())
	}
}

// Expired keys are removed before any live key is evicted.
func TestExpiredGoFirst(t *testing.T) {
	r := newRig(t, "allkeys-lru", 0)
	r.do("SET", "old", "v")
	for i := range 5000 {
		r.do("SET", fmt.Sprint("k", i), "v", "PX", "1000")
	}
	r.advance(time.Minute)
	r.log() // advancing the clock removes some
	r.s.MaxMemory.Store(r.m.Bytes() - 10000)
	r.log()
	if !r.has("old") || r.m.Stats().Evicted != 0 {
		t.Errorf("%d keys were evicted that existed", r.m.Stats().Evicted)
	}
	if r.e.Overfull() {
		t.Error("there is no room yet")
	}
}

// With few keys, sampling sees them all and the oldest is evicted.
func TestOldestOfFew(t *testing.T) {
	for range 20 {
		r := newRig(t, "allkeys-lru", 0)
		for i := range 5 {
			r.do("SET", fmt.Sprint("k", i), "v")
			r.advance(time.Second)
		}
		r.s.MaxMemory.Store(r.m.Bytes() - 1)
		r.log()
		if r.has("k0") || !r.has("k1") {
			t.Fatal("another key than the oldest was evicted")
		}
	}
}

// TestIdleAndFrequency checks the values behind OBJECT IDLETIME and OBJECT FREQ.
func TestIdleAndFrequency(t *testing.T) {
	r := newRig(t, "allkeys-lru", 0)
	r.do("SET", "a", "1")
	r.advance(90 * time.Second)
	r.do("SET", "b", "1")
	r.advance(10 * time.Second)
	for key, want := range map[string]int64{"a": 100, "b": 10} {
		if got := r.object("IDLETIME", key); got != want {
			t.Errorf("%s was idle for %d s, want %d", key, got, want)
		}
	}
	if _, ok := r.e.Frequency(0, []byte("a"), 0); ok {
		t.Error("Frequency succeeded under an LRU policy")
	}
	r.policy("volatile-lfu")
	for range 1000 {
		r.e.Used(0, []byte("a"))
	}
	r.e.Used(0, []byte("b"))
	frequency := func(key string) int64 {
		n, ok := r.e.Frequency(0, []byte(key), 0)
		if !ok {
			t.Error("Frequency failed under an LFU policy")
		}
		return n
	}
	if a, b := frequency("a"), frequency("b"); a < 10 || a > 40 || b != initialCounter {
		t.Errorf("counters %d and %d after 1000 uses and one", a, b)
	}
	before := frequency("a")
	r.advance(3*time.Minute + time.Second)
	if got := frequency("a"); got != before-3 {
		t.Errorf("three minutes later the counter is %d, was %d", got, before)
	}
	if _, ok := r.e.Idle(0, []byte("a"), 0); ok {
		t.Error("Idle succeeded under an LFU policy")
	}
}

// LRU and LFU retain the popular keys of a skewed workload.
func TestHitRate(t *testing.T) {
	rate := func(policy string) float64 {
		r := newRig(t, policy, 200_000)
		popular := rand.NewZipf(rand.New(rand.NewSource(1)), 1.01, 1, 9999)
		hits := 0
		const reads = 50_000
		for range reads {
			r.advance(time.Millisecond)
			if key := fmt.Sprint("key:", popular.Uint64()); r.has(key) {
				r.e.Used(0, []byte(key))
				hits++
			} else {
				r.do("SET", key, "0123456789012345678901234567890123456789")
			}
		}
		return float64(hits) / reads
	}
	random, recent, frequent := rate("allkeys-random"), rate("allkeys-lru"), rate("allkeys-lfu")
	t.Logf("hits: random %.3f, LRU %.3f, LFU %.3f", random, recent, frequent)
	if recent < random+0.01 || frequent < random+0.02 {
		t.Errorf("hits: random %.3f, LRU %.3f, LFU %.3f", random, recent, frequent)
	}
}

// BenchmarkSet writes new keys, with and without an eviction per write.
func BenchmarkSet(b *testing.B) {
	for _, policy := range []string{system.NoEviction, "allkeys-random", "allkeys-lru", "volatile-lru"} {
		b.Run(policy, func(b *testing.B) {
			r := newRig(b, policy, 0)
			set := func(from, n int) {
				const batch = 100
				for i := 0; i < n; i += batch {
					p := api.Content{}
					for j := range batch {
						key := []byte(fmt.Sprint("key:", from+i+j))
						r.e.Used(0, key)
						p.Commands = append(p.Commands, api.Command{Args: [][]byte{[]byte("SET"), key, []byte("0123456789012345"), []byte("EX"), []byte("36000")}})
					}
					r.log(p)
				}
			}
			const keys = 500_000
			set(0, keys)
			r.s.MaxMemory.Store(r.m.Bytes())
			b.ResetTimer()
			set(keys, b.N)
		})
	}
}
