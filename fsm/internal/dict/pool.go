package dict

import (
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// pool keeps pages that became too small for their leaf, for the next leaf that needs
// this size. A page grows about five times between two splits. Without the pool, each new
// record would cost the garbage collector seven times its size.
//
// Only pages that nothing else refers to may be kept: those of owned leaves (see
// node.own).
type pool struct {
	// spare has the kept pages, by their length in grains, rounded down.
	spare [maxPage/grain + 1][][]byte
	// lands says, for a size in grains, which index of spare has the pages that the
	// allocator returns for it, because it rounds up. 0 means that this is not known yet.
	lands   [maxPage/grain + 1]uint8
	scratch []byte // for packing a page in place
}

const (
	// grain is the difference between two sizes of pages.
	grain = 256
	// maxSpare is how many pages of one size are kept.
	maxSpare = 32
)

// page returns a page of about size bytes and at least least. It is not cleared.
func (p *pool) page(size, least int) []byte {
	if size > maxPage {
		size = max(least, maxPage)
	}
	if size > maxPage || size < minPage { // for one large record, or for a small table
		return newPage(size)
	}
	i := max(size/grain, (least+grain-1)/grain)
	if have := &p.spare[p.lands[i]]; p.lands[i] != 0 && len(*have) > 0 {
		last := len(*have) - 1
		b := (*have)[last]
		(*have)[last] = nil
		*have = (*have)[:last]
		return b
	}
	b := newPage(i * grain)
	p.lands[i] = uint8(min(len(b), maxPage) / grain)
	return b
}

// keep takes a page that is no longer used.
func (p *pool) keep(b []byte) {
	if len(b) < minPage || len(b) > maxPage {
		return
	}
	if have := &p.spare[len(b)/grain]; len(*have) < maxSpare {
		*have = append(*have, b)
	}
}

// newPage allocates a page of at least size bytes. It uses the whole size class of the
// allocator.
func newPage(size int) []byte {
	if size > bigcopy.Chunk {
		return make([]byte, size) // unlike append, make can be preempted
	}
	b := append([]byte(nil), make([]byte, size)...)
	return b[:cap(b)]
}
