package list

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// Heap sizes of an inner node without its arrays, and of a child in those arrays.
const innerSize, childSize = 64, 72

// Overhead estimates the list's memory beyond Size; see dict.Table.Overhead.
func (l *List) Overhead(samples int) int {
	const listSize = 112
	if l.saved != 0 {
		return l.root.hotOverhead(samples)
	}
	return listSize + l.bytes + l.root.slack(samples) - l.Size()
}

// slack estimates the subtree's memory beyond its encoded elements.
func (n *node) slack(samples int) int {
	if n.in == nil {
		return dict.Slack(n.buf[:n.used()])
	}
	children := n.in.children
	k, sum := min(samples, len(children)), 0
	for i := range k {
		sum += children[dict.SampleIndex(i, k, len(children))].slack(samples / k)
	}
	return innerSize + cap(children)*childSize + sum*len(children)/k
}

// hotOverhead is Overhead for a subtree that may have cold leaves. It samples only the leaves that can still go cold,
// because they may be few among the others.
func (n *node) hotOverhead(samples int) int {
	if n.settled() {
		return 0
	}
	if n.in == nil {
		return childSize + n.used() + n.slack(1) - n.coldSize()
	}
	var hot []*node
	for i := range n.in.children {
		if kid := &n.in.children[i]; !kid.settled() {
			hot = append(hot, kid)
		}
	}
	k, sum := min(samples, len(hot)), 0
	for i := range k {
		sum += hot[dict.SampleIndex(i, k, len(hot))].hotOverhead(samples / k)
	}
	return sum * len(hot) / max(k, 1)
}
