package dict

// Fork returns a writable copy-on-write clone of t in constant time. t must never be written again,
// but may be read while the fork is written. Fork must not be called concurrently on the same
// table.
func (t *Table) Fork() *Table {
	fork := &Table{root: t.root, size: t.size, epochs: Epochs{now: t.epochs.now}}
	fork.epochs.Copy() // to the fork, t is a snapshot that is never released
	return fork
}

// Rank returns the number of records below (pos, key) and whether that record exists, in O(log n).
func (t *Table) Rank(pos uint64, key []byte) (rank int, found bool) {
	n, s := &t.root, fullSpan
	for n.in != nil {
		i := n.in.child(pos, key, &s)
		for _, c := range n.in.counts[:i] {
			rank += c
		}
		n = &n.in.children[i]
	}
	i, found := n.find(pos, key, s)
	return rank + i, found
}

// Scan calls fn for about count records whose position is >= from, never splitting a run of equal
// positions. It returns the position at which to resume, or 0 at the end of the table.
func (t *Table) Scan(from uint64, count int, fn func(Record)) (next uint64) {
	seen, last := 0, uint64(0)
	t.Ascend(from, func(pos uint64, r Record) bool {
		if seen >= count && pos != last {
			next = pos
			return false
		}
		seen, last = seen+1, pos
		fn(r)
		return true
	})
	return next
}

// AscendAt calls fn for each record starting at rank, until fn returns false. fn must not modify
// the table.
func (t *Table) AscendAt(rank int, fn func(pos uint64, r Record) bool) {
	if rank < 0 || rank >= t.size {
		return
	}
	t.root.ascendAt(rank, fn)
}

func (n *node) ascendAt(rank int, fn func(pos uint64, r Record) bool) bool {
	if n.in == nil {
		for i := rank; i < int(n.n); i++ {
			if !fn(n.pos(i), n.record(i)) {
				return false
			}
		}
		return true
	}
	i := 0
	for ; rank >= n.in.counts[i]; i++ {
		rank -= n.in.counts[i]
	}
	for ; i < len(n.in.children); i++ {
		if !n.in.children[i].ascendAt(rank, fn) {
			return false
		}
		rank = 0
	}
	return true
}

// DescendAt is like AscendAt in descending order.
func (t *Table) DescendAt(rank int, fn func(pos uint64, r Record) bool) {
	if rank < 0 || rank >= t.size {
		return
	}
	t.root.descendAt(rank, fn)
}

func (n *node) descendAt(rank int, fn func(pos uint64, r Record) bool) bool {
	if n.in == nil {
		for i := rank; i >= 0; i-- {
			if !fn(n.pos(i), n.record(i)) {
				return false
			}
		}
		return true
	}
	i := 0
	for ; rank >= n.in.counts[i]; i++ {
		rank -= n.in.counts[i]
	}
	for ; i >= 0; i-- {
		if !n.in.children[i].descendAt(rank, fn) {
			return false
		}
		if i > 0 {
			rank = n.in.counts[i-1] - 1
		}
	}
	return true
}
