package dict

import (
	"fmt"
	"math/rand"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// churn applies every kind of write to a table and its model.
type churn struct {
	r    *rand.Rand
	pick picker
	tab  Table
	want model
	c    Cursor
	log  UndoLog
}

func (w *churn) change() {
	pos, name := w.pick(w.r)
	key, n := []byte(name), w.r.Intn(1000)
	i, found := w.want.find(pos, name)
	w.c.Seek(&w.tab, pos, key, nil)
	switch {
	case n < 200:
		w.c.Delete()
		w.want.delete(pos, name)
	case n < 300 && found:
		w.c.Append(key, nil, []byte("more"))
		w.want[i].data += "more"
	case n < 400 && found && w.want[i].data != "":
		w.c.Patch([]byte("+"), 1, nil)
		w.want[i].data = "+" + w.want[i].data[1:]
	default:
		e := entry{pos, name, randomData(w.r), nil}
		if n%5 == 0 {
			e.ref = &Object{Size: n}
		}
		w.c.Put(key, nil, []byte(e.data), e.ref)
		w.want.put(e)
	}
}

// some makes a few changes, and occasionally a bulk change.
func (w *churn) some() {
	switch n := w.r.Intn(400); {
	case n == 0:
		k := w.r.Intn(len(w.want)/8 + 1)
		w.c.DropFirst(&w.tab, k)
		w.want = w.want[k:]
	case n < 3: // leaves a range that exists only in the saved records
		from := w.r.Intn(len(w.want) + 1)
		to := min(from+w.r.Intn(200), len(w.want))
		for _, e := range w.want[from:to] {
			remove(&w.tab, e.pos, e.key)
		}
		w.want = slices.Delete(w.want, from, to)
	case n < 8:
		before := slices.Clone(w.want)
		w.log.Begin()
		for i := range 20 {
			if w.change(); n == 3 && i == 10 {
				w.log.size = largeLog + 1
			}
		}
		w.log.Undo()
		w.want = before
	default:
		w.change()
	}
}

// held is a checkpoint and its expected contents.
type held struct {
	*Checkpoint
	want model
}

func (h held) check(t *testing.T, drain bool, between func()) {
	t.Helper()
	var got model
	h.read(drain, func(pos uint64, r Record) bool {
		between()
		got = append(got, asEntry(pos, r))
		return true
	})
	if !slices.Equal(got, h.want) || h.Len() != len(h.want) {
		t.Fatalf("checkpoint of %d records shows %d, the model has %d, or they differ", h.Len(), len(got), len(h.want))
	}
}

// FuzzCheckpoints keeps several checkpoints open and writes before and during their reads. Some are
// never released.
func FuzzCheckpoints(f *testing.F) {
	for seed := range int64(tier.Size(1, 2) * len(pickers)) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed int64) {
		w := &churn{r: rand.New(rand.NewSource(seed)), pick: pickers[uint64(seed)%uint64(len(pickers))].pick}
		w.tab.Track(&w.log)
		var lock sync.Mutex
		var open []held
		between := func() {
			if w.r.Intn(8) == 0 {
				lock.Lock() // deadlocks if the reader holds the lock
				w.some()
				lock.Unlock()
			}
		}
		for range 40 {
			for range w.r.Intn(200) {
				w.some()
			}
			if len(open) == 0 || w.r.Intn(2) == 0 {
				h := held{w.tab.Checkpoint(&lock), slices.Clone(w.want)}
				h.minStride = 1 + w.r.Intn(4*maxPage)
				open = append(open, h)
			}
			i, drain := len(open)-1-w.r.Intn(w.r.Intn(len(open))+1), w.r.Intn(3) == 0
			if open[i].check(t, drain, between); drain {
				if w.r.Intn(4) > 0 {
					open[i].Release()
				}
				open = slices.Delete(open, i, i+1)
			}
		}
		for _, h := range open {
			h.check(t, true, func() {})
			h.Release()
		}
		if got := entries(&w.tab); !slices.Equal(got, w.want) {
			t.Fatalf("the table has %d records, the model %d, or they differ", len(got), len(w.want))
		}
	})
}

// spread returns a table of n records of about 200 bytes, and a function that overwrites one.
func spread(n int) (*Table, func(i int)) {
	tab, c, data := New(), new(Cursor), []byte(strings.Repeat("v", 200))
	var key []byte
	write := func(i int) {
		key = append(key[:0], byte(i), byte(i>>8), byte(i>>16))
		c.Seek(tab, uint64(i)*0x9E3779B97F4A7C15>>11, key, nil)
		c.Put(key, nil, data, nil)
	}
	for i := range n {
		write(i)
	}
	return tab, write
}

// TestCheckpointKeepsRecordsNotPages checks that a write costs about one record, and nothing once
// the reader has passed it.
func TestCheckpointKeepsRecordsNotPages(t *testing.T) {
	const n, writes = 50_000, 2000
	tab, write := spread(n)
	c := tab.Checkpoint(noLock{})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range writes {
		write(i)
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / writes; each > maxPage/4 {
		t.Errorf("%d bytes allocated for each write of 200", each)
	}
	seen := 0
	c.Drain(func(uint64, Record) bool {
		if seen++; seen == n*9/10 {
			for i := range n {
				write(i)
			}
			if kept := c.before.Len(); kept > n/10 {
				t.Errorf("%d old records are kept with %d left to read", kept, n/10)
			}
		}
		return true
	})
	if write(1); seen != n || c.before.Len() > 0 {
		t.Errorf("%d of %d records were read, %d are still kept", seen, n, c.before.Len())
	}
}

// TestLeakedCheckpoints checks that neither unreleased checkpoints nor short-lived keys accumulate.
func TestLeakedCheckpoints(t *testing.T) {
	tab, _ := spread(100)
	for range 3 * maxOpenCheckpoints {
		tab.Checkpoint(noLock{})
	}
	for i := range 1000 {
		put(tab, 7, fmt.Sprint(i), "v")
		remove(tab, 7, fmt.Sprint(i))
	}
	open, kept := 0, 0
	for c := tab.checkpoints; c != nil; c = c.older {
		open, kept = open+1, kept+c.before.Len()
	}
	if open != maxOpenCheckpoints || kept > 0 {
		t.Errorf("%d checkpoints keep %d old records, want %d and none", open, kept, maxOpenCheckpoints)
	}
	for tab.checkpoints != nil {
		tab.checkpoints.Release()
	}
}

func TestCheckpointReadAfterRelease(t *testing.T) {
	first := func(uint64, Record) bool { return false }
	for name, end := range map[string]func(*Checkpoint){
		"drained":  func(c *Checkpoint) { c.Drain(first) },
		"released": func(c *Checkpoint) { c.Release(); c.Release() },
	} {
		t.Run(name, func(t *testing.T) {
			tab, _ := spread(10)
			c := tab.Checkpoint(noLock{})
			end(c)
			defer func() {
				if recover() == nil {
					t.Error("it can still be read")
				}
			}()
			c.Ascend(first)
		})
	}
}

// TestStridesGrowWithWrites checks that a reader that rarely gets the lock copies more each time.
func TestStridesGrowWithWrites(t *testing.T) {
	const n = 50_000
	strides := func(writes int) (count int) {
		tab, write := spread(n)
		tab.Checkpoint(beforeLock(func() {
			count++
			for i := range writes {
				write(i)
			}
		})).Drain(func(uint64, Record) bool { return true })
		return count
	}
	if calm, busy := strides(0), strides(1000); calm < 40 || busy > calm/8 {
		t.Errorf("%d strides without writes, %d with 1000 before each", calm, busy)
	}
}

// beforeLock is a Lock that lets the writer go first.
type beforeLock func()

func (f beforeLock) Lock() { f() }
func (beforeLock) Unlock() {}
