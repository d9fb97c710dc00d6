package dict

import (
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Probe is a table position to prefetch for an upcoming search.
type Probe[P any] struct {
	Table *Table[P]
	Pos   uint64

	node  *node[P] // after Prefetch, the leaf that covers Pos
	span  span
	i     int    // guessed index of the record in the leaf
	moves uint64 // Table.moves when the leaf was found
}

// Prefetch warms the CPU cache for upcoming lookups of the given probes. A single search
// in a large table is a chain of dependent cache misses; interleaving many searches lets the misses
// overlap. Prefetch only reads, so a wrong guess is harmless. The result exists only to keep the
// compiler from eliminating the loads.
func Prefetch[P any](probes []Probe[P]) (sum byte) {
	for i := range probes {
		p := &probes[i]
		p.node, p.span, p.moves = &p.Table.root, fullSpan, p.Table.moves
	}
	for deeper := true; deeper; {
		deeper = false
		for i := range probes {
			p := &probes[i]
			if in := p.node.in; in != nil {
				k := in.child(p.Pos, nil, &p.span)
				p.node = &in.children[k]
				sum += byte(in.counts[k]) // an insert updates the count
				deeper = true
			}
		}
	}
	for i := range probes {
		p := &probes[i]
		p.i = p.node.near(p.Pos, p.span)
	}
	const line = 64
	for i := range probes {
		p := &probes[i]
		if p.node.n == 0 {
			continue
		}
		record := p.node.raw(p.i)
		sum += record[0] + record[min(line, len(record)-1)] + record[min(2*line, len(record)-1)]
		sum += p.node.page[p.node.low-1] // where a new record would be written
	}
	return sum
}

// near guesses the index of the first record whose position is at least x. Unlike firstSlot, it
// never branches on slot contents.
func (n *node[P]) near(x uint64, s span) int {
	i := 0
	if int(n.n) > window {
		i = s.guess(x, int(n.n))
	}
	count := i
	for end := min(i+window, int(n.n)); i < end; i++ {
		count += below(n.pos(i), x)
	}
	return max(0, min(count, int(n.n)-1))
}

// hits reports whether the probe is still valid and points at (pos, key).
func (p *Probe[P]) hits(t *Table[P], pos uint64, key []byte) bool {
	if p == nil || p.Table != t || p.moves != t.moves || p.Pos != pos || p.node == nil {
		return false
	}
	n := p.node
	if p.i < int(n.n) && n.pos(p.i) == pos && bigcopy.Equal(n.key(p.i), key) {
		return true
	}
	i, ok := n.find(pos, key, p.span)
	if ok {
		p.i = i
	}
	return ok
}

// Ref returns the pointer of the probed record with the given key, or nil if the record is missing
// or the probe missed.
func (p *Probe[P]) Ref(key []byte) *P {
	if p.node == nil || p.node.refs == nil || !p.hits(p.Table, p.Pos, key) {
		return nil
	}
	return p.node.refs.ptrs[p.i]
}

// GetProbed is like Get but uses a prefetched probe.
func (t *Table[P]) GetProbed(p *Probe[P], key []byte) (r Record[P], ok bool) {
	if p.hits(t, p.Pos, key) {
		return p.node.record(p.i), true
	}
	return t.Get(p.Pos, key)
}
