package index

import (
	"cmp"
	"fmt"
	"slices"
)

// An Explanation shows how a score, or a part of one, comes about. Its texts are those of Redis's EXPLAINSCORE.
type Explanation struct {
	Text     string
	Children []Explanation
}

// Size returns the approximate memory of x in bytes. x may be nil.
func (x *Explanation) Size() int {
	if x == nil {
		return 0
	}
	const header = 40
	n := header + len(x.Text)
	for i := range x.Children {
		n += x.Children[i].Size()
	}
	return n
}

// Normalize replaces the first line of the explanation of a BM25StdNorm score, which has been divided by highest.
func (x *Explanation) Normalize(score, highest float64) {
	x.Text = fmt.Sprintf("Final BM25STD.NORM: %.2f = Original Score: %.2f / Max Score: %.2f", score, score*highest, highest)
}

func explanationf(format string, args ...any) Explanation {
	return Explanation{Text: fmt.Sprintf(format, args...)}
}

func (x Explanation) over(children ...Explanation) Explanation {
	x.Children = children
	return x
}

// Explain returns the explanation of h.Score.
func (h *Hit) Explain() (*Explanation, error) {
	x := h.m.explain(h.doc, h.Score)
	return &x, h.m.e.err
}

func (m *Matches) explain(d *document, score float64) Explanation {
	e, scorer := m.e, m.e.opts.Scorer
	switch {
	case scorer == NoScore:
		return explanationf("Payloads provided to scorer vary in length")
	case m.root == nil:
		return explanationf("Irrelevant token -> score is 0")
	case scorer == DocScore:
		return explanationf("Document's score is %.2f", d.score)
	}
	e.score(m.root, d) // for e.spread
	slop := int(e.spread)
	e.scoring = &e.corpus
	defer func() { e.scoring = nil }()
	words, sum, _ := e.explain(m.root, d)
	switch scorer {
	case DisMax:
		return words
	case BM25:
		return explanationf("Final BM25 : words BM25 %.2f * document score %.2f / slop %d", sum, d.score, slop).over(words)
	case TFIDF, TFIDFDocNorm:
		return e.explainTFIDF(d, words, sum, slop)
	}
	x := explanationf("Final BM25 : words BM25 %.2f * document score %.2f", sum, d.score).over(words)
	switch scorer {
	case BM25StdTanh:
		return explanationf("Final Normalized BM25 : tanh(stretch factor 1/%d * Final BM25 %.2f)", e.tanhFactor(), sum*float64(d.score)).over(x)
	case BM25StdNorm:
		x.Normalize(score, m.Divisor)
	}
	return x
}

func (e *evaluation) explainTFIDF(d *document, words Explanation, sum float64, slop int) Explanation {
	norm, name := d.maxFreq, "max frequency"
	if e.opts.Scorer == TFIDFDocNorm {
		norm, name = d.length, "length"
	}
	switch {
	case d.score == 0:
		return explanationf("Document score is 0")
	case norm == 0:
		return explanationf("Document %s is 0", name)
	}
	return explanationf("Final TFIDF : words TFIDF %.2f * document score %.2f / norm %d / slop %d", sum, d.score, norm, slop).over(words)
}

// explain is like c.visit, and also explains the score.
func (e *evaluation) explain(c clause, d *document) (x Explanation, score float64, ok bool) {
	if score, ok = c.visit(e, d); !ok || e.err != nil {
		return x, 0, false
	}
	switch c := unwrap(c).(type) {
	case *intersection:
		x = e.explainEach(c.inReadingOrder(), c.weight, d, func(a, b float64) float64 { return a + b })
	case *union:
		x = e.explainEach(slices.DeleteFunc(slices.Clone(c.children), isEmpty), c.weight, d, e.scoring.either)
	case *optional:
		if x = e.explainEach([]clause{c.child}, c.weight, d, e.scoring.either); x.Text == "" {
			x = e.explainFilter(0)
		}
	case *termsClause:
		x = e.explainTerms(c, d)
	case *everything:
		if x = e.explainFilter(score); e.opts.Scorer.isStandard() {
			x = e.explainTerm(termHit{"*", 1, 1}, 1, d)
		}
	default:
		x = e.explainFilter(score)
	}
	return x, score, true
}

func isEmpty(c clause) bool { return c.estimate().size == 0 }

// inReadingOrder returns the children as Redis lists them: the most selective first, unless their order matters.
func (c *intersection) inReadingOrder() []clause {
	if c.inOrder {
		return c.children
	}
	size := func(child clause) float64 {
		if nested, ok := unwrap(child).(*intersection); ok {
			return float64(nested.size) / float64(len(nested.children))
		}
		return float64(child.estimate().size)
	}
	return slices.SortedStableFunc(slices.Values(c.children), func(a, b clause) int { return cmp.Compare(size(a), size(b)) })
}

// explainEach explains the combined score of the clauses that match d. The result is zero if none does.
func (e *evaluation) explainEach(clauses []clause, weight float64, d *document, combine func(a, b float64) float64) Explanation {
	var parts []Explanation
	total := 0.0
	for _, c := range clauses {
		if x, score, ok := e.explain(c, d); ok {
			parts, total = append(parts, x), combine(total, score)
		}
	}
	switch {
	case len(parts) == 0:
		return Explanation{}
	case len(clauses) == 1 && weight == 1:
		return parts[0]
	}
	return e.explainTotal(weight, total).over(parts...)
}

func (e *evaluation) explainTerms(c *termsClause, d *document) Explanation {
	var parts []Explanation
	total := 0.0
	for _, f := range c.find(e, d) {
		t := c.terms[f.rank]
		if !c.occurs(e, t.term, f.run) {
			continue
		}
		freq := e.ix.frequency(t.term, f.run)
		if len(c.terms) == 1 {
			return e.explainTerm(termHit{t.text, t.idf, freq}, c.weight, d)
		}
		parts, total = append(parts, e.explainTerm(termHit{t.text, t.idf, freq}, 1, d)), e.scoring.either(total, e.scoring.term(t.idf, freq, d))
		if c.pattern {
			break
		}
	}
	return e.explainTotal(c.weight, total).over(parts...)
}

func (e *evaluation) explainTotal(weight, total float64) Explanation {
	switch e.opts.Scorer {
	case TFIDF, TFIDFDocNorm:
		return explanationf("(Weight %.2f * total children TFIDF %.2f)", weight, total)
	case DisMax:
		return explanationf("%.2f = Weight %.2f * children DISMAX %.2f", weight*total, weight, total)
	}
	return explanationf("(Weight %.2f * children BM25 %.2f)", weight, total)
}

// termHit is a term that occurs in a document.
type termHit struct {
	text      string
	idf, freq float64
}

func (e *evaluation) explainTerm(hit termHit, weight float64, d *document) Explanation {
	idf, freq := hit.idf, hit.freq
	score, average := weight*e.scoring.term(idf, freq, d), e.corpus.averageLength
	switch e.opts.Scorer {
	case TFIDF, TFIDFDocNorm:
		return explanationf("(TFIDF %.2f = Weight %.2f * TF %.0f * IDF %.2f)", score, weight, freq, idf)
	case DisMax:
		return explanationf("DISMAX %.2f = Weight %.2f * Frequency %.0f", score, weight, freq)
	case BM25:
		return explanationf("(%.2f = Weight %.2f * IDF %.2f * F %.0f / (F %.0f + k1 1.2 * (1 - b 0.5 + b 0.5 * Average Len %.2f)))",
			score, weight, idf, freq, freq, average)
	}
	return explanationf("%s: (%.2f = Weight %.2f * IDF %.2f * (F %.2f * (k1 1.2 + 1)) / (F %.2f + k1 1.2 * (1 - b 0.75 + b 0.75 * "+
		"Doc Len %d / Average Doc Len %.2f)))", hit.text, score, weight, idf, freq, freq, d.length, average)
}

// explainFilter explains the score of a clause without terms, which counts once or not at all.
func (e *evaluation) explainFilter(score float64) Explanation {
	scorer, weight, freq := e.opts.Scorer, 1.0, 0
	if score != 0 && !scorer.isStandard() {
		weight, freq = score/e.scoring.filter(), 1
	}
	switch {
	case scorer.isStandard():
		return explanationf("Irrelevant token -> score is 0")
	case scorer == DisMax:
		return explanationf("DISMAX %.2f = Weight %.2f * Frequency %d", score, weight, freq)
	case scorer != BM25:
		return explanationf("(TFIDF %.2f = Weight %.2f * Frequency %d)", score, weight, freq)
	case freq == 0:
		return explanationf("Frequency 0 -> value 0")
	}
	return explanationf("(%.2f = Weight %.2f * F 1 / (F 1 + k1 1.2 * (1 - b 0.5 + b 0.5 * Average Len %.2f)))", score, weight, e.corpus.averageLength)
}
