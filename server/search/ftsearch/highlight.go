package ftsearch

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/server/search/text"
)

const (
	// maxMarker is the limit on the length of a tag or separator, which the reply repeats.
	maxMarker = 1024
	// maxGap is the number of words after which a match starts a new fragment.
	maxGap = 8
)

// tags holds the arguments of HIGHLIGHT.
type tags struct{ open, close string }

// summary holds the arguments of SUMMARIZE.
type summary struct {
	fragments, words int
	separator        string
}

// perField holds the arguments of HIGHLIGHT or SUMMARIZE by the name of a field.
type perField[T any] struct {
	named  map[string]*T
	others *T // from an option without FIELDS
}

func (p *perField[T]) set(fields []string, value *T) {
	if p.named == nil {
		p.named = make(map[string]*T)
	}
	if len(fields) == 0 {
		p.others = value
	}
	for _, name := range fields {
		p.named[name] = value
	}
}

func (p *perField[T]) get(field string) *T { return cmp.Or(p.named[field], p.others) }

// A markup rewrites the text of one field around the words that the query matches.
type markup struct {
	field   int      // the position in the definition's Fields
	tags    *tags    // nil without HIGHLIGHT
	summary *summary // nil without SUMMARIZE
}

func (p *parser) parseHighlight() {
	fields, t := p.markedFields("HIGHLIGHT"), tags{"<b>", "</b>"}
	if p.accept("TAGS") {
		t = tags{p.marker("HIGHLIGHT"), p.marker("HIGHLIGHT")}
	}
	p.highlight.set(fields, &t)
}

func (p *parser) parseSummarize() {
	const bad = "Bad arguments for SUMMARIZE"
	fields, s := p.markedFields("SUMMARIZE"), summary{fragments: 3, words: 20, separator: "... "}
	for {
		switch {
		case p.accept("FRAGS"):
			p.require(1, bad)
			s.fragments = int(p.integer(0, math.MaxInt32, bad))
		case p.accept("LEN"):
			p.require(1, bad)
			s.words = int(p.integer(0, math.MaxInt32, bad))
		case p.accept("SEPARATOR"):
			s.separator = p.marker("SUMMARIZE")
		default:
			p.summarize.set(fields, &s)
			return
		}
	}
}

// markedFields parses the FIELDS of HIGHLIGHT or SUMMARIZE.
func (p *parser) markedFields(option string) []string {
	switch {
	case p.def.On == schema.JSON:
		p.failf("HIGHLIGHT/SUMMARIZE is not supported with JSON indexes")
	case p.def.NoHighlight:
		p.failf("Cannot use HIGHLIGHT/SUMMARIZE because NOOFSETS was specified at index level")
	}
	if !p.accept("FIELDS") {
		return nil
	}
	fields := p.list(option)
	if p.err != nil {
		p.err = errorf("Bad arguments for %s", option)
	}
	for _, name := range fields {
		if p.def.Field(name) < 0 {
			p.failf("Property `%s` is not in schema", name)
			break
		}
	}
	return fields
}

func (p *parser) marker(option string) string {
	p.require(1, "Bad arguments for "+option)
	s := p.take(option)
	if len(s) > maxMarker {
		p.failf("A tag or separator of %s exceeds maximum of %d bytes", option, maxMarker)
	}
	return s
}

func (p *parser) resolveMarkups() {
	if p.highlight.named == nil && p.summarize.named == nil {
		return
	}
	p.markups = make(map[string]*markup)
	add := func(name string, field int) {
		if field < 0 || p.def.Fields[field].Type != schema.Text {
			return
		}
		attribute := p.def.Fields[field].Name
		if m := (markup{field, p.highlight.get(attribute), p.summarize.get(attribute)}); m.tags != nil || m.summary != nil {
			p.markups[name] = &m
		}
	}
	for _, c := range p.columns {
		add(c.name, c.field)
	}
	for i := 0; p.allFields && i < len(p.def.Fields); i++ {
		add(p.def.Fields[i].Identifier, i)
	}
}

// A word is the bytes of one word of a field.
type word struct {
	start, end int
	matched    bool
}

// apply rewrites s. matched lists the matching words as index.Hit.MatchedWords does.
func (m *markup) apply(s string, matched []int, stop text.StopWords) (string, error) {
	var words []word
	nth := 0
	for w := range text.Words(s) {
		indexed := !stop.Contains(w.Term)
		words = append(words, word{w.Start, w.End, indexed && len(matched) > 0 && matched[0] == nth})
		if words[len(words)-1].matched {
			matched = matched[1:]
		}
		if indexed {
			nth++
		}
	}
	var out strings.Builder
	if m.summary == nil {
		m.write(&out, s, word{end: len(s)}, words)
	} else if len(words) > 0 {
		for _, f := range m.summary.choose(words) {
			m.write(&out, s, word{start: words[f.first].start, end: words[f.last].end}, words[f.first:f.last+1])
			if f.matches > 0 && out.Len() <= maxResultBytes {
				out.WriteString(m.summary.separator)
			}
		}
	}
	if out.Len() > maxResultBytes {
		return "", errTooLarge
	}
	return out.String(), nil
}

// write appends the part of s that contains words, with tags around those that match.
func (m *markup) write(out *strings.Builder, s string, part word, words []word) {
	for _, w := range words {
		if w.matched && m.tags != nil && out.Len() <= maxResultBytes {
			out.WriteString(s[part.start:w.start] + m.tags.open + s[w.start:w.end] + m.tags.close)
			part.start = w.end
		}
	}
	out.WriteString(s[part.start:part.end])
}

// A fragment is a run of words in a summary.
type fragment struct{ first, last, matches int }

// choose returns the fragments with the most matches, in order and each with its context. Without
// any match it returns the start of the text.
func (s *summary) choose(words []word) []fragment {
	var all []fragment
	for i, w := range words {
		if !w.matched {
			continue
		}
		if n := len(all); n == 0 || i-all[n-1].last > maxGap || i-all[n-1].first >= s.words {
			all = append(all, fragment{first: i})
		}
		all[len(all)-1].last = i
		all[len(all)-1].matches++
	}
	if len(all) == 0 {
		return []fragment{{last: max(min(s.fragments*s.words, len(words)), 1) - 1}}
	}
	slices.SortStableFunc(all, func(a, b fragment) int { return cmp.Compare(b.matches, a.matches) })
	chosen := all[:min(len(all), s.fragments)]
	slices.SortFunc(chosen, func(a, b fragment) int { return cmp.Compare(a.first, b.first) })
	free := 0 // the first word after the previous fragment
	for i := range chosen {
		f, end := &chosen[i], len(words)
		if i+1 < len(chosen) {
			end = chosen[i+1].first
		}
		context := max(s.words-(f.last-f.first+1), 0) / 2
		f.first, f.last = max(f.first-context, free), min(f.last+context, end-1)
		free = f.last + 1
	}
	return chosen
}
