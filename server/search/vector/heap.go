package vector

import (
	"cmp"
	"math"
	"slices"
)

// candidate packs the leading 32 bits of a float64 and a node or ID, so that candidates sort as integers.
type candidate uint64

func newCandidate(value float64, n uint32) candidate {
	bits := math.Float64bits(value)
	bits ^= uint64(int64(bits)>>63) | 1<<63
	return candidate(bits&^math.MaxUint32 | uint64(n))
}

func (c candidate) number() uint32 { return uint32(c) }

// value returns the packed value, rounded down.
func (c candidate) value() float64 {
	bits := uint64(c) &^ math.MaxUint32
	if bits ^= uint64(int64(^bits)>>63) | 1<<63; math.IsNaN(math.Float64frombits(bits)) {
		return math.Inf(-1)
	}
	return math.Float64frombits(bits)
}

// minHeap is a binary heap. It serves as a max-heap for complemented candidates.
type minHeap []candidate

func (h *minHeap) push(c candidate) {
	*h = append(*h, c)
	a := *h
	i := len(a) - 1
	for i > 0 && c < a[(i-1)/2] {
		a[i] = a[(i-1)/2]
		i = (i - 1) / 2
	}
	a[i] = c
}

func (h *minHeap) pop() candidate {
	a := *h
	top, last := a[0], len(a)-1
	if *h = a[:last]; last > 0 {
		h.replaceTop(a[last])
	}
	return top
}

func (h *minHeap) replaceTop(c candidate) {
	a, i := *h, 0
	for child := 1; child < len(a); child = 2*i + 1 {
		if child+1 < len(a) {
			right := 0 // in this form the compiler emits no branch
			if a[child+1] < a[child] {
				right = 1
			}
			child += right
		}
		if c <= a[child] {
			break
		}
		a[i], i = a[child], child
	}
	a[i] = c
}

// hitHeap keeps the nearest hits. Once it is full, it is a heap with the farthest hit first.
type hitHeap struct {
	all []Hit
	tie func(a, b uint32) int
}

func (h *hitHeap) add(hit Hit, k int) {
	if len(h.all) < k {
		if h.all = append(h.all, hit); len(h.all) == k {
			slices.SortFunc(h.all, func(a, b Hit) int { return h.compare(b, a) })
		}
	} else if h.compare(hit, h.all[0]) < 0 {
		h.replaceTop(hit)
	}
}

func (h *hitHeap) replaceTop(hit Hit) {
	i := 0
	for child := 1; child < len(h.all); child = 2*i + 1 {
		if child+1 < len(h.all) && h.compare(h.all[child+1], h.all[child]) > 0 {
			child++
		}
		if h.compare(hit, h.all[child]) >= 0 {
			break
		}
		h.all[i], i = h.all[child], child
	}
	h.all[i] = hit
}

func (h *hitHeap) compare(a, b Hit) int {
	switch {
	case a.Distance != b.Distance:
		return cmp.Compare(a.Distance, b.Distance)
	case h.tie != nil:
		return h.tie(a.ID, b.ID)
	}
	return cmp.Compare(a.ID, b.ID)
}
