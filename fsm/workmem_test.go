package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

// fixedHeap grants claims up to a total size.
type fixedHeap struct{ free, claimed int64 }

func (*fixedHeap) Pace() {}

func (h *fixedHeap) Claim(n int64) bool {
	if h.claimed+n > h.free {
		return false
	}
	h.claimed += n
	return true
}

func (h *fixedHeap) Unclaim(n int64)      { h.claimed -= n }
func (h *fixedHeap) Overdraws(int64) bool { return false }

// withLargeValues adds a value of about 2 MB of each type.
func withLargeValues(r *rig) *rig {
	for i := range 200 {
		m := fmt.Sprint(i, strings.Repeat("x", 10_000))
		r.do("APPEND string "+m, "RPUSH list "+m, "SADD set "+m, "GEOADD zset 1 1 "+m, fmt.Sprint("HSET hash ", i, " ", m), fmt.Sprint("XADD stream ", i, "-1 f ", m))
	}
	r.do("XGROUP CREATE stream g 0", "XREADGROUP GROUP g c COUNT 100 STREAMS stream >")
	return r
}

func TestWorkingMemoryFollowsTheRealNeed(t *testing.T) {
	r := withLargeValues(newRig(t))
	r.do("COPY set set2", "COPY set set3")
	for _, tt := range []struct {
		room int64
		p    entry.Proposal
		want string
	}{
		{3e6, pipelineOf("SUNIONSTORE out set set2 set3"), ":200"},
		{1, pipelineOf("SDIFFSTORE out set set2"), ":0"},
		{1, pipelineOf("COPY set set2 REPLACE"), ":1"},
		{5e6, pipelineOf("XREADGROUP GROUP g d STREAMS stream stream > 0"), "-OOM"},
		{5e6, pipelineOf("XREADGROUP GROUP g d STREAMS stream stream stream > > >"), "*1 "},
		{1, pipelineOf("LPOP list 10"), "*10"},
		{8e6, execOf("GETEX string"), "*1 $"},
		{8e6, execOf("GETEX string", "GETEX string"), "-EXECABORT"},
		{1, execOf("LRANGE list 0 -1", "DEL list"), "-EXECABORT"},
		{1, pipelineOf("DEL list"), ":1"},
	} {
		if got, _ := r.within(r.withRoom(tt.room), tt.p); !strings.HasPrefix(got[0], tt.want) {
			t.Errorf("%s with %d bytes of room: got %.80q, want %q", tt.p.Commands[0].Args, tt.room, got[0], tt.want)
		}
	}

	old := withLargeValues(rigAt(t, feature.WorkingMemory-1))
	got, _ := old.within(old.withRoom(1), pipelineOf("LPOP list 200"))
	old.want("an older version has no limit", got[0][:4], "*200")
}

func TestWorkingMemoryOfReads(t *testing.T) {
	r, heap := withLargeValues(newRig(t)), new(fixedHeap)
	r.m.SetHeap(heap)
	for _, line := range []string{
		"GET string", "HGETALL hash", "LRANGE list 0 -1", "SINTER set set", "SUNION set", "ZUNION 1 zset", "SRANDMEMBER set -200",
		"XRANGE stream - +", "DUMP string", "EVAL_RO return(#('x'):rep(2e6)) 0", "EVAL_RO redis.pcall('GET','string') 0",
	} {
		for _, heap.free = range []int64{0, 20e6} {
			got, _ := r.read(r.now, line, "LLEN list")
			refused := got[0] == '-' && strings.Contains(got, "memory")
			if refused != (heap.free == 0) || !strings.HasSuffix(got, " :200") || heap.claimed != 0 {
				t.Errorf("%s with %d bytes free: got %.80q, and %d bytes stay claimed", line, heap.free, got, heap.claimed)
			}
		}
	}

	heap.free = 0
	p, w := execOf("LLEN list", "GET string"), new(resp.Writer)
	if err := r.m.Read(&p, r.now, w); err != nil {
		t.Fatal(err)
	}
	r.want("a transaction of reads", short(w), "-"+string(resp.ExecAbort(resp.ErrWorkingMemory)))

	p = execOf("LRANGE list 0 -1", "DEL list")
	p.Commands[0].Read = true
	r.want("a read is not refused while its transaction commits", r.apply(p)[0][:7], "*2 *200")
}
