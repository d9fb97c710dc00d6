package fsm

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// An abandoned snapshot keeps no old data, and no way of writing it succeeds.
func TestLongWorkAbandonsSnapshots(t *testing.T) {
	for _, line := range tier.Sample(3, []string{
		"EVAL for\ti=1,9999\tdo\tredis.call('EXPIRE',i,100)end 0",
		numbered("HSET h", "#0 v", 999),
		numbered("DEL", "#", 9999),
		numbered("MSET", "# v", 9999),
	}) {
		for _, free := range []int64{0, 1 << 30} {
			r := newRig(t)
			r.m.SetHeap(&fixedHeap{free: free})
			r.eval("for i = 1, 9999 do redis.call('SET', i, ('x'):rep(1000)) redis.call('HSET', 'h', i, ('x'):rep(1000)) end")
			s, before := r.m.Snapshot(), heapAfterGC()
			r.do("SET ordinary write")
			if _, err := s.WriteTo(io.Discard); err != nil {
				t.Fatal(err)
			}
			r.run(strings.Split(line, " ")...)
			var want error
			if grown := heapAfterGC() - before; free == 0 {
				if want = ErrAbandoned; grown > 1<<20 {
					t.Errorf("%.20s: the heap grew by %d bytes", line, grown)
				}
			}
			file, _ := s.RDB(rdbfile.Options{Content: rdbfile.Keys})
			_, errSnapshot := s.WriteValidated(io.Discard)
			_, errFile := file.WriteTo(io.Discard)
			for i, err := range []error{errSnapshot, errFile, file.WritePart(io.Discard, file.Totals())} {
				if !errors.Is(err, want) {
					t.Errorf("%.20s with %d bytes free, form %d: got %v, want %v", line, free, i, err, want)
				}
			}
			s.Release()
		}
	}
}

// A snapshot may hold deleted values, for which the limit of a logged command does not allow.
func TestLargeResultAbandonsSnapshots(t *testing.T) {
	for free, want := range map[int64]error{0: ErrAbandoned, 1 << 30: nil} {
		r := withLargeValues(newRig(t))
		r.m.SetHeap(&fixedHeap{free: free})
		for _, line := range []string{
			"SORT set ALPHA STORE out", "SUNIONSTORE out set", "EVAL return#('x'):rep(1e7) 0", "SETRANGE out 9000000 x", "LPOP list 200",
		} {
			r.do("DEL out")
			s := r.m.Snapshot()
			if got, _ := r.within(r.withRoom(1<<30), pipelineOf(line)); strings.HasPrefix(got[0], "-") {
				t.Errorf("%s: got %.100q", line, got[0])
			}
			if _, err := s.WriteTo(io.Discard); !errors.Is(err, want) {
				t.Errorf("%s with %d bytes free: got %v, want %v", line, free, err, want)
			}
			s.Release()
		}
	}
}

func TestLongWorkWaitsForOvertakenReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.m.SetHeap(new(fixedHeap))
		r.do("SET n 0")
		finish, done := r.pausedRead("GET n"), make(chan string, 1)
		go func() { done <- r.eval("for i = 1, 999 do redis.call('INCR', 'n') end return redis.call('GET', 'n')") }()
		if synctest.Wait(); len(done) > 0 {
			t.Error("the script did not wait")
		}
		if got, _ := finish(); !strings.Contains(got, "$1 0") {
			t.Errorf("the read got %q", got)
		}
		r.want("the script", <-done, "$3 999")
	})
}

type pacedHeap struct {
	fixedHeap
	paced bool
}

func (h *pacedHeap) Pace() { h.paced = true }

func TestGarbageIsPaced(t *testing.T) {
	r, heap := newRig(t), &pacedHeap{fixedHeap: fixedHeap{free: 1 << 30}}
	r.m.SetHeap(heap)
	r.eval("for i = 1, 2000 do redis.call('ZADD', 'z', i, i .. ('x'):rep(500)) end")
	if r.want("the deletion", r.do("ZREMRANGEBYRANK z 1 -2"), ":1998"); !heap.paced {
		t.Error("a long deletion is not paced")
	}
	heap.paced = false
	if stream(t, r.m); !heap.paced {
		t.Error("a snapshot is not paced")
	}
}
