package fsm

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
)

// expandLine replaces # with i, and $ with a value of 400 bytes.
func expandLine(line string, i int) [][]byte {
	return words(strings.ReplaceAll(strings.ReplaceAll(line, "#", strconv.Itoa(i)), "$", strings.Repeat(strconv.Itoa(i%10), 400)))
}

func heapAfterGC() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The size of the undo log covers the memory that it really holds, grows only with what was overwritten,
// and is the same on a replica whose trees have another shape and are shared with a snapshot.
func TestUndoLogSize(t *testing.T) {
	const n, slack = 10_000, 2 << 20
	for _, tt := range []struct {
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
	} {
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
	var sets, dels []string
	for i := range 10_000 {
		sets, dels = append(sets, "SETRANGE "+strconv.Itoa(i+1)+" 0 z"), append(dels, "DEL "+strconv.Itoa(i+1))
	}
	got, _ := r.within(r.withRoom(2e6), execOf(sets...), execOf(dels...), execOf(dels[:1000]...))
	r.want("overwriting all keys", got[0], aborted(errTransactionMemory))
	r.want("deleting all keys", got[1], aborted(errTransactionMemory))
	r.want("after deleting some", r.do("DBSIZE"), ":9000")
}
