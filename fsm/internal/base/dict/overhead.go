package dict

import "slices"

// Heap sizes of a Table, an inner node without its arrays, a child in those arrays, and a refs.
const tableSize, innerSize, childSize, refsSize = 176, 96, 96, 24

// maxSampledPage is the largest page that an estimate extrapolates from. One huge record says
// nothing about the other leaves.
const maxSampledPage = 64 << 10

// Overhead estimates by how many bytes t's memory exceeds the lengths and RecordCost of its records,
// from about the given number of leaves. Shared pages count in full, and the targets of pointers not at
// all. The result may be negative, and differs between replicas. A nil table has no overhead.
func (t *Table) Overhead(samples int) int {
	if t == nil {
		return 0
	}
	return tableSize + t.root.extrapolate(samples, (*node).leafOverhead)
}

// Footprint is like Overhead, but estimates the whole memory of t's nodes.
func (t *Table) Footprint(samples int) int {
	return t.root.extrapolate(samples, (*node).leafFootprint)
}

// Sample calls fn for up to n evenly spaced records, and returns their number.
func (t *Table) Sample(n int, fn func(Record)) int {
	n = min(n, t.size)
	for i := range n {
		_, r, _ := t.At(SampleIndex(i, n, t.size))
		fn(r)
	}
	return n
}

// SampleIndex returns the index of the i-th of n evenly spaced samples from total items.
func SampleIndex(i, n, total int) int { return (2*i + 1) * total / (2 * n) }

// extrapolate estimates the memory of the subtree's inner nodes plus the sum of leaf over its leaves.
func (n *node) extrapolate(samples int, leaf func(*node) int) int {
	if n.in == nil {
		return leaf(n)
	}
	children := n.in.children
	k, sum := min(samples, len(children)), 0
	for i := range k {
		sum += children[SampleIndex(i, k, len(children))].extrapolate(samples/k, leaf)
	}
	return innerSize + cap(children)*childSize + sum*len(children)/k
}

func (n *node) leafFootprint() int {
	size := min(cap(n.page), maxSampledPage)
	if n.refs != nil {
		size += refsSize + 8*cap(n.refs.ptrs)
	}
	return size
}

func (n *node) leafOverhead() int {
	if cap(n.page) > maxSampledPage {
		return 0
	}
	size := n.leafFootprint()
	for i := range int(n.n) {
		_, key, data := lengths(n.raw(i))
		size -= key + data + RecordCost(key, data)
	}
	return size
}

// sizeClasses lists the sizes to which Go rounds small allocations.
var sizeClasses = func() []int {
	const largest = 32 << 10
	sizes := []int{0}
	for size := 0; size < largest; {
		size = len(newPage(size + 1))
		sizes = append(sizes, size)
	}
	return sizes
}()

// Slack returns the bytes that b's allocation takes beyond its length.
func Slack(b []byte) int {
	if i, _ := slices.BinarySearch(sizeClasses, cap(b)); i < len(sizeClasses) {
		return sizeClasses[i] - len(b)
	}
	const heapPage = 8 << 10
	return (cap(b)+heapPage-1)/heapPage*heapPage - len(b)
}
