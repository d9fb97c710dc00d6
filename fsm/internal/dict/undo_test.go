package dict

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/raftkv/raftkv/tests/tier"
)

// Undo reverts random changes without affecting earlier snapshots.
func TestUndo(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 3))
	tb, log := New[int](), &UndoLog{}
	tb.Track(log)
	var c Cursor[int]
	change := func() {
		pos, key := uint64(rnd.IntN(200)), fmt.Append(nil, rnd.IntN(20))
		stored := c.Seek(tb, pos, key, nil)
		switch n := rnd.IntN(40); {
		case n == 0:
			c.DropFirst(tb, rnd.IntN(2*maxDropUndoRecords))
		case n < 10:
			c.Delete()
		case n < 20 && stored:
			c.Append(key, nil, key)
		case n < 25 && stored:
			c.Patch([]byte("+"), 1, nil)
		default:
			c.Put(key, nil, make([]byte, 1+rnd.IntN(200)), &n)
		}
	}
	for round := range tier.Size(40, 200) {
		for range rnd.IntN(300) {
			change()
		}
		snap, before := tb.Snapshot(), contents(tb)
		log.Begin()
		if round%16 == 0 {
			log.Copy(make([]byte, maxLogSize+1))
		}
		for range rnd.IntN(300) {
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
}

// contents formats the whole table.
func contents(t *Table[int]) string {
	text := fmt.Appendln(nil, t.Len())
	t.Ascend(0, func(pos uint64, r Record[int]) bool {
		text = fmt.Appendln(text, pos, r.Key, r.Data, r.Ref)
		return true
	})
	return string(text)
}
