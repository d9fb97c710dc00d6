package dict

import (
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Probe is a place in a table that is about to be searched.
type Probe[P any] struct {
	Table *Table[P]
	Pos   uint64

	node  *node[P] // in the end the leaf with the place
	span  span
	i     int    // the record's index in the leaf, if the guess was right
	moves uint64 // the table's count when the leaf was found
}

// Warm loads the memory that searches for these places will need into the processor's
// caches. A search in a large table mostly waits for memory, and each step waits for the
// one before. Here many searches wait at the same time. Warm only reads, so a wrong guess
// does no harm. The result has no meaning: it only keeps the compiler from removing the
// reads.
func Warm[P any](probes []Probe[P]) (sum byte) {
	for i := range probes {
		p := &probes[i]
		p.node, p.span, p.moves = &p.Table.root, everything, p.Table.moves
	}
	for deeper := true; deeper; {
		deeper = false
		for i := range probes {
			p := &probes[i]
			if in := p.node.in; in != nil {
				k := in.child(p.Pos, nil, &p.span)
				p.node = &in.kids[k]
				sum += byte(in.counts[k]) // an insert changes it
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
		sum += p.node.page[p.node.low-1] // a new record would go there
	}
	return sum
}

// near returns the index of the record that is probably the first at or above position x.
// Unlike firstSlot, it has no branch that depends on the slots.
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

// leads says whether the probe found the record (pos, key), and the record is still
// there.
func (p *Probe[P]) leads(t *Table[P], pos uint64, key []byte) bool {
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

// Ref returns the pointer of the record with this key at a warmed place. It returns nil
// if there is none, or if the guess was wrong.
func (p *Probe[P]) Ref(key []byte) *P {
	if p.node == nil || p.node.refs == nil || !p.leads(p.Table, p.Pos, key) {
		return nil
	}
	return p.node.refs.of[p.i]
}

// GetWarm is Get for a warmed place.
func (t *Table[P]) GetWarm(p *Probe[P], key []byte) (r Record[P], ok bool) {
	if p.leads(t, p.Pos, key) {
		return p.node.record(p.i), true
	}
	return t.Get(p.Pos, key)
}
