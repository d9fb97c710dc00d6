package dict

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// Undo reverts random changes without affecting earlier snapshots.
func TestUndo(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 3))
	tb, log := New(), &UndoLog{}
	tb.Track(log)
	var c Cursor
	change := func() {
		pos, key := uint64(rnd.IntN(200)), fmt.Append(nil, rnd.IntN(20))
		stored := c.Seek(tb, pos, key, nil)
		switch n := rnd.IntN(40); {
		case n == 0 && rnd.IntN(20) == 0:
			c.DropFirst(tb, rnd.IntN(1000))
		case n < 10:
			c.Delete()
		case n < 20 && stored:
			c.Append(key, nil, key)
		case n < 25 && stored:
			c.Patch([]byte("+"), 1, nil)
		case n < 32 && stored:
			data, _ := c.Data()
			c.PutHead(key, key, bytes.Clone(data[rnd.IntN(len(data)):]), &Object{Size: n})
		default:
			c.Put(key, nil, bytes.Repeat([]byte{byte(n), byte(pos)}, 1+rnd.IntN(500)), &Object{Size: n})
		}
	}
	swept := false
	for round := range tier.Size(40, 200) {
		for range rnd.IntN(300) {
			change()
		}
		snap, before := tb.Snapshot(), contents(tb)
		log.Begin()
		if round%2 == 0 {
			log.Charge(largeLog + 1)
		}
		if round%4 == 0 {
			deleteInOrder(tb, func(int) bool { return rnd.IntN(10) > 0 })
			_, is := tb.bulkLog().(*oldPages)
			swept = swept || is
		}
		for range rnd.IntN(3000) {
			change()
		}
		if log.Undo(); contents(tb) != before {
			t.Fatalf("round %d: the table differs after Undo", round)
		}
		log.Begin()
		change()
		after := contents(tb)
		if log.Commit(); contents(tb) != after {
			t.Fatalf("round %d: a committed change was lost", round)
		}
		if contents(snap) != before {
			t.Fatalf("round %d: a snapshot has changed", round)
		}
		snap.Release()
	}
	if !swept {
		t.Error("no round has snapshotted the table")
	}
}

// contents formats the whole table.
func contents(t *Table) string {
	text := fmt.Appendln(nil, t.Len())
	t.Ascend(0, func(pos uint64, r Record) bool {
		text = fmt.Appendf(text, "%d %s %s %p\n", pos, r.Key, r.Data, r.Ref)
		return true
	})
	return string(text)
}

// deleteInOrder deletes the records whose rank is selected.
func deleteInOrder(t *Table, selected func(rank int) bool) {
	var c Cursor
	for rank, kept := 0, 0; kept < t.Len(); rank++ {
		if !selected(rank) {
			kept++
			continue
		}
		pos, r, _ := t.At(kept)
		c.Seek(t, pos, bytes.Clone(r.Key), nil)
		c.Delete()
	}
}

// A mass deletion is charged for the memory that it needs, including holes in the heap. In table order,
// that is little more than the survivors.
func TestMassDeletionMemory(t *testing.T) {
	const data, slack = 24 << 20, 6 << 20
	defer debug.SetGCPercent(debug.SetGCPercent(3)) // as near the memory limit
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapInuse)
	}
	for _, tt := range tier.Sample(3, []struct {
		order                         string
		size, percent, chargedPercent int
	}{
		{"ascending", 1000, 100, 0},
		{"descending", 200, 90, 10},
		{"ascending", 1000, 40, 40},
		{"random", 1000, 100, 100},
		{"random", 200, 100, 100},
		{"random", 200, 40, 40},
	}) {
		rnd := rand.New(rand.NewPCG(4, 4))
		tb, log, value, size := New(), &UndoLog{}, make([]byte, tt.size), recordMemory(0, tt.size)
		tb.Track(log)
		var c Cursor
		positions := make([]uint64, data/size)
		for i := range positions {
			positions[i] = rnd.Uint64()
			c.Seek(tb, positions[i], nil, nil)
			c.Put(nil, nil, value, nil)
		}
		doomed := positions[:len(positions)*tt.percent/100]
		if tt.order != "random" {
			slices.Sort(doomed)
		}
		if tt.order == "descending" {
			slices.Reverse(doomed)
		}
		before, used := heap(), 0
		log.Begin()
		for i, pos := range doomed {
			c.Seek(tb, pos, nil, nil)
			if c.Delete(); (i+1)%(len(doomed)/16) == 0 {
				used = max(used, heap()-before)
			}
		}
		charged := log.Size() - len(doomed)*size
		log.Undo()
		t.Logf("%v: charged %d%% of the data, used %d%%", tt, charged*100/data, used*100/data)
		if charged > data*tt.chargedPercent/100+slack || used > charged+slack || tb.Len() != len(positions) {
			t.Errorf("%v: charged %d bytes, used %d, and has %d of %d records after Undo", tt, charged, used, tb.Len(), len(positions))
		}
	}
}
