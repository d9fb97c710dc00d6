package dict

import (
	"encoding/binary"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

func TestEmpty(t *testing.T) {
	tab := New()
	if _, ok := tab.Get(0, nil); ok {
		t.Error("Get found something")
	}
	if remove(tab, 0, "") {
		t.Error("Delete found something")
	}
	if _, _, ok := tab.Min(); ok {
		t.Error("Min found something")
	}
	if n := tab.CountRange(0, 10); n != 0 {
		t.Errorf("CountRange = %d", n)
	}
	equal(t, "empty", tab, nil)
	s := tab.Snapshot()
	put(tab, 0, "", "")
	equal(t, "snapshot of the empty table", s, nil)
	equal(t, "empty key", tab, model{{}})
}

// A cursor must not write at its old position after a delete or another cursor's write.
func TestCursorAfterOtherWrites(t *testing.T) {
	var tab Table
	var a, b Cursor
	for i := range 100 {
		put(&tab, uint64(i), "k", "")
	}
	a.Seek(&tab, 50, []byte("k"), nil)
	b.Seek(&tab, 10, []byte("k"), nil)
	if !b.Delete() || b.Delete() || a.Delete() {
		t.Error("only the first of three deletes should succeed")
	}
	if ok := a.Seek(&tab, 50, []byte("k"), nil); !ok || !a.Delete() || tab.Len() != 98 {
		t.Errorf("after another Seek: found %v, %d left", ok, tab.Len())
	}
	// If no record has the position, any key belongs there; otherwise it depends on the key.
	a.Seek(&tab, 50, []byte("a"), nil)
	a.Put([]byte("a"), nil, nil, nil)
	if a.Seek(&tab, 50, []byte("b"), nil) {
		t.Error("found a missing record")
	}
	a.Put([]byte("b"), nil, nil, nil)
	if pos, r, _ := tab.At(tab.CountRange(0, 50) + 1); pos != 50 || string(r.Key) != "b" {
		t.Errorf("the second of position 50 is (%d, %q)", pos, r.Key)
	}
	check(t, &tab)
}

// Probes are prefetched together and then used in turn, so each write can invalidate later probes.
func TestStaleProbes(t *testing.T) {
	for _, p := range pickers {
		t.Run(p.name, func(t *testing.T) { staleProbes(t, p.pick) })
	}
}

func staleProbes(t *testing.T, pick picker) {
	r := rand.New(rand.NewSource(7))
	var tab Table
	var c Cursor
	var want model
	for round := range tier.Size(250, 3000) {
		var probes []Probe
		var keys []string
		for range 16 {
			pos, key := pick(r)
			p := Probe{Table: &tab, Pos: pos, Intent: Intent(r.Intn(3))}
			if r.Intn(2) == 0 {
				p.Key = []byte(key)
			}
			probes, keys = append(probes, p), append(keys, key)
		}
		Prefetch(new(Lines), probes)
		for i := range probes {
			p, key := &probes[i], keys[i]
			got, ok := tab.GetProbed(p, []byte(key))
			at, wantOK := want.find(p.Pos, key)
			if ok != wantOK || ok && asEntry(p.Pos, got) != want[at] {
				t.Fatalf("GetProbed(%d, %q) = %v, %v, want ok = %v", p.Pos, key, got, ok, wantOK)
			}
			if c.Seek(&tab, p.Pos, []byte(key), p) != ok {
				t.Fatalf("Seek(%d, %q) = %v", p.Pos, key, !ok)
			}
			if ok && r.Intn(4) == round/200%2 {
				c.Delete()
				want.delete(p.Pos, key)
			} else {
				e := entry{p.Pos, key, randomData(r), nil}
				c.Put([]byte(key), nil, []byte(e.data), nil)
				want.put(e)
			}
		}
		if r.Intn(20) == 0 {
			tab.Snapshot()
		}
		if round%100 == 0 {
			equal(t, "table", &tab, want)
		}
	}
}

// appendTo appends a record if it sorts last.
func appendTo(c *Cursor, t *Table, e entry) bool {
	if !c.SeekEnd(t, e.pos, []byte(e.key)) {
		return false
	}
	c.Put([]byte(e.key), []byte(e.data), nil, e.ref)
	return true
}

// SeekEnd builds the same table as Seek and rejects out-of-order records.
func TestSeekEnd(t *testing.T) {
	r := rand.New(rand.NewSource(3))
	var tab Table
	var c Cursor
	var want model
	pos := uint64(0)
	for i := range tier.Size(3000, 30_000) {
		if r.Intn(3) > 0 {
			pos += uint64(r.Intn(1000))
		}
		e := entry{pos, fmt.Sprintf("%06d", i), randomData(r), nil}
		if r.Intn(50) == 0 {
			e.ref = new(Object)
		}
		if !appendTo(&c, &tab, e) {
			t.Fatalf("record %d was refused", i)
		}
		want = append(want, e)
		if r.Intn(100) == 0 {
			old := want[r.Intn(len(want))]
			if c.SeekEnd(&tab, old.pos, []byte(old.key)) {
				t.Fatal("an out-of-order record was accepted")
			}
			checkSeek(t, &c, &tab, want, old.pos, old.key)
		}
		if r.Intn(3000) == 0 {
			s := tab.Snapshot()
			defer equal(t, "snapshot", s, slices.Clone(want))
		}
	}
	equal(t, "appended", &tab, want)
	last := entry{pos: ^uint64(0), key: "z"}
	for _, e := range []entry{{pos: last.pos}, last} {
		if !appendTo(&c, &tab, e) || appendTo(&c, &tab, e) {
			t.Errorf("%v must be accepted exactly once", e)
		}
	}
	if c.SeekEnd(&tab, last.pos, []byte("y")) {
		t.Error("a record below the last was accepted")
	}
	emptyOut(t, r, &tab, entries(&tab))
}

// Pages stay well filled, whatever the order of inserts.
func TestOccupancy(t *testing.T) {
	n := tier.Size(20_000, 100_000)
	cases := []struct {
		name string
		pos  func(i int) uint64
		want float64 // fraction of page bytes used
	}{
		{"ascending", func(i int) uint64 { return uint64(i) }, 0.98},
		{"descending", func(i int) uint64 { return uint64(n - i) }, 0.85},
		{"random", func(i int) uint64 { return Hasher{}.Hash(fmt.Append(nil, i)) }, 0.88},
		{"one position", func(int) uint64 { return 7 }, 0.85},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			var tab Table
			for i := range n {
				put(&tab, c.pos(i), fmt.Sprintf("%08d", i), strings.Repeat("v", 64))
			}
			check(t, &tab)
			if got, _ := occupancy(&tab.root); got < c.want {
				t.Errorf("pages are filled to %.2f, want %.2f", got, c.want)
			}
			for i := range n {
				if i%10 != 0 {
					remove(&tab, c.pos(i), fmt.Sprintf("%08d", i))
				}
			}
			check(t, &tab)
			if got, used := occupancy(&tab.root); got < 0.5 || used < maxPage/4 {
				t.Errorf("after the deletes pages are filled to %.2f, with %.0f bytes each", got, used)
			}
		})
	}
}

// occupancy returns the fraction of page bytes in use and the bytes used per page.
func occupancy(n *node) (part, bytes float64) {
	pages, used, size := 0, 0, 0
	var walk func(n *node)
	walk = func(n *node) {
		if n.in == nil {
			pages, used, size = pages+1, used+n.used(), size+len(n.page)
			return
		}
		for i := range n.in.children {
			walk(&n.in.children[i])
		}
	}
	walk(n)
	return float64(used) / float64(size), float64(used) / float64(pages)
}

// A record whose length keeps changing must not grow or reallocate its page indefinitely.
func TestChangingLengths(t *testing.T) {
	var tab Table
	var c Cursor
	for i := range 1000 {
		put(&tab, uint64(i), "key", strings.Repeat("v", 64))
	}
	r := rand.New(rand.NewSource(1))
	data := make([]byte, 128)
	one := func() {
		c.Seek(&tab, uint64(r.Intn(1000)), []byte("key"), nil)
		c.Put([]byte("key"), nil, data[:60+r.Intn(10)], nil)
	}
	for range 100_000 {
		one()
	}
	check(t, &tab)
	if got, _ := occupancy(&tab.root); got < 0.7 {
		t.Errorf("pages are filled to %.2f", got)
	}
	if n := testing.AllocsPerRun(10_000, one); n > 0 { // rounded down
		t.Errorf("a change of length allocates %v times", n)
	}
}

// Separators are minimal and are copies, so they do not pin pages.
func TestSeparatorsAreShort(t *testing.T) {
	long := strings.Repeat("x", 1000)
	var tab Table
	for i := range 500 {
		put(&tab, 1, fmt.Sprintf("%03d", i)+long, "")
	}
	for _, k := range tab.root.in.keys[1:] {
		if len(k) > 3 {
			t.Errorf("separator of %d bytes, want at most 3", len(k))
		}
	}
}

func TestAllocations(t *testing.T) {
	var tab Table
	var c Cursor
	long := strings.Repeat("k", 100)
	for i := range 1000 {
		put(&tab, uint64(i%3), long+fmt.Sprint(i), "data")
	}
	key, data := []byte(long+"777"), []byte("Data")
	if n := testing.AllocsPerRun(100, func() { tab.Get(0, key) }); n != 0 {
		t.Errorf("Get allocates %v times", n)
	}
	if n := testing.AllocsPerRun(100, func() {
		c.Seek(&tab, 0, key, nil)
		c.Put(key, nil, data, nil)
	}); n != 0 {
		t.Errorf("a replacing Put allocates %v times", n)
	}
}

// An oversized page must shrink with its record, so that it is never shared with other records.
func TestLargePageShrinks(t *testing.T) {
	var tab Table
	put(&tab, 1, "k", strings.Repeat("x", maxPage+100))
	put(&tab, 1, "k", strings.Repeat("x", 3000))
	put(&tab, 2, "l", "y")
	checkLeaf(t, &tab.root)
}

// The published SipHash-1-3 vectors for 00 01 02 … under key 00 … 0f, from Rust's standard
// library tests.
func TestHash(t *testing.T) {
	want := map[int]uint64{
		0: 0xabac0158050fc4dc, 1: 0xc9f49bf37d57ca93, 2: 0x82cb9b024dc7d44d, 3: 0x8bf80ab8e7ddf7fb,
		4: 0xcf75576088d38328, 5: 0xdef9d52f49533b67, 6: 0xc50d2b50c59f22a7, 7: 0xd3927d989bb11140,
		8: 0x369095118d299a8e, 9: 0x25a48eb36c063de4, 15: 0xd320d86d2a519956, 16: 0xcc4fdd1a7d908b66,
		17: 0x9cf29063dbd80c, 31: 0x4d54b9e57a8ff9bf, 32: 0x759f12781f2a753e, 63: 0x9d199062b7bbb3a8,
	}
	want[17] = binary.LittleEndian.Uint64([]byte{0x0c, 0xd8, 0xdb, 0x63, 0x90, 0x68, 0xf2, 0x9c})
	want[31] = binary.LittleEndian.Uint64([]byte{0xbc, 0xd1, 0x21, 0x8c, 0x1f, 0xdd, 0x70, 0x23})
	want[32] = binary.LittleEndian.Uint64([]byte{0x0d, 0xb6, 0xa7, 0x16, 0x6c, 0x7b, 0x15, 0x81})
	var key [16]byte
	var data []byte
	for i := range 64 {
		if i < 16 {
			key[i] = byte(i)
		}
		data = append(data, byte(i))
	}
	h := NewHasher(key)
	for n, w := range want {
		if got := h.Hash(data[:n]); got != w {
			t.Errorf("Hash of %d bytes = %#016x, want %#016x", n, got, w)
		}
	}
}

// TestFirstAt compares firstAt with a linear count for every size and position.
func TestFirstAt(t *testing.T) {
	for size := 1; size <= maxInner; size++ {
		n := &inner{pos: make([]uint64, size)}
		n.pos[0] = ^uint64(0) // never read
		for i := 1; i < size; i++ {
			n.pos[i] = uint64(i) / 2 * 10
		}
		for x := range uint64(5*size + 20) {
			want := 1
			for want < size && n.pos[want] < x {
				want++
			}
			if got := n.firstAt(x); got != want {
				t.Fatalf("among %d the first at %d is %d, want %d", size, x, got, want)
			}
		}
	}
}
