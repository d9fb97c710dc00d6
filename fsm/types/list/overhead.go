package list

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// Overhead estimates the list's memory beyond Size; see dict.Table.Overhead.
func (l *List) Overhead(samples int) int {
	const listSize = 112
	if l.saved != 0 { // a sample of the leaves would say little about the few in memory
		return 0
	}
	return listSize + l.bytes + l.root.slack(samples) - l.Size()
}

// slack estimates the subtree's memory beyond its encoded elements.
func (n *node) slack(samples int) int {
	if n.in == nil {
		return dict.Slack(n.buf[:n.used()])
	}
	const innerSize, childSize = 64, 72
	children := n.in.children
	k, sum := min(samples, len(children)), 0
	for i := range k {
		sum += children[dict.SampleIndex(i, k, len(children))].slack(samples / k)
	}
	return innerSize + cap(children)*childSize + sum*len(children)/k
}
