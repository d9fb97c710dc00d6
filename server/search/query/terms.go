package query

import (
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/server/search/text"
)

var patternKinds = map[tokenKind]Kind{tokPrefix: Prefix, tokSuffix: Suffix, tokInfix: Infix, tokWildcard: Wildcard}

// textClause parses a term, phrase, pattern or fuzzy term.
func (p *parser) textClause() *Node {
	switch p.tok.kind {
	case tokPrefix, tokSuffix, tokInfix, tokWildcard:
		n := p.pattern()
		n.Text = text.Fold(n.Text)
		return n
	case '%':
		return p.fuzzy()
	case tokQuoted:
		return p.phrase(p.advance().text)
	}
	if p.lex.legacy {
		return p.legacyText()
	}
	if p.atStopWord() {
		p.advance()
		return nil
	}
	return p.term()
}

// legacyText parses a phrase or a run of words in dialect 1. The run is a single operand, so
// "@f:a b" and "a b|c d" mean "@f:(a b)" and "(a b)|(c d)".
func (p *parser) legacyText() *Node {
	if p.accept('"') {
		return p.legacyPhrase()
	}
	if p.atStopWord() {
		p.advance()
		return nil
	}
	first := p.term()
	if !p.atWord() || p.atStopWord() {
		return first
	}
	run := p.node(Intersect, first, p.term())
	for p.tok.kind == tokWord && !p.atStopWord() {
		run.Children = append(run.Children, p.term())
	}
	return run
}

func (p *parser) legacyPhrase() *Node {
	n := p.node(Intersect)
	n.Exact = true
	for first := true; first || p.atWord(); first = false {
		if p.atStopWord() {
			p.advance()
		} else {
			n.Children = append(n.Children, p.term())
		}
	}
	p.expect('"')
	switch len(n.Children) {
	case 0:
		return nil
	case 1:
		n.Children[0].verbatim = true
		return n.Children[0]
	}
	return n
}

// phrase returns the clause for a quoted string. Stop words have no position in a document, so
// without them the phrase matches the text that it was copied from.
func (p *parser) phrase(quoted string) *Node {
	n := p.node(Intersect)
	n.Exact = true
	for word := range text.Split(quoted, p.segmented) {
		if p.err != nil {
			break
		}
		if !p.isStopWord(word.Term) {
			term := p.node(Term)
			term.Text = word.Term
			n.Children = append(n.Children, term)
		}
	}
	if len(n.Children) == 0 {
		return nil
	}
	return n
}

func (p *parser) term() *Node {
	n := p.node(Term)
	kind := p.tok.kind
	word := p.word()
	n.Text = text.Fold(unescape(word))
	if kind == tokParam {
		_, err := strconv.ParseFloat(word, 64)
		n.verbatim = err == nil
	} else {
		n.verbatim = kind == tokNumber && !p.lex.legacy
	}
	return n
}

// pattern parses a prefix, suffix, infix or wildcard, and keeps its case.
func (p *parser) pattern() *Node {
	t := p.advance()
	n := p.node(patternKinds[t.kind])
	n.Text = t.text
	if t.param {
		n.Text = p.param(t.text)
	}
	if n.Kind != Wildcard {
		n.Text = unescape(n.Text)
	}
	p.checkPattern(n)
	return n
}

func (p *parser) fuzzy() *Node {
	const maxEdits = 3
	n := p.node(Fuzzy)
	n.SkipEmpty = p.lex.legacy
	for n.Edits < maxEdits && p.accept('%') {
		n.Edits++
	}
	n.Text = text.Fold(unescape(p.word()))
	for range n.Edits {
		p.expect('%')
	}
	p.checkPattern(n)
	return n
}

func (p *parser) checkPattern(n *Node) {
	if len(n.Text) > MaxPattern {
		name := kindNames[n.Kind]
		if n.Kind == Wildcard {
			name = "Wildcard"
		}
		p.failf("%s query string is too long. Maximum allowed length is %d", name, MaxPattern)
	}
}

// tags parses the alternatives of a tag clause, after the opening brace.
func (p *parser) tags(caseSensitive bool) *Node {
	n := p.node(Tag)
	for more := true; more; more = p.accept('|') {
		tag := p.tag()
		if !caseSensitive {
			tag.Text = text.Fold(tag.Text)
		}
		n.Children = append(n.Children, tag)
	}
	p.expect('}')
	for p.lex.legacy && p.tok.kind == '}' {
		p.advance()
	}
	return n
}

// tag parses a pattern, or words that stand for one tag with single spaces between them.
func (p *parser) tag() *Node {
	if _, ok := patternKinds[p.tok.kind]; ok {
		return p.pattern()
	}
	n := p.node(Term)
	n.fromParam = p.tok.kind == tokParam
	for first := true; first || p.atWord(); first = false {
		n.written = append(n.written, p.word())
	}
	n.Text = unescape(strings.Join(n.written, " "))
	return n
}

// word parses a word, number, quoted string or parameter, and returns it with its escapes.
func (p *parser) word() string {
	if !p.atWord() {
		p.failAt(p.tok, "Syntax error")
	}
	t := p.advance()
	if t.kind == tokParam {
		return p.param(t.text)
	}
	return t.text
}

func (p *parser) atWord() bool {
	k := p.tok.kind
	return k == tokWord || k == tokNumber || k == tokQuoted || k == tokParam && !p.lex.legacy
}

func (p *parser) atStopWord() bool {
	return p.tok.kind == tokWord && p.isStopWord(text.Fold(p.tok.text))
}

func (p *parser) isStopWord(term string) bool {
	return !p.opts.NoStopWords && p.def.IsStopWord(term)
}
