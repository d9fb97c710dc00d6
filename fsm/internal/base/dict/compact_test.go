package dict

import (
	"bytes"
	"fmt"
	"math/rand"
	"slices"
	"testing"
)

func compact(c *Cursor, t *Table) (freed int) {
	for rank := 0; rank < t.Len(); {
		next, n := c.Compact(t, rank)
		rank, freed = next, freed+n
	}
	return freed
}

func pageBytes(t *Table) (size, used int) {
	t.root.eachLeaf(sortKey{}, func(n *node) bool {
		size, used = size+len(n.page), used+n.used()
		return true
	})
	return size, used
}

func TestCompactFillsPages(t *testing.T) {
	r, table, c := rand.New(rand.NewSource(1)), New(), new(Cursor)
	for i := range 30_000 {
		key := fmt.Appendf(nil, "%060d", i)
		c.Seek(table, r.Uint64(), key, nil)
		c.Put(key, nil, nil, nil)
	}
	want := entries(table)
	before, _ := pageBytes(table)
	freed := compact(c, table)
	if size, used := pageBytes(table); size > used+used/40 || freed != before-size {
		t.Errorf("%d bytes take %d in pages, down from %d; %d are reported as freed", used, size, before, freed)
	}
	equal(t, "after Compact", table, want)
	if writes := table.writes; compact(c, table) != 0 || table.writes != writes {
		t.Error("a second pass has rewritten pages")
	}
}

// Neither a snapshot nor a cursor nor a later write may notice a compaction.
func TestCompactKeepsRecords(t *testing.T) {
	for _, p := range pickers {
		r, c := rand.New(rand.NewSource(1)), new(Cursor)
		plain, compacted, shot := New(), New(), New()
		var wantShot model
		for i := range 3000 {
			pos, key := p.pick(r)
			data, remove, ref := []byte(randomData(r)), r.Intn(4) == 0, []*Object{nil, nil, {Size: i}}[r.Intn(3)]
			for _, table := range []*Table{plain, compacted} {
				c.Seek(table, pos, []byte(key), nil)
				if table == compacted && i%250 == 0 {
					compact(c, table)
					c.Seek(table, pos, []byte(key), nil)
				}
				if remove {
					c.Delete()
				} else {
					c.Put([]byte(key), nil, data, ref)
				}
			}
			if i%700 == 699 {
				equal(t, p.name+", snapshot", shot, wantShot)
				shot.Release()
				shot, wantShot = compacted.Snapshot(), entries(plain)
			}
		}
		compact(c, compacted)
		equal(t, p.name, compacted, entries(plain))
		plain.Ascend(0, func(pos uint64, want Record) bool {
			if got, ok := compacted.Get(pos, want.Key); !ok || got.Ref != want.Ref {
				t.Fatalf("%s: key %q: found = %v, object %v, want %v", p.name, want.Key, ok, got.Ref, want.Ref)
			}
			return true
		})
	}
}

// A record that shrinks within a large page starts at an offset that does not fit in its slot.
func TestLargeOffsets(t *testing.T) {
	table, c, key := New(), new(Cursor), []byte("key")
	for i, size := range []int{1 << 20, 900 << 10, 800 << 10, 950 << 10, 2 << 20, 1900 << 10, 10} {
		want := bytes.Repeat([]byte{byte(i)}, size)
		c.Seek(table, 1, key, nil)
		c.Put(key, nil, want, nil)
		c.Seek(table, 1, key, nil)
		c.Append(key, nil, key)
		var copied leafCopy
		copied.fill(table, sortKey{}, 1, maxPage)
		got, _ := table.Get(1, key)
		if r, _ := copied.next(); !bytes.Equal(got.Data, slices.Concat(want, key)) || !bytes.Equal(r.Data, got.Data) {
			t.Fatalf("a record of %d bytes reads as %d, and as %d in a checkpoint", size+len(key), len(got.Data), len(r.Data))
		}
		check(t, table)
	}
}
