package suggest

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// Redis's limits on the text of an entry.
const (
	maxTextBytes = 512
	maxTextRunes = 255
)

func validText(text []byte) bool {
	return len(text) > 0 && len(text) <= maxTextBytes && utf8.RuneCount(text) <= maxTextRunes
}

// entry holds what a dictionary knows about a text.
type entry struct {
	payload string  // "" for none
	score   float32 // never NaN
	runes   uint8   // of the text; 0 in the zero entry, which stands for none
}

func (e entry) exists() bool { return e.runes != 0 }

// entryOverhead is the memory of an entry's node, and of its share of the inner nodes.
const entryOverhead = 128

// size returns the memory that e counts as.
func (e entry) size(text []byte) int {
	if !e.exists() {
		return 0
	}
	return entryOverhead + len(text) + len(e.payload)
}

// node is the set of entries whose texts start with the labels from the root down to it. It has an entry, or at least two
// children. A label may end within a character.
type node struct {
	label    string
	children []*node // sorted by the first bytes of their labels, which differ
	entry

	// Bounds on the entries here and below, for pruning a search.
	best     float32
	shortest uint8
}

// tree is a set of entries. The zero value is empty.
type tree struct {
	root        *node
	count, size int
}

// find returns the entry of a text, and about how many bytes changing it copies.
func (t tree) find(text []byte) (e entry, copied int) {
	const nodeBytes, childBytes = 80, 8
	for n := t.root; n != nil; {
		copied += nodeBytes + childBytes*len(n.children)
		if sharedLen(n.label, text) < len(n.label) {
			break
		}
		if text = text[len(n.label):]; len(text) == 0 {
			return n.entry, copied
		}
		_, n = n.child(text[0])
	}
	return entry{}, copied
}

// with returns t with a text's entry replaced. The zero entry deletes it. inPlace lets it modify t, which no other tree may
// then share.
func (t tree) with(text []byte, e entry, inPlace bool) tree {
	old, _ := t.find(text)
	switch {
	case !old.exists() && !e.exists():
		return t
	case !old.exists():
		t.count++
	case !e.exists():
		t.count--
	}
	t.root, t.size = t.root.with(text, e, inPlace), t.size+e.size(text)-old.size(text)
	return t
}

// each calls yield with the entries in the order of their bytes, until it returns false. text is valid only during the call.
func (t tree) each(yield func(text []byte, e entry) bool) {
	diff(nil, t.root, make([]byte, 0, maxTextBytes), yield)
}

// child returns the child whose label starts with b, or nil, and its position.
func (n *node) child(b byte) (int, *node) {
	i, found := slices.BinarySearchFunc(n.children, b, func(c *node, b byte) int { return cmp.Compare(c.label[0], b) })
	if !found {
		return i, nil
	}
	return i, n.children[i]
}

func sharedLen[T string | []byte](label string, text T) (n int) {
	for n < len(label) && n < len(text) && label[n] == text[n] {
		n++
	}
	return n
}

// split returns an equivalent of n whose label has only the given length.
func (n *node) split(at int) *node {
	if at == len(n.label) {
		return n
	}
	rest := *n
	rest.label = strings.Clone(n.label[at:])
	return &node{label: strings.Clone(n.label[:at]), children: []*node{&rest}}
}

// with is tree.with for the rest of a text. n and the result may be nil.
func (n *node) with(text []byte, e entry, inPlace bool) *node {
	if n == nil {
		return &node{label: string(text), entry: e, best: e.score, shortest: e.runes}
	}
	if n = n.split(sharedLen(n.label, text)); !inPlace {
		copied := *n
		copied.children = slices.Clone(n.children)
		n = &copied
	}
	if text = text[len(n.label):]; len(text) == 0 {
		n.entry = e
		return n.normalized()
	}
	i, old := n.child(text[0])
	switch next := old.with(text, e, inPlace); {
	case old == nil:
		n.children = slices.Concat(n.children[:i], []*node{next}, n.children[i:])
	case next == nil:
		n.children = slices.Delete(n.children, i, i+1)
	default:
		n.children[i] = next
	}
	return n.normalized()
}

// normalized restores the invariants of a changed node.
func (n *node) normalized() *node {
	switch {
	case n.exists():
		n.best, n.shortest = n.score, n.runes
	case len(n.children) == 0:
		return nil
	case len(n.children) == 1:
		merged := *n.children[0]
		merged.label = n.label + merged.label
		return &merged
	default:
		n.best, n.shortest = float32(math.Inf(-1)), maxTextRunes
	}
	for _, c := range n.children {
		n.best, n.shortest = max(n.best, c.best), min(n.shortest, c.shortest)
	}
	return n
}

// diff calls yield with the entries of now that differ from those of old, where a deleted entry is the zero entry. Either
// node may be nil, and both are below prefix. It returns false once yield has.
func diff(old, now *node, prefix []byte, yield func(text []byte, e entry) bool) bool {
	switch {
	case old == now:
		return true
	case old == nil:
		old = &node{label: now.label}
	case now == nil:
		now = &node{label: old.label}
	}
	shared := sharedLen(old.label, now.label)
	before, after := old.split(shared), now.split(shared)
	if prefix = append(prefix, after.label...); before.entry != after.entry && !yield(prefix, after.entry) {
		return false
	}
	for a, b := before.children, after.children; len(a)+len(b) > 0; {
		var x, y *node
		switch {
		case len(b) == 0 || len(a) > 0 && a[0].label[0] < b[0].label[0]:
			x, a = a[0], a[1:]
		case len(a) == 0 || b[0].label[0] < a[0].label[0]:
			y, b = b[0], b[1:]
		default:
			x, y, a, b = a[0], b[0], a[1:], b[1:]
		}
		if !diff(x, y, prefix, yield) {
			return false
		}
	}
	return true
}
