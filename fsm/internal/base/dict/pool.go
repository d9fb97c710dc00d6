package dict

import (
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// pool recycles pages that their leaves have outgrown. A page grows about five times between
// splits, so without the pool each insert would generate seven times its size in garbage.
//
// Only unshared pages, from owned leaves, may be returned to the pool.
type pool struct {
	// spare holds free pages, indexed by length/grain.
	spare [maxPage/grain + 1][][]byte
	// sizeClass maps a requested page size, in units of grain, to the size that the Go allocator
	// rounds it up to, which is an index into spare. 0 means not yet known.
	sizeClass [maxPage/grain + 1]uint8
	scratch   []byte // for repacking a page in place
}

const (
	// grain is the granularity of page sizes.
	grain = 256
	// maxSpare limits the free pages of each size.
	maxSpare = 32
)

// page returns an uncleared page of about size bytes, and at least minSize.
func (p *pool) page(size, minSize int) []byte {
	if size > maxPage {
		size = max(minSize, maxPage)
	}
	if size > maxPage || size < minPage || size == minSize && size < maxPage { // a large record, a small table, or a tight fit
		return newPage(size)
	}
	i := max(size/grain, (minSize+grain-1)/grain)
	if have := &p.spare[p.sizeClass[i]]; p.sizeClass[i] != 0 && len(*have) > 0 {
		last := len(*have) - 1
		b := (*have)[last]
		(*have)[last] = nil
		*have = (*have)[:last]
		return b
	}
	b := newPage(i * grain)
	p.sizeClass[i] = uint8(min(len(b), maxPage) / grain)
	return b
}

// put returns an unused page to the pool.
func (p *pool) put(b []byte) {
	if len(b) < minPage || len(b) > maxPage {
		return
	}
	if have := &p.spare[len(b)/grain]; len(*have) < maxSpare {
		*have = append(*have, b)
	}
}

// newPage allocates at least size bytes, rounded up to the allocator's size class.
func newPage(size int) []byte {
	if size > bigcopy.Chunk {
		return make([]byte, size) // unlike append, make can be preempted
	}
	b := append([]byte(nil), make([]byte, size)...)
	return b[:cap(b)]
}
