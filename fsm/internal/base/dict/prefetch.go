package dict

import "github.com/raftkv/raftkv/resp/bigcopy"

// Probe is a record to prefetch for an upcoming search. Afterwards it remembers the way to the
// record's leaf, so that the search need not start at the root.
type Probe struct {
	Table  *Table
	Pos    uint64
	Key    []byte // only needed if many records share Pos
	Intent Intent

	depth  uint8           // length of path
	path   [maxDepth]uint8 // index of the child taken at each level
	node   *node           // the leaf that covers (Pos, Key)
	span   span
	i, end int    // the record is at an index in [i, end] of the leaf, or belongs there
	moves  uint64 // Table.moves when the leaf was found
}

// Intent is what the caller will do with a probed record. It determines how much of the leaf is
// loaded.
type Intent uint8

// The intents of a Probe.
const (
	ToGet Intent = iota
	ToPut
	ToDelete
)

// Prefetch warms the CPU cache for upcoming lookups of the given probes. A single search in a large
// table is a chain of dependent cache misses; Prefetch takes each step for all probes together, so
// that the misses overlap. It only reads, so a wrong guess is harmless.
func Prefetch(l *Lines, probes []Probe) {
	for i := range probes {
		p := &probes[i]
		p.node, p.span, p.moves, p.depth = &p.Table.root, fullSpan, p.Table.moves, 0
	}
	for descend(l, probes) {
	}
	for i := range probes {
		if p := &probes[i]; p.node.n > 0 && !p.node.dense {
			n, at := p.node, 0
			if n.n > window {
				at = p.span.guess(p.Pos, int(n.n))
			}
			l.Add(n.page[at*slotSize : min(at+window, int(n.n))*slotSize])
		}
	}
	l.Load()
	tied := false
	for i := range probes {
		p := &probes[i]
		p.i = p.node.firstSlot(p.Pos, p.span)
		if p.end = p.i; p.i+1 < int(p.node.n) && p.node.pos(p.i+1) == p.Pos {
			p.end, tied = p.node.endOfRun(p.i), true
		}
	}
	for tied {
		tied = bisect(l, probes)
	}
	for i := range probes {
		probes[i].addRecord(l)
	}
	l.Load()
}

// minColdInner is the table size from which the lowest inner nodes no longer stay in the CPU cache.
const minColdInner = 1 << 19

// descend moves each probe that is not at a leaf down one level, and reports whether there was any.
func descend(l *Lines, probes []Probe) (moved bool) {
	sum := uint64(0)
	for i := range probes {
		if p := &probes[i]; p.Table.size >= minColdInner && p.depth > 0 && p.node.in != nil {
			if pos := p.node.in.pos; len(pos) > window {
				at := p.span.guess(p.Pos, len(pos))
				sum += pos[at] + pos[at+window-1]
			}
		}
	}
	for i := range probes {
		p := &probes[i]
		if in := p.node.in; in != nil {
			k := in.child(p.Pos, p.Key, &p.span)
			p.path[p.depth], p.node = uint8(k), &in.children[k]
			p.depth++
			moved = true
		}
	}
	if moved {
		for i := range probes {
			n := probes[i].node
			sum += n.epoch + uint64(n.dead) // a node straddles two lines
		}
	}
	l.sum += byte(sum)
	return moved
}

// bisect halves the range of each probe that is in a run of equal positions, and reports whether
// any range is left.
func bisect(l *Lines, probes []Probe) (more bool) {
	for i := range probes {
		if p := &probes[i]; p.i < p.end {
			l.addPrefix(p.node.raw((p.i+p.end)/2), len(p.Key))
		}
	}
	l.Load()
	for i := range probes {
		p := &probes[i]
		if p.i == p.end {
			continue
		}
		if mid := (p.i + p.end) / 2; bigcopy.Compare(p.node.key(mid), p.Key) < 0 {
			p.i = mid + 1
		} else {
			p.end = mid
		}
		more = more || p.i < p.end
	}
	return more
}

// addRecord adds the parts of the leaf that the caller will touch.
func (p *Probe) addRecord(l *Lines) {
	n := p.node
	if n.n == 0 || n.dense {
		return
	}
	found := p.i < int(n.n) && n.pos(p.i) == p.Pos
	if found {
		// Reading the record's length would be another miss, so assume the leaf's average.
		const maxRecordBytes = 4 * lineSize
		l.addPrefix(n.raw(p.i), min(int((uint32(len(n.page))-n.low)/n.n), maxRecordBytes))
	}
	inserts := p.Intent == ToPut && !found
	if inserts || p.Intent == ToDelete {
		l.Add(n.page[p.i*slotSize : int(n.n)*slotSize]) // the slots that will shift
	}
	if inserts {
		l.Add(n.page[n.low-1 : n.low])
	}
}

// search is node.find in the probe's leaf. valid is false if p is nil, stale or for another record;
// the caller must then search from the root.
func (p *Probe) search(t *Table, pos uint64, key []byte) (i int, found, valid bool) {
	if p == nil || p.Table != t || p.moves != t.moves || p.Pos != pos || p.node == nil {
		return 0, false, false
	}
	n := p.node
	if p.i < int(n.n) && n.pos(p.i) == pos && bigcopy.Equal(n.key(p.i), key) {
		return p.i, true, true
	}
	p.i, found = n.find(pos, key, p.span)
	return p.i, found, found || p.span.surrounds(pos)
}

// Record returns the probed record, which must have been prefetched with its Key.
func (p *Probe) Record() (r Record, ok bool) { return p.Table.GetProbed(p, p.Key) }

// GetProbed is like Get but uses a prefetched probe.
func (t *Table) GetProbed(p *Probe, key []byte) (r Record, ok bool) {
	i, found, valid := p.search(t, p.Pos, key)
	switch {
	case !valid:
		return t.Get(p.Pos, key)
	case found:
		return p.node.record(i), true
	}
	return r, false
}

const lineSize = 64

// Lines loads memory into the CPU cache. Go has no prefetch instruction, and ordinary loads overlap
// only if few instructions separate them, so Lines collects addresses and reads them in one tight
// loop. The zero value is ready to use.
type Lines struct {
	pending [64]*byte
	n       int
	sum     byte // keeps the compiler from eliminating the loads
}

// Add schedules the cache lines of b for loading.
func (l *Lines) Add(b []byte) {
	for at := 0; at < len(b); at += lineSize {
		if l.n >= len(l.pending)-1 {
			l.Load()
		}
		l.pending[l.n] = &b[at]
		l.n++
	}
	if len(b) > 1 {
		l.pending[l.n] = &b[len(b)-1]
		l.n++
	}
}

func (l *Lines) addPrefix(b []byte, n int) { l.Add(b[:min(len(b), max(n, 1))]) }

// Load loads the scheduled lines.
func (l *Lines) Load() {
	sum := l.sum
	for _, b := range l.pending[:l.n] {
		sum += *b
	}
	clear(l.pending[:l.n]) // for the garbage collector
	l.sum, l.n = sum, 0
}
