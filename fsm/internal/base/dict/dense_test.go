package dict

import (
	"encoding/binary"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// appender fills a table with PutLast, and keeps its model.
type appender struct {
	*rand.Rand
	tab    Table
	cursor Cursor
	want   model
	last   entry
	serial uint32
}

func (a *appender) add(t *testing.T, gap uint64, data string) {
	a.serial++
	a.last = entry{pos: a.last.pos + a.Uint64()%(gap+1), key: string(binary.BigEndian.AppendUint32(nil, a.serial)), data: data}
	if !a.cursor.SeekEnd(&a.tab, a.last.pos, []byte(a.last.key)) {
		t.Fatalf("SeekEnd rejects position %d", a.last.pos)
	}
	a.cursor.PutLast([]byte(a.last.key), []byte(data))
	a.want = append(a.want, a.last)
}

// pick returns a record, or a position next to one.
func (a *appender) pick(r *rand.Rand) (pos uint64, key string) {
	if len(a.want) == 0 {
		return a.last.pos, ""
	}
	e := a.want[r.Intn(len(a.want))]
	return e.pos + uint64(r.Intn(4)/3), e.key
}

// change overwrites or removes some records, or adds one that takes most of a leaf.
func (a *appender) change(t *testing.T) {
	pos, key := a.pick(a.Rand)
	checkSeek(t, &a.cursor, &a.tab, a.want, pos, key)
	switch n := a.Intn(min(len(a.want), 150) + 1); a.Intn(5) {
	case 0:
		a.cursor.DropFirst(&a.tab, n)
		a.want = a.want[n:]
	case 1:
		for _, e := range slices.Backward(a.want[len(a.want)-n:]) {
			remove(&a.tab, e.pos, e.key)
		}
		a.want = a.want[:len(a.want)-n]
	case 2:
		if _, found := a.want.find(pos, key); found {
			e := entry{pos, key, randomData(a.Rand), nil}
			a.cursor.Put([]byte(key), nil, []byte(e.data), nil)
			a.want.put(e)
		}
	case 3:
		a.add(t, 1, strings.Repeat("l", maxPage*3/4+a.Intn(maxPage/8)))
	default:
		a.cursor.Delete()
		a.want.delete(pos, key)
	}
}

func TestDenseLeavesAgainstModel(t *testing.T) {
	for _, gap := range []uint64{0, 3, maxDenseSpan / 70, maxDenseSpan} {
		a, log := &appender{Rand: rand.New(rand.NewSource(int64(gap)))}, new(UndoLog)
		a.tab.Track(log)
		for round := range tier.Size(6, 120) {
			before, snapshot, checkpoint := slices.Clone(a.want), a.tab.Snapshot(), a.tab.Checkpoint(noLock{})
			if round%2 == 0 { // the leaves are then modified in place
				snapshot.Release()
			}
			if round%3 == 0 {
				log.Begin()
			}
			for range 1000 {
				if a.add(t, gap, strings.Repeat("d", a.Intn(1+round%4*15))); a.Intn(100) == 0 {
					a.change(t)
					queries(t, a.Rand, &a.tab, a.want, a.pick)
				}
			}
			equal(t, "table", &a.tab, a.want)
			if round%2 == 1 {
				equal(t, "snapshot", snapshot, before)
			}
			var saved model
			checkpoint.Ascend(func(pos uint64, r Record) bool {
				saved = append(saved, asEntry(pos, r))
				return true
			})
			if !slices.Equal(saved, before) {
				t.Fatalf("gap %d: the checkpoint has changed", gap)
			}
			if round%3 == 0 {
				log.Undo()
				a.want = before
				equal(t, "table after Undo", &a.tab, a.want)
			}
			snapshot.Release()
			checkpoint.Release()
		}
		emptyOut(t, a.Rand, &a.tab, a.want)
	}
}

func TestDenseLeavesSaveMemory(t *testing.T) {
	for _, size := range []int{4, 20, 64} {
		const records = 20_000
		a := &appender{Rand: rand.New(rand.NewSource(1))}
		for range records {
			a.add(t, 1000, strings.Repeat("d", size))
		}
		record := recordSize(len(a.last.key), size)
		if got, want := a.tab.Footprint(64)/records, (record+denseSlotSize)*11/10; got > want {
			t.Errorf("a record of %d bytes takes %d, want at most %d", record, got, want)
		}
	}
}
