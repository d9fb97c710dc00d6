package ftsearch

import (
	"cmp"
	"math"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/text"
)

// maxMarker is the limit on the length of a tag or separator, which the reply repeats.
const maxMarker = 1024

// tags holds the arguments of HIGHLIGHT.
type tags struct{ open, close string }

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

// A match is a word of a field that the query matches.
type match struct {
	term       string
	start, end int // its bytes
	nth        int // the words before it, without stop words
}

// matchesIn returns the matches in value, the text of a field of hit.
func (m *markup) matchesIn(value string, hit *index.Hit, def *schema.Definition) (matches []match) {
	matched, nth := hit.MatchedWords(m.field), 0
	if value == "" && len(matched) > 0 {
		return []match{{}}
	}
	for w := range text.Split(value, hit.Segmented()) {
		if len(matched) == 0 {
			break
		}
		if def.IsStopWord(w.Term) {
			continue
		}
		if matched[0] == nth {
			matches, matched = append(matches, match{w.Term, w.Start, w.End, nth}), matched[1:]
		}
		nth++
	}
	return matches
}

// apply rewrites value, the text of a field of hit.
func (m *markup) apply(value string, hit *index.Hit, def *schema.Definition) (string, error) {
	matches := m.matchesIn(value, hit, def)
	var out strings.Builder
	switch {
	case len(matches) == 0 && m.tags == nil:
		return m.summary.head(value), nil
	case len(matches) == 0 || m.summary == nil:
		m.write(&out, value, 0, matches)
	default:
		chosen := m.summary.choose(matches, hit.Rarity)
		for i := 0; i < len(chosen) && out.Len() <= maxResultBytes; i++ {
			var part strings.Builder
			start, end := m.summary.context(value, chosen, i)
			m.write(&part, value[:end], start, chosen[i].matches)
			out.WriteString(collapseSpaces(part.String()) + m.summary.separator)
		}
	}
	if out.Len() > maxResultBytes {
		return "", errTooLarge
	}
	return out.String(), nil
}

// write appends value[start:], with tags around the matches in it.
func (m *markup) write(out *strings.Builder, value string, start int, matches []match) {
	for _, w := range matches {
		if m.tags != nil && out.Len() <= maxResultBytes {
			out.WriteString(value[start:w.start] + m.tags.open + value[w.start:w.end] + m.tags.close)
			start = w.end
		}
	}
	out.WriteString(value[start:])
}
