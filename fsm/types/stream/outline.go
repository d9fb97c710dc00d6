package stream

import (
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/wire"
)

// An outline is a run without the contents of its entries, which is all that trimming needs. For each node it has the
// first and last ID, the cost of the record and the number of entries. The ID and cost of each entry follow.
type outline []byte

var outlineQuestion = cold.Question(nil)

func outlineOf(r *run) outline { return r.Page.Answer(outlineQuestion, makeOutline).(outline) }

// makeOutline is a cold.Decoder that computes the outline of a stored run.
func makeOutline(stored []byte) (any, int) {
	var p coldPage
	_ = eachInRun(stored, p.add)
	var b []byte
	var buf [maxKeyLen]byte
	entries := p.entries
	for i := range p.nodes {
		n := &p.nodes[i]
		b = binary.AppendUvarint(binary.AppendUvarint(appendID(appendID(b, n.first), n.last), uint64(n.recordCost())), uint64(n.live))
		for _, e := range entries[:n.live] {
			b = appendID(b, ID{e.id.MS - n.first.MS, e.id.Seq})
			b = binary.AppendUvarint(b, uint64(entryCost(len(e.id.key(&buf)), len(e.data))))
		}
		entries = entries[n.live:]
	}
	return outline(slices.Clone(b)), len(b)
}

// outlinedEntry is an entry of an outline, together with its node.
type outlinedEntry struct {
	id, nodeFirst, nodeLast ID
	cost, nodeCost          int
	node                    int // its index in the run
}

// entries yields the entries in order.
func (o outline) entries(yield func(*outlinedEntry) bool) {
	var e outlinedEntry
	for r := (reader{wire.NewCursor(o)}); r.Len() > 0; e.node++ {
		e.nodeFirst, e.nodeLast, e.nodeCost = r.id(), r.id(), int(r.Uvarint())
		for range r.Uvarint() {
			e.id, e.cost = r.id(), int(r.Uvarint())
			if e.id.MS += e.nodeFirst.MS; !yield(&e) {
				return
			}
		}
	}
}

// filtered returns a run with only those entries of r whose verdict is Keep, and the nodes that hold them. At least one
// verdict must be Keep. filtered uses only the outline of r, and returns nil if the run cannot be derived from that.
func filtered(r *run, verdicts []Verdict) *run {
	if r.Summary.hasEdgeItem { // the outline does not say which entry has the item; see Stream.hasEdgeItem
		return nil
	}
	kept, size, i, lastNode := new(run), 0, 0, -1
	sum := &kept.Summary
	for e := range outlineOf(r).entries {
		if i++; verdicts[i-1] != Keep {
			continue
		}
		if kept.Items == 0 {
			sum.first, sum.firstEntry = e.nodeFirst, e.id
		}
		if e.node != lastNode {
			sum.nodes, size, lastNode = sum.nodes+1, size+e.nodeCost, e.node
		}
		if sum.maxLast.Less(e.nodeLast) {
			sum.maxLast = e.nodeLast
		}
		kept.Items, size, sum.lastEntry = kept.Items+1, size+e.cost, e.id
	}
	verdicts = slices.Clone(verdicts)
	if kept.Page = r.Page.Derive(size, func(stored []byte) []byte { return filterRun(stored, verdicts) }); kept.Page == nil {
		return nil
	}
	return kept
}

// filterRun returns the stored form of the result of filtered.
func filterRun(stored []byte, verdicts []Verdict) []byte {
	kept := pack.Seq{partRun}
	var node []byte // nil once it is in kept
	_ = eachInRun(stored, func(part []byte) error {
		if part[0] == partNode {
			node = part
			return nil
		}
		if verdicts[0] == Keep {
			if node != nil {
				kept, node = kept.Append(node), nil
			}
			kept = kept.Append(part)
		}
		verdicts = verdicts[1:]
		return nil
	})
	return kept
}
