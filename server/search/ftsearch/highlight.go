package ftsearch

import (
	"strings"

	"github.com/raftkv/raftkv/fsm/schema"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/text"
)

// maxTag is the limit on the length of a tag of HIGHLIGHT, which every matching word repeats.
const maxTag = 1024

// marked is one HIGHLIGHT option.
type marked struct {
	fields      []string // empty for all text fields
	open, close string
}

// A markup surrounds the matching words of one field with tags.
type markup struct {
	field       int // the position in the definition's Fields
	open, close string
}

func (p *parser) parseHighlight() {
	m := marked{open: "<b>", close: "</b>"}
	if p.accept("FIELDS") {
		m.fields = p.list("HIGHLIGHT")
	}
	if p.accept("TAGS") {
		m.open, m.close = p.take("HIGHLIGHT"), p.take("HIGHLIGHT")
	}
	if p.err != nil {
		p.err = errorf("Bad arguments for HIGHLIGHT")
	}
	if max(len(m.open), len(m.close)) > maxTag {
		p.failf("HIGHLIGHT tag exceeds maximum of %d bytes", maxTag)
	}
	p.marked = append(p.marked, m)
}

func (p *parser) resolveHighlights() {
	switch {
	case p.marked == nil:
		return
	case p.def.On == schema.JSON:
		p.failf("HIGHLIGHT/SUMMARIZE is not supported with JSON indexes")
	case p.def.NoHighlight:
		p.failf("Cannot use HIGHLIGHT/SUMMARIZE because NOOFSETS was specified at index level")
	}
	var others *marked // for the fields that no option names
	named := make(map[int]*marked)
	for i, m := range p.marked {
		if len(m.fields) == 0 {
			others = &p.marked[i]
		}
		for _, name := range m.fields {
			if p.def.Field(name) < 0 {
				p.failf("Property `%s` is not in schema", name)
			}
			named[p.def.Field(name)] = &p.marked[i]
		}
	}
	p.highlights = make(map[string]*markup)
	add := func(name string, field int) {
		m, ok := named[field]
		if !ok {
			m = others
		}
		if m != nil && field >= 0 && p.def.Fields[field].Type == schema.Text {
			p.highlights[name] = &markup{field, m.open, m.close}
		}
	}
	for _, c := range p.columns {
		add(c.name, c.field)
	}
	for i := 0; p.allFields && i < len(p.def.Fields); i++ {
		add(p.def.Fields[i].Identifier, i)
	}
}

// apply returns s, the text of the field in hit, with tags around the words that the query matches.
func (m *markup) apply(s string, hit *index.Hit, stop text.StopWords) (string, error) {
	matched := hit.MatchedWords(m.field)
	if len(matched)*(len(m.open)+len(m.close)) > maxResultBytes {
		return "", errTooLarge
	}
	var out strings.Builder
	nth, copied := 0, 0
	for word := range text.Words(s) {
		if len(matched) == 0 {
			break
		}
		if stop.Contains(word.Term) {
			continue
		}
		if nth == matched[0] {
			out.WriteString(s[copied:word.Start] + m.open + s[word.Start:word.End] + m.close)
			matched, copied = matched[1:], word.End
		}
		nth++
	}
	return out.String() + s[copied:], nil
}
