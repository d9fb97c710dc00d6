package list

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

const (
	// maxPage is the size limit of a packed page. It matches Redis's default list-max-listpack-size
	// of -2.
	maxPage = 8 << 10
	// A page below minPage is merged with a sibling if the result is at most maxMergedPage. The gap
	// keeps alternating inserts and deletes from repeatedly splitting and merging.
	minPage, maxMergedPage = maxPage / 4, maxPage * 3 / 4
	// maxPacked is the longest element that shares a page. A longer element gets a dedicated
	// immutable page, so it is never copied.
	maxPacked = maxPage / 2
)

// page is a run of elements. A packed page stores them in buf[lo:hi], each as a varint length, the
// bytes, and a reversed varint with the size of the first two, so the page can be traversed from
// either end. Slack at both ends lets most pushes avoid moving elements. The zero value is empty.
type page struct {
	buf    []byte
	lo, hi int32
	n      int32
	large  bool // the page is immutable: buf is a single element, or the page is cold
	// A cold page has no buf, but hi and n are valid; see cold.go.
	coldLarge uint16 // its elements above maxPacked
	cold      *cold.Page
}

func largePage(v []byte) page {
	return page{buf: bigcopy.Clone(v), hi: int32(len(v)), n: 1, large: true}
}

func (p *page) used() int { return int(p.hi - p.lo) }

// fits reports whether v can be added to the page.
func (p *page) fits(v []byte) bool {
	return len(v) <= maxPacked && !p.large && p.used()+itemSize(len(v)) <= maxPage
}

// itemSize returns the encoded size of an n-byte element.
func itemSize(n int) int {
	head := varintSize(n) + n
	return head + varintSize(head)
}

func varintSize(v int) int {
	n := 1
	for ; v >= 0x80; v >>= 7 {
		n++
	}
	return n
}

// putItem encodes v at the start of dst, which must be large enough.
func putItem(dst, v []byte) {
	n := binary.PutUvarint(dst, uint64(len(v)))
	n += copy(dst[n:], v)
	at := n + varintSize(n) - 1
	for ; n >= 0x80; n >>= 7 {
		dst[at] = byte(n) | 0x80
		at--
	}
	dst[at] = byte(n)
}

// next returns the element at offset at and the offset after it.
func (p *page) next(at int) (v []byte, end int) {
	if p.large {
		return p.buf, len(p.buf)
	}
	size, head := int(p.buf[at]), 1
	if size >= 0x80 {
		u, n := binary.Uvarint(p.buf[at:])
		size, head = int(u), n
	}
	end = at + head + size
	return p.buf[at+head : end : end], end + varintSize(head+size)
}

// prev returns the element that ends at offset at, and its start offset.
func (p *page) prev(at int) (v []byte, start int) {
	if p.large {
		return p.buf, 0
	}
	at--
	size := int(p.buf[at] & 0x7f)
	for shift := 7; p.buf[at] >= 0x80; shift += 7 {
		at--
		size |= int(p.buf[at]&0x7f) << shift
	}
	start = at - size
	v, _ = p.next(start)
	return v, start
}

// offset returns the offset of element i, or the end offset if i == p.n.
func (p *page) offset(i int) int {
	if i <= int(p.n)/2 {
		at := int(p.lo)
		for ; i > 0; i-- {
			_, at = p.next(at)
		}
		return at
	}
	at := int(p.hi)
	for left := int(p.n) - i; left > 0; left-- {
		_, at = p.prev(at)
	}
	return at
}

func (p *page) at(i int) []byte {
	v, _ := p.next(p.offset(i))
	return v
}

// insert adds an element before element i. The element must fit, and the page must be
// writable.
func (p *page) insert(i int, v []byte) {
	size := itemSize(len(v))
	at := p.open(p.offset(i), size)
	putItem(p.buf[at:], v)
	p.n++
}

// replace replaces element i of a packed page. The new element must fit.
func (p *page) replace(i int, v []byte) {
	from := p.offset(i)
	_, to := p.next(from)
	size := itemSize(len(v))
	switch more := size - (to - from); {
	case more > 0:
		from = p.open(from, more)
	case more < 0:
		from = p.close(from, from-more)
	}
	putItem(p.buf[from:], v)
	p.shrink()
}

// cut removes the elements in [i, j) and returns their encoded size.
func (p *page) cut(i, j int) (size int) {
	from := p.offset(i)
	to := from
	if j-i > 1 {
		to = p.offset(j)
	} else if j > i {
		_, to = p.next(from)
	}
	p.close(from, to)
	p.n -= int32(j - i)
	p.shrink()
	return to - from
}

// cutTail removes element i and all later elements, and returns them as a new page.
func (p *page) cutTail(i int) page {
	at := p.offset(i)
	tail := packed(p.buf[at:p.hi], p.n-int32(i))
	p.hi, p.n = int32(at), int32(i)
	p.shrink()
	return tail
}

// packed returns a page with a copy of the n elements in b.
func packed(b []byte, n int32) page {
	return page{buf: bytes.Clone(b), hi: int32(len(b)), n: n}
}

// join appends the elements of q, which must fit.
func (p *page) join(q *page) {
	at := p.open(int(p.hi), q.used())
	copy(p.buf[at:], q.buf[q.lo:q.hi])
	p.n += q.n
}

// open opens a gap of size bytes at offset at by moving the shorter side, and returns the gap's
// offset.
func (p *page) open(at, size int) int {
	left, right := at-int(p.lo), int(p.hi)-at
	front := left < right || left == 0 && right == 0 && p.lo > 0
	if front && int(p.lo) < size || !front && len(p.buf)-int(p.hi) < size {
		at += p.slide(size, front)
	}
	if front {
		copy(p.buf[int(p.lo)-size:], p.buf[p.lo:at])
		p.lo -= int32(size)
		return at - size
	}
	copy(p.buf[at+size:], p.buf[at:p.hi])
	p.hi += int32(size)
	return at
}

// close removes the bytes in [from, to) and returns the offset at which the gap was closed.
func (p *page) close(from, to int) int {
	size := to - from
	if from-int(p.lo) < int(p.hi)-to {
		copy(p.buf[int(p.lo)+size:], p.buf[p.lo:from])
		p.lo += int32(size)
		return to
	}
	copy(p.buf[from:], p.buf[to:p.hi])
	p.hi -= int32(size)
	return from
}

// slide frees size bytes before or after the elements, reallocating if necessary. It returns the
// change in their offsets.
func (p *page) slide(size int, front bool) (by int) {
	used := p.used()
	buf, lo := p.buf[:cap(p.buf)], 0
	if free := len(buf) - used - size; free >= 0 {
		lo = free / 2 // split the remaining slack between both ends
		if front {
			lo += size
		}
	} else {
		buf = newBuf(used+size, (used+size)/2)
		if front {
			lo = len(buf) - used
		}
	}
	copy(buf[lo:], p.buf[p.lo:p.hi])
	by = lo - int(p.lo)
	p.buf, p.lo, p.hi = buf, int32(lo), int32(lo+used)
	return by
}

// newBuf allocates a buffer of used bytes plus the requested slack. The slack is reduced so as not
// to exceed maxPage.
func newBuf(used, more int) []byte {
	want := used
	if used < maxPage {
		want = min(used+more, maxPage)
	}
	b := slices.Grow([]byte(nil), max(want, 32))
	return b[:cap(b)]
}

// shrink reallocates a buffer that is mostly unused.
func (p *page) shrink() {
	used := p.used()
	if len(p.buf) <= 64 || used*4 > len(p.buf) {
		return
	}
	buf := newBuf(used, used/2)
	lo := (len(buf) - used) / 2
	copy(buf[lo:], p.buf[p.lo:p.hi])
	p.buf, p.lo, p.hi = buf, int32(lo), int32(lo+used)
}

// count returns the number of elements in [i, j) that equal v.
func (p *page) count(v []byte, i, j int) (n int) {
	at := p.offset(i)
	for ; i < j; i++ {
		var item []byte
		item, at = p.next(at)
		if bigcopy.Equal(item, v) {
			n++
		}
	}
	return n
}

// removal selects up to limit elements equal to v in [from, to) of a page, starting from the end if
// last is set.
type removal struct {
	v               []byte
	from, to, limit int
	last            bool
}

// remove applies r. The page must hold at least r.limit matches and at least one other element.
func (p *page) remove(r removal) {
	keep := 0 // matches to skip first
	if r.last {
		keep = p.count(r.v, r.from, r.to) - r.limit
	}
	at := p.offset(r.from)
	to := at // write offset for surviving elements
	for left := r.limit; left > 0; {
		item, end := p.next(at)
		if bigcopy.Equal(item, r.v) {
			if keep--; keep < 0 {
				left--
				p.n--
				at = end
				continue
			}
		}
		to += copy(p.buf[to:], p.buf[at:end])
		at = end
	}
	to += copy(p.buf[to:], p.buf[at:p.hi])
	p.hi = int32(to)
	p.shrink()
}

// find returns the index of the first match of r in search order. A match must exist.
func (p *page) find(r removal) int {
	if r.last {
		at := p.offset(r.to)
		for i := r.to - 1; ; i-- {
			var item []byte
			if item, at = p.prev(at); bigcopy.Equal(item, r.v) {
				return i
			}
		}
	}
	at := p.offset(r.from)
	for i := r.from; ; i++ {
		var item []byte
		if item, at = p.next(at); bigcopy.Equal(item, r.v) {
			return i
		}
	}
}
