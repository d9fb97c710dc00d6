//go:build nightly

package dict

import (
	"testing"
)

// Drop prefixes of every size from a three-level table.
func TestDropFirstOfALargeTable(t *testing.T) {
	full := New()
	var c Cursor
	const all = 400_000
	for i := range all {
		key := []byte("a longer key")
		c.SeekEnd(full, uint64(i), key)
		c.Put(key, nil, nil, nil)
	}
	for _, n := range []int{0, 1, 77, 150, 151, 10_000, 38_000, 39_000, 77_777, 300_000, 399_000, 399_900, all - 1, all} {
		tab := full.Fork()
		c.DropFirst(tab, n)
		check(t, tab)
		if pos, _, ok := tab.Min(); tab.Len() != all-n || ok && pos != uint64(n) {
			t.Fatalf("without the first %d there are %d, the first at %d", n, tab.Len(), pos)
		}
		c.Seek(tab, all-1, []byte("a longer key"), nil)
		if c.Delete() == (n == all) {
			t.Fatalf("without the first %d the last is not as it should be", n)
		}
		check(t, tab)
	}
	check(t, full)
	if full.Len() != all {
		t.Fatal("the original has changed")
	}
}
