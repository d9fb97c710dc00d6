package suggest

import (
	"math"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/libm"
)

// fold removes the case of Latin, Greek, Cyrillic and Armenian letters. Newer versions of Go add mappings elsewhere, and
// replicas must agree.
func fold(r rune) rune {
	switch {
	case r == 'ς':
		return 'σ'
	case r == 'ß', r == 'ẞ': // like Redis, keep the first letter of "ss"
		return 's'
	case r <= 0x58f, 0x1e00 <= r && r <= 0x1fff, 'Ａ' <= r && r <= 'Ｚ':
		return unicode.ToLower(r)
	}
	return r
}

// completion is an entry that a search has found.
type completion struct {
	text, payload string
	score         float32
}

// search finds the best completions of a prefix. It visits the entries in order, and skips the subtrees that cannot match
// or improve the result.
type search struct {
	view        *keyspace.View
	prefix      []rune // folded
	prefixBytes int
	maxEdits    uint8 // 0 or 1
	limit       int

	text []byte // of the current node
	best completions
}

// progress is the state of comparing the start of a text with the prefix.
type progress struct {
	bytes, runes int // read so far
	// band holds the edit distances to the first runes-1, runes and runes+1 characters of the prefix. All others exceed 1.
	band [3]uint8
	// edits is the lowest distance to the whole prefix so far.
	edits uint8
}

const tooFar = 2

func (s *search) run(root *node) []completion {
	p := progress{band: [3]uint8{tooFar, 0, 1}, edits: uint8(min(len(s.prefix), tooFar))}
	s.visit(root, p)
	sorted := make([]completion, len(s.best))
	for i := range slices.Backward(sorted) {
		sorted[i] = s.best.pop()
	}
	return sorted
}

func (s *search) visit(n *node, p progress) {
	const nodeSteps = 3
	if s.view.Spend(nodeSteps); s.view.Exhausted() || !s.mayImprove(n, p) {
		return
	}
	start := len(s.text)
	s.text = append(s.text, n.label...)
	if p = s.advance(p, false); s.mayMatch(p) {
		if n.exists() {
			s.offer(n.entry, s.advance(p, true))
		}
		for _, c := range n.children {
			s.visit(c, p)
		}
	}
	s.text = s.text[:start]
}

// advance reads the characters of s.text for as long as they matter. Unless the text is complete, it leaves a partial one.
func (s *search) advance(p progress, complete bool) progress {
	for p.bytes < len(s.text) && p.edits > 0 && s.inReach(p) && (complete || utf8.FullRune(s.text[p.bytes:])) {
		r, size := utf8.DecodeRune(s.text[p.bytes:])
		s.view.Spend(2)
		p.bytes, p.runes, r = p.bytes+size, p.runes+1, fold(r)
		left, above := uint8(tooFar), [4]uint8{p.band[0], p.band[1], p.band[2], tooFar}
		for i := range p.band {
			d, column := min(left+1, above[i+1]+1, above[i]+1, tooFar), p.runes-1+i
			switch {
			case column > len(s.prefix):
				d = tooFar
			case column > 0 && s.prefix[column-1] == r:
				d = min(d, above[i])
			}
			if p.band[i], left = d, d; column == len(s.prefix) {
				p.edits = min(p.edits, d)
			}
		}
	}
	return p
}

// inReach reports whether more characters can still complete a match of the prefix.
func (s *search) inReach(p progress) bool { return min(p.band[0], p.band[1], p.band[2]) <= s.maxEdits }

func (s *search) mayMatch(p progress) bool { return p.edits <= s.maxEdits || s.inReach(p) }

// mayImprove reports whether an entry of n might rank above the worst result.
func (s *search) mayImprove(n *node, p progress) bool {
	if len(s.best) < s.limit || int(n.shortest) <= len(s.prefix) { // it might be an exact match
		return true
	}
	edits := min(p.edits, p.band[0], p.band[1], p.band[2], 1)
	return s.rank(max(n.best, 0), edits, max(int(n.shortest), s.prefixBytes)) > s.best[0].score
}

// rank lowers a score for the edits and for the length of a text, with Redis's roundings. Like Redis, it compares the
// characters of the text with the bytes of the prefix.
func (s *search) rank(score float32, edits uint8, runes int) float32 {
	const perEdit = 0.1353352832366127 // e^-2
	if edits > 0 {
		score = float32(float64(score) * perEdit)
	}
	return float32(float64(score) / libm.Sqrt(float64(1+max(runes-s.prefixBytes, s.prefixBytes-runes))))
}

func (s *search) offer(e entry, p progress) {
	const keepSteps, keptBytes = 30, 128
	if p.edits > s.maxEdits {
		return
	}
	if int(e.runes) == len(s.prefix) && s.startsAlike() {
		e.score = math.MaxInt32
	}
	score := s.rank(e.score, p.edits, int(e.runes))
	if len(s.best) == s.limit {
		if score <= s.best[0].score {
			return
		}
		s.view.Memory.Release(keptBytes + len(s.best.pop().text))
	}
	if s.view.Spend(keepSteps + command.CopySteps(len(s.text))); s.view.Memory.Reserve(keptBytes + len(s.text)) {
		s.best.push(completion{string(s.text), e.payload, score})
	}
}

// startsAlike reports whether s.text counts as an exact match of a prefix of its length. Redis compares only the first half
// of their characters, and does not fold those of the text.
func (s *search) startsAlike() bool {
	text := s.text
	for _, want := range s.prefix[:(len(s.prefix)+1)/2] {
		r, size := utf8.DecodeRune(text)
		if text = text[size:]; r != want {
			return false
		}
	}
	return true
}

// completions is a heap with the lowest score first. It moves equal scores past each other, which gives small sets of ties
// the order that they have in Redis.
type completions []completion

func (h *completions) push(c completion) {
	list := append(*h, c)
	for i := len(list) - 1; i > 0 && list[i].score <= list[(i-1)/2].score; i = (i - 1) / 2 {
		list[i], list[(i-1)/2] = list[(i-1)/2], list[i]
	}
	*h = list
}

func (h *completions) pop() completion {
	list := *h
	lowest, last := list[0], len(list)-1
	list[0], list = list[last], list[:last]
	for i, child := 0, 1; child < last; i, child = child, 2*child+1 {
		if child+1 < last && list[child+1].score < list[child].score {
			child++
		}
		if list[i].score < list[child].score {
			break
		}
		list[i], list[child] = list[child], list[i]
	}
	*h = list
	return lowest
}
