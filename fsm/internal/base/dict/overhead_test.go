package dict

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"unsafe"
)

// footprint returns the bytes that a subtree takes on the heap.
func footprint(n *node) int {
	if n.in == nil {
		return cap(n.page)
	}
	size := cap(n.in.children)*int(unsafe.Sizeof(*n)) + cap(n.in.pos)*8 + cap(n.in.keys)*16 + cap(n.in.counts)*8
	for i := range n.in.children {
		size += footprint(&n.in.children[i])
	}
	return size
}

// maxmemory counts RecordCost, so the real size must stay near it, even after values change size.
func TestFootprintMatchesRecordCost(t *testing.T) {
	const total, keySize = 1 << 20, 16
	for _, tt := range []struct{ min, max, percent int }{
		{64, 64, 105}, {250, 250, 105}, {10, 500, 112}, {1000, 1000, 112}, {50, 2000, 113}, {3500, 3500, 112}, {1000, 4096, 110},
	} {
		var table Table
		var c Cursor
		random, data := rand.New(rand.NewPCG(1, 2)), make([]byte, tt.max)
		sizes := make([]int, total/(keySize+(tt.min+tt.max)/2))
		for round := range 4 {
			counted := 0
			for i := range sizes {
				key, pos := binary.BigEndian.AppendUint64(make([]byte, 8), uint64(i)), rand.NewPCG(uint64(i), 7).Uint64()
				sizes[i] = tt.min + random.IntN(tt.max-tt.min+1)
				c.Seek(&table, pos, key, nil)
				c.Put(key, nil, data[:sizes[i]], nil)
				counted += keySize + sizes[i] + RecordCost(keySize, sizes[i])
			}
			if got := 100 * footprint(&table.root) / counted; got > tt.percent {
				t.Errorf("values of %d to %d bytes, round %d: the table takes %d%% of its counted size, want at most %d%%", tt.min, tt.max, round, got, tt.percent)
			}
		}
	}
}

func TestFewLargeRecordsFitTheirPage(t *testing.T) {
	for _, sizes := range [][]int{{512}, {1536}, {3072}, {10, 512}, {512, 10, 10}, {20, 300, 1536, 10}} {
		var table Table
		var c Cursor
		for i, size := range sizes {
			c.Seek(&table, uint64(i), nil, nil)
			c.Put(nil, nil, make([]byte, size), nil)
		}
		if got, want := footprint(&table.root), len(newPage(table.root.used())); got != want {
			t.Errorf("records of %v bytes take %d, want %d", sizes, got, want)
		}
	}
}
