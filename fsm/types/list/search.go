package list

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// A search looks for the elements that equal one value. For a cold leaf it first consults a pageSummary, which the
// proposing node has usually computed in advance. It loads the elements of a cold leaf only if the leaf has a match.
type search struct {
	element []byte
	last    bool // start at the tail
	maxLen  int  // the most elements to examine; 0 means no limit
	// unlocated is the number of upcoming matches whose indexes the caller does not need. A cold leaf with at most that
	// many matches is not loaded.
	unlocated int

	// These are the work of run so far: the elements examined, and the price of long comparisons.
	examined, steps int

	question cold.Form // identifies the summaries for this element; zero until a cold leaf needs one
	copied   string    // see ownElement
}

// pageSummary is the result of comparing all elements of a cold leaf.
type pageSummary struct{ matches, steps int32 }

// longElement is the minimum element length at which a comparison can cost more than one step.
const longElement = 512

// compare reports whether a equals b, and returns the price of a long comparison.
func compare(a, b []byte) (equal bool, steps int) {
	if len(a) >= longElement && len(a) == len(b) {
		steps = 2 * command.CompareSteps(a, b)
	}
	return bigcopy.Equal(a, b), steps
}

// run calls match with the index of each match, until match returns false. For the first s.unlocated matches, the index
// may be -1, and match must return true.
func (s *search) run(l *List, match func(i int) bool) {
	visit := func(have []byte) bool {
		equal, steps := compare(have, s.element)
		i := s.examined
		if s.examined, s.steps = i+1, s.steps+steps; s.last {
			i = l.n - 1 - i
		}
		s.unlocated -= command.BoolInt(equal)
		return (!equal || match(i)) && s.examined != s.maxLen
	}
	l.root.walkLeaves(s.last, func(n *node) bool {
		size := int(n.n)
		if n.cold != nil && (s.maxLen == 0 || s.examined+size < s.maxLen) {
			if summary := s.summary(n.cold); int(summary.matches) <= max(s.unlocated, 0) {
				for range summary.matches {
					s.unlocated--
					match(-1)
				}
				s.examined, s.steps = s.examined+size, s.steps+int(summary.steps)
				return true
			}
		}
		if s.last {
			return n.descend(size, size, false, visit)
		}
		return n.ascend(0, size, false, visit)
	})
}

// walkLeaves calls fn with the leaves in order, or from the last, until fn returns false.
func (n *node) walkLeaves(last bool, fn func(*node) bool) (completed bool) {
	if n.in == nil {
		return fn(n)
	}
	for k := range n.in.children {
		if last {
			k = len(n.in.children) - 1 - k
		}
		if !n.in.children[k].walkLeaves(last, fn) {
			return false
		}
	}
	return true
}

// ownElement returns a copy of the element that outlasts the command.
func (s *search) ownElement() string {
	if s.copied == "" {
		s.copied = string(s.element)
	}
	return s.copied
}

func (s *search) form() cold.Form {
	if s.question == (cold.Form{}) {
		s.question = cold.Question(s.element)
	}
	return s.question
}

func (s *search) summary(p *cold.Page) pageSummary {
	return p.Answer(s.form(), s.summarize).(pageSummary)
}

// summarize is a cold.Decoder that computes the pageSummary of a stored leaf.
func (s *search) summarize(part []byte) (any, int) {
	var summary pageSummary
	for items, at := pack.Seq(part[1:]), 0; at < len(items); {
		var have []byte
		have, at = items.Next(at)
		equal, steps := compare(have, s.element)
		summary.matches, summary.steps = summary.matches+int32(command.BoolInt(equal)), summary.steps+int32(steps)
	}
	return summary, 0
}

// prepare implements Command.Preloads for a search that ends after limit matches, or never if limit is 0.
func (s *search) prepare(v *keyspace.View, key []byte, limit int64) func(*cold.Hold) {
	l, ok := keyspace.FindPaged[*List](v, key)
	if !ok {
		return nil
	}
	if limit <= 0 {
		limit = math.MaxInt64
	}
	type candidate struct {
		page *cold.Page
		left int64 // the search ends once cold leaves up to this one have supplied this many matches
	}
	var candidates []candidate
	examined := 0
	l.root.walkLeaves(s.last, func(n *node) bool {
		v.Steps++
		if examined += int(n.n); n.cold != nil {
			candidates = append(candidates, candidate{n.cold, limit})
			v.Cold.ExpectAnswer(n.cold)
		} else {
			limit -= int64(n.count(s.element, 0, int(n.n)))
		}
		return limit > 0 && (s.maxLen == 0 || examined < s.maxLen)
	})
	if candidates == nil {
		return nil
	}
	return func(h *cold.Hold) {
		found := int64(0)
		for _, c := range candidates {
			if found >= c.left {
				return
			}
			summary, ok := h.Answer(c.page, s.form(), s.summarize)
			if !ok {
				return
			}
			n := int64(summary.(pageSummary).matches)
			if found += n; n > 0 && (found <= maxOpened || found >= c.left) {
				h.Page(c.page)
			}
		}
	}
}

// maxOpened is the number of leading matches whose pages a search loads in advance. Beyond those, it loads only the
// page of the last match, which is all that LREM needs.
const maxOpened = 64
