package backlog

import (
	"sync"
	"testing"
)

// Leading entries without changes are readable, although no chunk holds their boundaries.
func TestEntriesWithoutChangesAreKept(t *testing.T) {
	j, w := New(1<<20, 0, new(sync.Mutex), new(sync.Mutex))
	for _, start := range []uint64{0, 10} {
		if start > 0 {
			w.Reset(start)
		}
		w.Commit(start + 2)
		w.Begin(start+3, 0)
		w.Add(&Subject{}, [][]byte{[]byte("FLUSHALL")})
		w.Commit(start + 3)
		r, err := j.Open(After(start), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if c, _ := r.Next(); c == nil || c.Cursor.Index != start+3 || j.Stats().Oldest != After(start) {
			t.Errorf("after %d: %+v, and the oldest is %v", start, c, j.Stats().Oldest)
		}
	}
}
