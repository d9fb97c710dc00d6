package backlog

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
)

func compress(j *Backlog) (freed int64) {
	for step, more := j.Compress(), true; more; {
		var n int
		n, more = step()
		freed += int64(n)
	}
	return freed
}

func TestCompressFreesMemory(t *testing.T) {
	const size = 1 << 20
	j, w := New(size, 0, new(sync.Mutex), new(sync.Mutex))
	for i := range uint64(20_000) {
		entry(w, i+1, 10)
	}
	if freed := compress(j); freed < size*3/4 || j.Stats().Bytes != size-freed {
		t.Errorf("freed %d of %d bytes, and %d remain", freed, size, j.Stats().Bytes)
	}
	for i := range uint64(20_000) {
		entry(w, 20_001+i, 10)
	}
	if got := j.Stats().Bytes; got != size {
		t.Errorf("%d bytes after all chunks were replaced, want %d", got, size)
	}
	if freed := compress(nil); freed != 0 {
		t.Errorf("a disabled backlog freed %d bytes", freed)
	}
}

// A backlog that is compressed at any moment, even within an entry, offers the same changes as one that never is.
func TestCompressKeepsChanges(t *testing.T) {
	const size = 8 * chunkSize
	plain, plainWriter := New(size, 0, new(sync.Mutex), new(sync.Mutex))
	j, writer := New(size, 0, new(sync.Mutex), new(sync.Mutex))
	r, step := rand.New(rand.NewPCG(1, 2)), j.Compress()
	for index := uint64(1); index < 600; index++ {
		length, undo := r.IntN([]int{100, 100, 5000, 3 * chunkSize}[r.IntN(4)]), r.IntN(5) == 0
		if index%200 == 0 {
			length = 2 * size // restarts the backlog
		}
		for _, w := range []*Writer{plainWriter, writer} {
			w.Begin(index, 1000)
			mark := w.Mark()
			add(w, "a", length)
			if _, more := step(); !more {
				step = j.Compress()
			}
			add(w, "b", 1)
			if w.Join(mark); undo {
				w.Undo(mark)
			}
			w.Commit(index)
		}
		from := plain.Stats().Oldest
		a, b := open(t, j, from, Options{}), open(t, plain, from, Options{})
		if got, want := drain(t, a), drain(t, b); !slices.Equal(got, want) {
			t.Fatalf("after entry %d: got %q, want %q", index, got, want)
		}
		a.Close()
		b.Close()
	}
}
