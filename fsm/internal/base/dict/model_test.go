package dict

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// model is the reference table: a sorted slice, copied for snapshots.
type model []entry

type entry struct {
	pos       uint64
	key, data string
	ref       *Object
}

func (m model) find(pos uint64, key string) (int, bool) {
	return slices.BinarySearchFunc(m, entry{pos: pos, key: key}, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.pos, b.pos), strings.Compare(a.key, b.key))
	})
}

func (m *model) put(e entry) {
	i, found := m.find(e.pos, e.key)
	if found {
		(*m)[i] = e
		return
	}
	*m = slices.Insert(*m, i, e)
}

func (m *model) delete(pos uint64, key string) (ok bool) {
	i, found := m.find(pos, key)
	if found {
		*m = slices.Delete(*m, i, i+1)
	}
	return found
}

func asEntry(pos uint64, r Record) entry {
	return entry{pos, string(r.Key), string(r.Data), r.Ref}
}

func entries(t *Table) model {
	var got model
	t.Ascend(0, func(pos uint64, r Record) bool {
		got = append(got, asEntry(pos, r))
		return true
	})
	return got
}

func equal(tb testing.TB, what string, tab *Table, want model) {
	tb.Helper()
	if got := entries(tab); !slices.Equal(got, want) {
		tb.Fatalf("%s: table holds %d records, model %d, or they differ", what, len(got), len(want))
	}
	if tab.Len() != len(want) {
		tb.Fatalf("%s: Len = %d, want %d", what, tab.Len(), len(want))
	}
	check(tb, tab)
}

// check verifies the invariants of node and inner.
func check(tb testing.TB, t *Table) {
	tb.Helper()
	if t.size == 0 {
		if t.root.in != nil || t.root.n != 0 || t.root.page != nil && t.root.epoch == t.epochs.now {
			tb.Fatal("an empty table holds memory")
		}
		return
	}
	depth := -1
	var walk func(n *node, d int, newest uint64) int
	walk = func(n *node, d int, newest uint64) int {
		if n.epoch > newest {
			tb.Fatalf("node of epoch %d below one of %d", n.epoch, newest)
		}
		if n.in == nil {
			if depth >= 0 && d != depth {
				tb.Fatalf("leaves at depth %d and %d", depth, d)
			}
			depth = d
			checkLeaf(tb, n)
			return int(n.n)
		}
		in := n.in
		k := len(in.children)
		if k < 2 || k > maxInner || len(in.pos) != k || len(in.keys) != k || len(in.counts) != k || d > 0 && k < minInner {
			tb.Fatalf("inner node with %d children, %d separators, %d counts", k, len(in.pos), len(in.counts))
		}
		for _, kid := range in.children[k:cap(in.children)] {
			if kid.in != nil || kid.page != nil || kid.refs != nil {
				tb.Fatal("a freed child slot still holds its node")
			}
		}
		sum := 0
		for i := range in.children {
			if got := walk(&in.children[i], d+1, n.epoch); got != in.counts[i] {
				tb.Fatalf("counts[%d] = %d, the child holds %d", i, in.counts[i], got)
			}
			sum += in.counts[i]
		}
		return sum
	}
	newest := t.epochs.now
	if t.frozen {
		newest = t.last
	}
	if got := walk(&t.root, 0, newest); got != t.size {
		tb.Fatalf("size = %d, leaves hold %d", t.size, got)
	}
}

// checkLeaf verifies that each byte of a page is in one slot or record, or is free or dead.
func checkLeaf(tb testing.TB, n *node) {
	tb.Helper()
	if n.n == 0 || n.n > 1 && n.used() > maxPage || n.n > 1 && len(n.page) > maxPage {
		tb.Fatalf("leaf of %d records with %d bytes in use, its page has %d", n.n, n.used(), len(n.page))
	}
	if n.refs != nil && len(n.refs.ptrs) != int(n.n) {
		tb.Fatalf("%d records, %d pointers", n.n, len(n.refs.ptrs))
	}
	taken := make([]bool, len(n.page))
	records := 0
	for i := range int(n.n) {
		from := len(n.page) - len(n.raw(i))
		if from < int(n.low) {
			tb.Fatalf("a record at %d, below %d", from, n.low)
		}
		for at := from; at < from+n.sizeOf(i); at++ {
			if taken[at] {
				tb.Fatal("two records share a byte")
			}
			taken[at] = true
			records++
		}
	}
	slot := slotSize
	if n.dense {
		slot = denseSlotSize
	}
	if free := int(n.low) - int(n.n)*slot; free < 0 {
		tb.Fatalf("slots and records overlap by %d", -free)
	}
	if dead := len(n.page) - int(n.low) - records; dead != int(n.dead) {
		tb.Fatalf("%d dead bytes, counted as %d", dead, n.dead)
	}
}

// picker chooses the target of a random operation.
type picker func(r *rand.Rand) (pos uint64, key string)

var pickers = []struct {
	name string
	pick picker
}{
	{"hashed", func(r *rand.Rand) (uint64, string) {
		k := r.Intn(5000)
		return uint64(k) * 0x9E3779B97F4A7C15 >> 11, fmt.Sprint("key", k)
	}},
	{"few positions", func(r *rand.Rand) (uint64, string) {
		k := r.Intn(5000)
		return uint64(k % 7), fmt.Sprint("key", k)
	}},
	{"one position", func(r *rand.Rand) (uint64, string) { return 42, fmt.Sprint(r.Intn(3000)) }},
	{"extremes", func(r *rand.Rand) (uint64, string) {
		return []uint64{0, 1, 1 << 63, ^uint64(0)}[r.Intn(4)], strings.Repeat("a", r.Intn(300))
	}},
	{"binary keys", func(r *rand.Rand) (uint64, string) {
		k := make([]byte, r.Intn(4))
		r.Read(k)
		return uint64(r.Intn(3)), string(k)
	}},
}

// randomData returns data of any length, sometimes too long to share a page.
func randomData(r *rand.Rand) string {
	n := []int{0, 8, 8, 64, 64, 64, r.Intn(130), r.Intn(300), r.Intn(3000)}[r.Intn(9)]
	if r.Intn(100) == 0 {
		n = maxPage/2 + r.Intn(4*maxPage)
	}
	return strings.Repeat(string(rune('a'+r.Intn(26))), n)
}

// TestAgainstModel grows and shrinks a table. Snapshots must stay unchanged until they are
// released, in any order.
func TestAgainstModel(t *testing.T) {
	for _, p := range pickers {
		t.Run(p.name, func(t *testing.T) {
			r := rand.New(rand.NewSource(1))
			var tab Table
			var c Cursor
			var want model
			type shot struct {
				tab  *Table
				want model
			}
			var shots []shot
			steps := tier.Size(1600, 16000)
			for i := range steps {
				pos, key := p.pick(r)
				grow := i/(steps/4)%2 == 0
				checkSeek(t, &c, &tab, want, pos, key)
				if i, found := want.find(pos, key); found && r.Intn(3) == 0 {
					e := want[i]
					head, tail := strings.Repeat("H", r.Intn(min(len(e.data), 20)+1)), randomData(r)
					if r.Intn(2) == 0 {
						c.Append([]byte(key), []byte(head), []byte(tail))
						e.data = head + e.data[len(head):] + tail
					} else {
						at := r.Intn(len(e.data) + 1)
						part := strings.Repeat("P", r.Intn(len(e.data)-at+1))
						c.Patch([]byte(head), at, []byte(part))
						e.data = head + e.data[len(head):]
						e.data = e.data[:at] + part + e.data[at+len(part):]
					}
					want.put(e)
					checkSeek(t, &c, &tab, want, pos, key)
				} else if r.Intn(10) < 7 == grow {
					e := entry{pos, key, randomData(r), nil}
					if r.Intn(4) == 0 {
						e.ref = new(Object)
					}
					cut := r.Intn(len(e.data) + 1)
					c.Put([]byte(key), []byte(e.data[:cut]), []byte(e.data[cut:]), e.ref)
					want.put(e)
					checkSeek(t, &c, &tab, want, pos, key)
				} else if ok, wantOK := c.Delete(), want.delete(pos, key); ok != wantOK {
					t.Fatalf("Delete of (%d, %q) = %v, want %v", pos, key, ok, wantOK)
				}
				queries(t, r, &tab, want, p.pick)
				if r.Intn(1000) == 0 {
					shots = append(shots, shot{tab.Snapshot(), slices.Clone(want)})
				}
				if len(shots) > 0 && r.Intn(1500) == 0 {
					i := r.Intn(len(shots))
					equal(t, "released snapshot", shots[i].tab, shots[i].want)
					shots[i].tab.Release()
					shots = slices.Delete(shots, i, i+1)
				}
				if i%1000 == 0 {
					equal(t, "table", &tab, want)
				}
			}
			equal(t, "table", &tab, want)
			for i, s := range shots {
				equal(t, fmt.Sprint("snapshot ", i), s.tab, s.want)
				queries(t, r, s.tab, s.want, p.pick)
			}
			emptyOut(t, r, &tab, want)
			for i, s := range shots {
				equal(t, fmt.Sprint("snapshot after the deletes ", i), s.tab, s.want)
			}
		})
	}
}

// checkSeek seeks a record, sometimes with a probe that may be stale.
func checkSeek(t *testing.T, c *Cursor, tab *Table, want model, pos uint64, key string) {
	t.Helper()
	var p *Probe
	if tab.writes%3 > 0 {
		probes := []Probe{{Table: tab, Pos: pos + 1}, {Table: tab, Pos: pos}, {Table: New(), Pos: pos}}
		Prefetch(new(Lines), probes[:1+tab.writes%3])
		p = &probes[1]
		if r, ok := tab.GetProbed(p, []byte(key)); ok != c.Seek(tab, pos, []byte(key), nil) || ok && asEntry(pos, r) != asEntry(pos, c.Record()) {
			t.Fatalf("GetProbed(%d, %q) = %v, %v", pos, key, r, ok)
		}
		*c = Cursor{}
	}
	var got Record
	ok := c.Seek(tab, pos, []byte(key), p)
	if ok {
		got = c.Record()
	}
	i, wantOK := want.find(pos, key)
	if ok != wantOK || ok && asEntry(pos, got) != want[i] {
		t.Fatalf("Seek(%d, %q) = %v, %v, want ok = %v", pos, key, got, ok, wantOK)
	}
}

func queries(t *testing.T, r *rand.Rand, tab *Table, want model, pick picker) {
	t.Helper()
	pos, key := pick(r)
	got, ok := tab.Get(pos, []byte(key))
	i, wantOK := want.find(pos, key)
	if ok != wantOK || ok && asEntry(pos, got) != want[i] {
		t.Fatalf("Get(%d, %q) = %v, %v, want ok = %v", pos, key, got, ok, wantOK)
	}
	from, _ := pick(r)
	to, _ := pick(r)
	lo, _ := want.find(from, "")
	hi, _ := want.find(to, "")
	if got, n := tab.CountRange(from, to), max(hi-lo, 0); got != n {
		t.Fatalf("CountRange(%d, %d) = %d, want %d", from, to, got, n)
	}
	rank := r.Intn(len(want)+2) - 1
	pos, got, ok = tab.At(rank)
	if wantOK = rank >= 0 && rank < len(want); ok != wantOK || ok && asEntry(pos, got) != want[rank] {
		t.Fatalf("At(%d) = %d, %v, %v", rank, pos, got, ok)
	}
	pos, got, ok = tab.Min()
	if ok != (len(want) > 0) || ok && asEntry(pos, got) != want[0] {
		t.Fatalf("Min = %d, %v, %v", pos, got, ok)
	}
	n := 0
	tab.Ascend(from, func(pos uint64, r Record) bool {
		if asEntry(pos, r) != want[lo+n] {
			t.Fatalf("Ascend(%d): record %d is %d %q", from, n, pos, r.Key)
		}
		n++
		return n < 5
	})
	if n != min(5, len(want)-lo) {
		t.Fatalf("Ascend(%d) gave %d records, want %d", from, n, min(5, len(want)-lo))
	}
	walks(t, tab, want, r.Intn(len(want)+2)-1, r.Intn(50))
	at, key := pick(r)
	i, wantOK = want.find(at, key)
	if rank, ok := tab.Rank(at, []byte(key)); rank != i || ok != wantOK {
		t.Fatalf("Rank(%d, %q) = %d, %v, want %d, %v", at, key, rank, ok, i, wantOK)
	}
}

// walks checks iteration from rank in both directions.
func walks(t *testing.T, tab *Table, want model, rank, steps int) {
	t.Helper()
	for _, by := range []int{1, -1} {
		walk, at := tab.AscendAt, rank
		if by < 0 {
			walk = tab.DescendAt
		}
		n := 0
		walk(rank, func(pos uint64, r Record) bool {
			if asEntry(pos, r) != want[at] {
				t.Fatalf("from rank %d by %d: record %d is %d %q", rank, by, n, pos, r.Key)
			}
			at += by
			n++
			return n < steps
		})
		most := len(want) - rank
		if by < 0 {
			most = rank + 1
		}
		if rank < 0 || rank >= len(want) {
			most = 0
		}
		if n != min(max(steps, 1), most) {
			t.Fatalf("from rank %d by %d: %d records, want %d", rank, by, n, min(max(steps, 1), most))
		}
	}
}

func put(tab *Table, pos uint64, key, data string) {
	var c Cursor
	c.Seek(tab, pos, []byte(key), nil)
	c.Put([]byte(key), nil, []byte(data), nil)
}

// remove deletes a record and reports whether it existed.
func remove(tab *Table, pos uint64, key string) bool {
	var c Cursor
	c.Seek(tab, pos, []byte(key), nil)
	return c.Delete()
}

func emptyOut(t *testing.T, r *rand.Rand, tab *Table, want model) {
	t.Helper()
	for _, i := range r.Perm(len(want)) {
		if !remove(tab, want[i].pos, want[i].key) {
			t.Fatalf("Delete of (%d, %q) found nothing", want[i].pos, want[i].key)
		}
		if i%tier.Size(256, 64) == 0 {
			check(t, tab)
		}
	}
	equal(t, "emptied", tab, nil)
	if put(tab, 1, "again", ""); tab.Len() != 1 {
		t.Errorf("after a Put into the emptied table: Len %d", tab.Len())
	}
}

func FuzzTable(f *testing.F) {
	f.Add([]byte("0123456789abcdefghij"))
	f.Add(bytes.Repeat([]byte{3, 1, 4, 1, 5, 9, 2, 6}, 200))
	f.Fuzz(func(t *testing.T, ops []byte) {
		var tab Table
		var want model
		var shots []*Table
		var wants []model
		for ; len(ops) >= 5; ops = ops[5:] {
			pos := uint64(ops[1] % 16)
			key := string(ops[2:4])
			data := strings.Repeat("d", int(ops[4])*int(ops[4])/8)
			switch ops[0] % 8 {
			case 0, 1, 2, 3: // a run of inserts, so that nodes split
				for i := range int(ops[0] / 4) {
					e := entry{pos, key + string(rune(i)), data, nil}
					put(&tab, pos, e.key, data)
					want.put(e)
				}
			case 4:
				for i := range int(ops[0] / 4) {
					k := key + string(rune(i))
					at, found := want.find(pos, k)
					if !found {
						continue
					}
					var c Cursor
					c.Seek(&tab, pos, []byte(k), nil)
					c.Append([]byte(k), nil, []byte(data))
					want[at].data += data
				}
			case 5, 6:
				for i := range int(ops[0] / 4) {
					remove(&tab, pos, key+string(rune(i)))
					want.delete(pos, key+string(rune(i)))
				}
			case 7:
				if i := int(ops[1]) / 16; i < len(shots) && ops[2]%2 == 0 {
					equal(t, "released snapshot", shots[i], wants[i])
					shots[i].Release()
					shots, wants = slices.Delete(shots, i, i+1), slices.Delete(wants, i, i+1)
				} else if len(shots) < 10 {
					shots, wants = append(shots, tab.Snapshot()), append(wants, slices.Clone(want))
				}
			}
		}
		equal(t, "table", &tab, want)
		for i, s := range shots {
			equal(t, "snapshot", s, wants[i])
		}
	})
}
