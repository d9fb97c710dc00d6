package aggregate

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/query"
)

// A scoreExplainer writes the explanations of FT.HYBRID's EXPLAINSCORE, with Redis's texts.
type scoreExplainer struct {
	*Hybrid
	scorerName  string
	window      int
	isRange     bool
	vectorTitle string
}

// explanationBytes is an upper bound on what a scoreExplainer allocates for each row.
const explanationBytes = 1536

// A placement is the outcome of one search for a document.
type placement struct {
	rank  int // from 1; 0 if the document is not in the window
	score float64
}

func newScoreExplainer(h *Hybrid, scorerName string, window int, s *query.Similarity) *scoreExplainer {
	e := &scoreExplainer{h, scorerName, window, s.K == 0, "vector branch (KNN)"}
	if e.isRange {
		epsilon := ""
		for _, option := range s.Options {
			if option[0] == "EPSILON" {
				epsilon = fmt.Sprintf(", epsilon=%.128s", option[1])
			}
		}
		e.vectorTitle = fmt.Sprintf("vector branch (RANGE: radius=%.4f%s)", s.Radius, epsilon)
	}
	return e
}

func node(text string, children ...index.Explanation) index.Explanation {
	return index.Explanation{Text: text, Children: children}
}

// explain returns the explanation of a combined score. The argument text explains the document's score in the text
// search, if it has one.
func (e *scoreExplainer) explain(combined float64, places [2]placement, text *index.Explanation) *index.Explanation {
	var terms []string
	for i, p := range places {
		switch {
		case p.rank == 0:
			terms = append(terms, fmt.Sprintf("0 [%s: no match]", searchNames[i]))
		case e.linear:
			terms = append(terms, fmt.Sprintf("%.4f * %.4f", e.searches[i].weight, p.score))
		default:
			terms = append(terms, fmt.Sprintf("1 / (constant %.2f + rank %d)", e.constant, p.rank))
		}
	}
	method := fmt.Sprintf("Hybrid score (RRF: window=%d, constant=%.2f)", e.window, e.constant)
	if e.linear {
		alpha, beta := e.searches[textSearch].weight, e.searches[vectorSearch].weight
		method = fmt.Sprintf("Hybrid score (LINEAR: alpha=%.4f, beta=%.4f, window=%d)", alpha, beta, e.window)
	}
	formula := fmt.Sprintf("final score: %s = %.17g", strings.Join(terms, " + "), combined)
	return new(node(formula, node(method, e.textBranch(places[textSearch], text), e.vectorBranch(places[vectorSearch]))))
}

var searchNames = [...]string{textSearch: "text", vectorSearch: "vector"}

// contribution describes what one search adds to the combined score.
func (e *scoreExplainer) contribution(search int, p placement) string {
	name, weight := searchNames[search], e.searches[search].weight
	switch {
	case e.linear && p.rank == 0:
		return name + " contribution = <no match>"
	case e.linear:
		return fmt.Sprintf("%s contribution = %.4f * %.4f = %.4f", name, weight, p.score, weight*p.score)
	case p.rank == 0:
		return name + " rank = <no match>"
	}
	return fmt.Sprintf("%s rank = %d", name, p.rank)
}

func (e *scoreExplainer) textBranch(p placement, text *index.Explanation) index.Explanation {
	if p.rank == 0 {
		return node(e.contribution(textSearch, p))
	}
	scorer := node("Text scorer: " + e.scorerName)
	if e.linear {
		scorer.Children = append(scorer.Children, node(fmt.Sprintf("normalized text score = %.4f", p.score)))
	}
	scorer.Children = append(scorer.Children, *text)
	return node(e.contribution(textSearch, p), scorer)
}

func (e *scoreExplainer) vectorBranch(p placement) index.Explanation {
	branch := node(e.vectorTitle)
	if e.isRange {
		branch.Children = append(branch.Children, node(fmt.Sprintf("matched within radius = %t", p.rank > 0)))
	}
	branch.Children = append(branch.Children, node(e.contribution(vectorSearch, p)))
	if e.linear && p.rank > 0 {
		branch.Children = append(branch.Children, node(fmt.Sprintf("normalized vector score = %.4f", p.score)))
	}
	return branch
}
