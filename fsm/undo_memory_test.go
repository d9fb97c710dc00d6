package fsm

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/unit"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// expandLine replaces # with i, and $ with a value of 400 bytes.
func expandLine(line string, i int) [][]byte {
	return words(strings.ReplaceAll(strings.ReplaceAll(line, "#", strconv.Itoa(i)), "$", strings.Repeat(strconv.Itoa(i%10), 400)))
}

func heapAfterGC() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // a sync.Pool keeps what earlier tests left in it for one more cycle
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

type interrupter struct{}

func (interrupter) Overflow() { panic(interrupter{}) }

func untilInterrupted(run func()) {
	defer func() {
		if r := recover(); r != nil && r != (interrupter{}) {
			panic(r)
		}
	}()
	run()
}

// The size of the undo log covers the memory that it really holds, grows only with what was overwritten,
// and is the same on a replica whose trees have another shape and are shared with a snapshot. Undo also
// reverts an interrupted command.
func TestUndoLogSize(t *testing.T) {
	const n, slack = 10_000, 2 << 20
	for _, tt := range tier.Sample(4, []struct {
		fill, change string // commands, for each number up to n
		maxCopies    int64  // of the data, that the change may need
	}{
		{"SET k# $", "EXPIRE k# 100", 0},
		{"SET k# $", "DEL k#", 1},
		{"SET k# $", "EXPIRE k# 100; APPEND k# x; SET k# y$; INCR n", 1},
		{"SETRANGE a 9999 x", "BITOP NOT a a; SETBIT a 1 1; RENAME a b; RENAME b a", 0},
		{"APPEND a $", "SETRANGE a #00 $$$$", 2},
		{"HSET k# f #", "HSET k# g 1", 5},
		{"HSET h f# $", "HINCRBY h n 1; HDEL h f#", 1},
		{"HSET h f# $", "HEXPIRE h 100 FIELDS 1 f#; HSET h f# x$", 2},
		{"SADD s #$", "SPOP s", 1},
		{"ZADD z # #$", "ZREMRANGEBYSCORE z 0 #", 1},
		{"RPUSH l $", "LMOVE l l LEFT RIGHT; LSET l # x$$", 4},
		{"RPUSH l $", "LTRIM l 500 -1; LREM l 50 $; LREM l -50 $; LREM l 1 $", 0},
		{"XADD x # f $", "XADD x MINID # * f v; XDEL x #", 0},
		{"XADD x # f $; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >", "XCLAIM x g d 0 #; XACK x g #", 0},
	}) {
		t.Run(tt.change, func(t *testing.T) {
			r := newRig(t)
			for i := range n {
				for line := range strings.SplitSeq(tt.fill, ";") {
					reply(r.m.keys, start, 1, expandLine(line, i))
				}
			}
			replica, before, data := r.copy(), stream(t, r.m), r.m.keys.Bytes()
			defer replica.Snapshot().Release()
			change := func(m *Machine) (counted int64) {
				m.keys.Begin()
				for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(n)[:n*3/4] {
					for line := range strings.SplitSeq(tt.change, ";") {
						reply(m.keys, start, uint64(i), expandLine(line, i))
					}
				}
				return m.keys.Bytes() - data + int64(m.keys.UndoLog().Size())
			}
			counter, heap := r.m.keys.Counter(), heapAfterGC()
			counted := change(r.m)
			used := heapAfterGC() - heap
			t.Logf("%d bytes of data; counted %d more, used %d", data, counted, used)
			if counted > tt.maxCopies*data+slack || used > counted*5/4+slack {
				t.Error("the log is too large, or holds more than it counts")
			}
			if other := change(replica); other != counted {
				t.Errorf("a replica counted %d", other)
			}
			replica.keys.Undo()
			replica.keys.UndoLog().LimitWaste(300_000, interrupter{})
			untilInterrupted(func() { change(replica) })
			for _, m := range []*Machine{r.m, replica} {
				m.keys.Undo()
				if m.keys.SetCounter(counter); !bytes.Equal(stream(t, m), before) || m.keys.Bytes() != data {
					t.Error("the state differs after Undo")
				}
			}
		})
	}
}

// Old values, messages and Lua's own memory share what is free.
func TestUnitsStayWithinTheCapacity(t *testing.T) {
	r := newRig(t)
	r.set(system.ScriptMaxMemory, 1<<30)
	r.eval("for i = 1, 10000 do redis.call('SET', i, ('x'):rep(1000)) end")
	const overwrite, hold = "for i = 1, 3000 do redis.call('SET', i, ('y'):rep(1000)) end ", "local t = {} for i = 1, 3500 do t[i] = ('z'):rep(1000) end "
	for _, tt := range []struct {
		text string
		fits bool
	}{
		{"for i = 1, 10000 do redis.call('SET', i, ('y'):rep(1000)) end", false},
		{"for i = 1, 10000 do redis.call('PUBLISH', i, ('y'):rep(1000)) end", false},
		{overwrite + hold, false},
		{hold + overwrite, false},
		{hold, true},
		{overwrite, true},
		{"for i = 1, 10000 do redis.call('EXPIRE', i, 100) end", true},
	} {
		p := pipelineOf("EVAL text 0")
		p.Commands[0].Args[1] = []byte(tt.text)
		if got, _ := r.within(r.withRoom(6e6), p); tt.fits && got[0] != "$-1" || !tt.fits && !strings.Contains(got[0], "memory_capacity") {
			t.Errorf("%s: got %q", tt.text, got[0])
		}
	}
	var sets []string
	for i := range 10_000 {
		sets = append(sets, "SETRANGE "+strconv.Itoa(i+1)+" 0 z")
	}
	got, _ := r.within(r.withRoom(2e6), execOf(sets...))
	r.want("overwriting all keys", got[0], aborted(unit.ErrMemory))
}

// A nearly full node deletes everything in one unit, unless the keys are scattered and a rollback may follow.
func TestMassDeletionInAUnit(t *testing.T) {
	const n = 10_000
	var keys, dels []string
	for i := range n {
		keys, dels = append(keys, strconv.Itoa(i+1)), append(dels, "DEL "+strconv.Itoa(i+1))
	}
	eval := func(text string) entry.Proposal {
		p := pipelineOf("EVAL text 0")
		p.Commands[0].Args[1] = []byte(text)
		return p
	}
	const sweep = "for _, k in ipairs(redis.call('KEYS', '*')) do redis.call('DEL', k) end "
	delAll := "DEL " + strings.Join(keys, " ")
	for _, tt := range tier.Sample(3, []struct {
		name string
		unit entry.Proposal
		left int // n means that the unit is rolled back
	}{
		{"a script over KEYS", eval(sweep + "for i = 1, 500 do redis.call('SET', i, i) end"), 500},
		{"a script that also counts", eval("for i, k in ipairs(redis.call('KEYS', '*')) do redis.call('DEL', k) redis.call('INCR', 'n' .. i % 10) end"), 10},
		{"a script that also adds keys", eval("local k = redis.call('KEYS', '*') for i = 1, 3000 do redis.call('DEL', k[i]) redis.call('INCR', 'n' .. i % 2900) end"), 9900},
		{"a script that then hits a limit", eval(sweep + "redis.call('SETRANGE', 'k', 5e7, 'x')"), n},
		{"one command in a script", eval("local t = {} for i = 1, 7000 do t[i] = i end redis.pcall('DEL', unpack(t))"), n},
		{"deletions last", execOf(append([]string{"SET k v"}, dels...)...), 1},
		{"one deletion last", execOf("SET k v", delAll), 1},
		{"deletions first", execOf(append(dels[:n:n], "SET k v")...), n},
		{"one deletion first", execOf(delAll, "SET k v"), n},
	}) {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			r.eval("for i = 1, 10000 do redis.call('SET', i, ('x'):rep(1000), 'EX', 1000 + i) end")
			r.m.EnableBacklog(1 << 20)
			size := r.m.keys.Bytes()
			got, _ := r.within(r.withRoom(5e6), tt.unit)
			if refused := strings.Contains(got[0], "memory_capacity"); refused != (tt.left == n) || refused && r.m.keys.Bytes() != size {
				t.Errorf("got %.200q, and %d of %d bytes are left", got[0], r.m.keys.Bytes(), size)
			}
			r.want("the keys left", r.do("DBSIZE"), ":"+strconv.Itoa(tt.left))
			r.want("a later write", r.do("SET later v"), "+OK")
		})
	}
}

// New values are charged about the memory that they take. The charge for a large hash is a bound that
// includes the tables of deadlines, so it is less tight for a hash that keeps only one page.
func TestNewValuesInAUnit(t *testing.T) {
	for _, tt := range tier.Sample(3, []struct {
		line     string
		maxRatio float64 // of the charge to the memory
	}{
		{"HSET k# a 1 b #", 2},
		{"HSET k# a $", 2.6},
		{"SADD k# a b", 2},
		{"SADD k# $", 2},
		{"ZADD k# 1 a", 2},
		{"ZADD k# 1 $", 2},
		{"HSETEX k# EX 100 FIELDS 1 a $", 2},
	}) {
		keys := newRig(t).m.keys
		heap := heapAfterGC()
		keys.Begin()
		for i := range 20_000 {
			reply(keys, start, 1, expandLine(tt.line, i))
		}
		used := heapAfterGC() - heap
		counted := keys.Bytes() + int64(keys.UndoLog().Size())
		t.Logf("%s: counted %d bytes, %d of them as data, and used %d", tt.line, counted, keys.Bytes(), used)
		if float64(counted) > float64(used)*tt.maxRatio || used > counted*5/4 {
			t.Errorf("%s: the charge is too far from the memory used", tt.line)
		}
	}
}
