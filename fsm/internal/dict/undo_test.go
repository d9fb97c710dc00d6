package dict

import (
	"bytes"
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
			c.PutHead(key, key, bytes.Clone(data[rnd.IntN(len(data)):]), &n)
		default:
			c.Put(key, nil, bytes.Repeat([]byte{byte(n), byte(pos)}, 1+rnd.IntN(200)), &n)
		}
	}
	for round := range tier.Size(40, 200) {
		for range rnd.IntN(300) {
			change()
		}
		snap, before := tb.Snapshot(), contents(tb)
		log.Begin()
		if round%2 == 0 {
			log.Charge(largeLog + 1)
		}
		if log.Unlimited = round%3 == 0; log.Unlimited {
			log.Charge(massDeletion - largeLog*(1-round%2) - rnd.IntN(100_000))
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
}

// contents formats the whole table.
func contents(t *Table[int]) string {
	text := fmt.Appendln(nil, t.Len())
	t.Ascend(0, func(pos uint64, r Record[int]) bool {
		text = fmt.Appendf(text, "%d %s %s %p\n", pos, r.Key, r.Data, r.Ref)
		return true
	})
	return string(text)
}

func TestUnlimitedMassDeletionCopiesNoRecords(t *testing.T) {
	tb, log := New[int](), &UndoLog{Unlimited: true}
	tb.Track(log)
	var c Cursor[int]
	for pos := range uint64(10_000) {
		c.Seek(tb, pos, nil, nil)
		c.Put(nil, nil, make([]byte, 100), nil)
	}
	log.Begin()
	log.Charge(massDeletion)
	for pos := range uint64(10_000) {
		c.Seek(tb, pos, nil, nil)
		c.Delete()
	}
	logged := log.Size() - massDeletion
	if log.Undo(); logged > 100_000 || tb.Len() != 10_000 {
		t.Errorf("logged %d bytes, and restored %d records", logged, tb.Len())
	}
}
