package jsonpath

import (
	"bytes"
	"errors"

	"github.com/raftkv/raftkv/fsm/document"
)

// Dialect is a grammar of paths.
type Dialect bool

// The dialects. Extended adds functions, arithmetic, negation, word operators and structured literals.
const (
	Basic    Dialect = false // RedisJSON 8.8
	Extended Dialect = true  // RedisJSON 8.10
)

// ErrProjection is the error for a projection where a path must select values of the document.
var ErrProjection = errors.New("the path computes values")

// IsLegacy reports whether text is a legacy path in d.
func (d Dialect) IsLegacy(text []byte) bool {
	return IsLegacy(text) && (d == Basic || !startsExpression(text))
}

// startsExpression reports whether text starts with a parenthesis, a call, a signed operand or "$~".
func startsExpression(text []byte) bool {
	p := parser{text: text}
	switch {
	case len(text) == 0 || text[0] == ' ':
		return false
	case p.accept("-"), p.accept("+"), text[0] == '$', text[0] == '(':
		c, rest := p.peek(), text[p.at:]
		return c == '(' || c == '$' && (!IsLegacy(rest) || rest[1] == '~')
	}
	return p.atCall()
}

// Compile is like the function Compile, for d. A path that is valid in Basic stays valid in Extended, even
// where RedisJSON 8.10 rejects it.
func (d Dialect) Compile(text []byte) (*Path, error) {
	basic, err := Compile(text)
	syntax, invalid := errors.AsType[*SyntaxError](err)
	switch {
	case d == Basic || IsRoot(text) || err != nil && !invalid:
		return basic, err
	case err == nil && !mayDiffer(text) && basic.legacy == d.IsLegacy(text):
		basic.extended = true
		return basic, nil
	}
	p, extendedErr := parseQuery(text, d.IsLegacy(text))
	further, is := errors.AsType[*SyntaxError](extendedErr)
	switch {
	case extendedErr == nil:
		return p, nil
	case err == nil:
		return basic, nil
	case is && further.Position <= syntax.Position && !startsExpression(text):
		return nil, err
	}
	return nil, extendedErr
}

// mayDiffer reports whether Basic may take an operator of Extended for a name, as in "$.a~" and "@ in [1]".
func mayDiffer(text []byte) bool {
	return bytes.IndexByte(text, '~') >= 0 || bytes.Contains(text, []byte("@ ")) || bytes.Contains(text, []byte("$ "))
}

// CompileSteps returns the price of Compile.
func (d Dialect) CompileSteps(text []byte) int {
	switch text = text[:min(len(text), MaxLen)]; {
	case d == Basic || !bytes.ContainsAny(text, "?(~ "):
		return 2 * len(text)
	case bytes.IndexByte(text, '{') >= 0: // each member of a literal copies its object
		return 20 * len(text)
	}
	return 5 * len(text) // it may be parsed twice
}

// CompileSelector parses a path that is stored, and whose meaning must thus not depend on the cluster version. It
// prefers the Basic dialect, and fails with ErrProjection for a projection.
func CompileSelector(text []byte) (*Path, error) {
	p, err := Compile(text)
	if err != nil {
		if p, err = Extended.Compile(text); err == nil && p.computed {
			return nil, ErrProjection
		}
	}
	return p, err
}

// Selects reports whether p selects values of a document. Otherwise only Project may evaluate it.
func (p *Path) Selects() bool { return !p.computed }

// Project returns the values that p computes from doc. ok is false if the caller must use the matches of p instead.
// A path such as $.a~ has both meanings: it selects the member "a~" if there is one, and else computes the names in a.
func (p *Path) Project(doc document.Value, b *document.WorkMeter) (values []document.Value, ok bool) {
	if p.projection == nil {
		return nil, false
	}
	w := walker{root: doc, extended: true, meter: b}
	switch r := w.evaluate(p.projection, doc); {
	case !p.computed && r.kind != sequence:
		return nil, false
	case r.single():
		return []document.Value{r.value}, true
	default:
		return r.values, true
	}
}
