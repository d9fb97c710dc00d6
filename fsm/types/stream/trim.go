package stream

import (
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Trim selects what Stream.Trim removes: the oldest entries beyond MaxLen, or the entries below
// MinID.
type Trim struct {
	ByID   bool // use MinID, not MaxLen
	MaxLen uint64
	MinID  ID
	// Whole restricts trimming to whole nodes, which may leave extra entries. Limit caps the
	// entries removed; 0 means no limit.
	Whole bool
	Limit int
}

// Trim removes the entries that t selects and returns how many it removed. A node is normally
// removed together with its last live entry. As in Redis, it stays behind empty if Trim and Delete
// each removed some of its entries. Source: redis/src/t_stream.c:streamTrim.
func (s *Stream) Trim(t Trim) (removed int) {
	c := trimPlan{Trim: t, left: uint64(s.Len())}
	if s.cold.Empty() {
		s.nodes.AscendAt(0, func(pos uint64, r dict.Record) bool { return c.take(readNode(pos, r)) })
	} else if s.walkNodes(ID{}, c.take, c.takeRun); c.cut != nil {
		s.thaw(c.cut)
		return s.Trim(t)
	}
	if !c.stopped && s.tail.n > 0 {
		c.take(s.tail)
	}
	s.bytes -= c.cost
	if c.cost > 0 {
		s.retain(c.cost + copiedPages)
	}
	if c.coldEntries > 0 {
		s.cold.Remove(0, c.coldEntries)
		s.coldNodes -= int32(c.coldNodes)
	}
	cursor := &s.ws.Cursor
	if c.nodes > s.nodes.Len() {
		s.tail = node{}
	}
	cursor.DropFirst(s.nodes, c.nodes)
	cursor.DropFirst(s.entries, c.entries-c.coldEntries)
	removed = c.entries
	if c.stopped && !t.Whole {
		removed += s.trimWithin(&c)
	}
	return removed
}

// trimPlan accumulates the nodes that Trim will remove.
type trimPlan struct {
	Trim
	left    uint64 // remaining entries
	nodes   int    // in memory
	entries int
	cost    int
	stopped bool // reached a node that must be kept
	first   node // the first node kept

	coldNodes, coldEntries int
	cut                    *run // a run of which only a part may be removed
}

// takeRun is take for all nodes of a run, which it does not read.
func (c *trimPlan) takeRun(r *run) bool {
	switch {
	case !c.ByID && c.left <= c.MaxLen:
		c.stopped = true
		return false
	case c.Limit > 0 && c.entries+r.Items > c.Limit,
		!c.ByID && c.left-uint64(r.Items) < c.MaxLen,
		c.ByID && !r.Summary.maxLast.Less(c.MinID):
		c.cut = r
		return false
	}
	c.coldNodes += r.Summary.nodes
	c.coldEntries += r.Items
	c.entries += r.Items
	c.left -= uint64(r.Items)
	c.cost += r.Page.Size()
	return true
}

// take adds n to the plan if the whole node can be removed, and reports whether it did.
func (c *trimPlan) take(n node) bool {
	switch {
	case !c.ByID && c.left <= c.MaxLen,
		c.Limit > 0 && c.entries+n.live > c.Limit,
		!c.ByID && c.left-uint64(n.live) < c.MaxLen,
		c.ByID && !n.last.Less(c.MinID):
		c.stopped, c.first = true, n
		c.first.names = bigcopy.Clone(n.names) // the table is about to change
		return false
	}
	c.nodes++
	c.entries += n.live
	c.left -= uint64(n.live)
	c.cost += n.cost + n.recordCost()
	return true
}

// trimWithin removes entries from the first node kept.
func (s *Stream) trimWithin(c *trimPlan) int {
	n, k := c.first, 0
	if c.ByID {
		k = rank(s.entries, c.MinID)
	} else if c.left > c.MaxLen {
		k = int(c.left - c.MaxLen)
	}
	if k = min(k, n.live); k == 0 {
		return 0
	}
	cost, seen := 0, 0
	s.entries.AscendAt(0, func(_ uint64, r dict.Record) bool {
		cost += entryCost(len(r.Key), len(r.Data))
		seen++
		return seen < k
	})
	s.ws.Cursor.DropFirst(s.entries, k)
	s.bytes -= cost
	s.retain(cost)
	n.live -= k
	n.cost -= cost
	if n.first == s.tail.first {
		s.tail.live, s.tail.cost = n.live, n.cost
	} else {
		s.storeNode(n)
	}
	return k
}
