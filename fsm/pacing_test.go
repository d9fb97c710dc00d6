package fsm

import "testing"

// A script that only adds keys replaces few pages, but its garbage must not outrun the collector either.
func TestLongScriptIsPaced(t *testing.T) {
	r, heap := newRig(t), &pacedHeap{fixedHeap: fixedHeap{free: 1 << 30}}
	r.m.SetHeap(heap)
	if r.eval("for i = 1, 10 do redis.call('HSET', i, 'f', i) end"); heap.paced {
		t.Error("a short script measures the heap")
	}
	if r.eval("for i = 11, 500 do redis.call('HSET', i, 'f', i) end"); !heap.paced {
		t.Error("a long script is not paced")
	}
}
