package jsonpath

import (
	"bytes"
	"regexp"
	"regexp/syntax"

	"github.com/raftkv/raftkv/fsm/workmem"
)

// pattern is a regular expression of a filter. Matching takes at most weight steps of the automaton for each byte.
type pattern struct {
	text     []byte
	compiled *regexp.Regexp // nil if text is invalid
	weight   int
	shifted  bool // see planeShift
}

func (p *pattern) match(text []byte) bool {
	if p.shifted && bytes.ContainsFunc(text, isShifted) {
		return p.compiled.MatchReader(shiftedText{bytes.NewReader(text)})
	}
	return p.compiled.Match(text)
}

const maxCachedPatterns = 8

// search reports whether text contains a match of expr. As in Redis, an invalid expression matches nothing.
func (w *walker) search(expr, text []byte) bool {
	p := w.compile(expr)
	return p.compiled != nil && w.meter.Spend(8+len(expr)/32+(1+len(text))*(2+p.weight)/2) && p.match(text)
}

// compile pays for each stage before it runs, because a short expression can be expensive to compile.
func (w *walker) compile(expr []byte) *pattern {
	const stepsPerInstruction, bytesPerInstruction = 40, 200
	for _, p := range w.patterns {
		if bytes.Equal(p.text, expr) {
			return p
		}
	}
	p := &pattern{text: expr}
	if len(w.patterns) == maxCachedPatterns {
		w.patterns = w.patterns[1:]
	}
	if w.patterns = append(w.patterns, p); !w.meter.Spend(parseSteps(expr)) {
		return p
	}
	release, ok := w.meter.ReserveParsing(parseBytes(expr))
	defer release()
	if !ok {
		return p
	}
	tree, err := syntax.Parse(string(expr), syntax.Perl)
	if err != nil {
		return p
	}
	p.weight = weight(tree)
	if p.weight > 1000 && !w.meter.Reserve(p.weight*bytesPerInstruction) || !w.meter.Spend(p.weight*stepsPerInstruction) {
		return p
	}
	source := string(expr)
	if p.shifted = usesTables(expr); p.shifted && namesNonASCII(expr) {
		source = shiftExpression(source)
	}
	p.compiled, _ = regexp.Compile(source) // nil if it is too large
	return p
}

// parseSteps returns the price of parsing expr. Unicode classes are large, and ignoring case visits every
// character of a range.
func parseSteps(expr []byte) int {
	const stepsPerByte, stepsPerClass, stepsPerWideRange = 100, 20_000, 500_000
	count := func(s string) int { return bytes.Count(expr, []byte(s)) }
	steps := 200 + stepsPerByte*len(expr) + stepsPerClass*(count(`\p`)+count(`\P`))
	if setsFlags(expr) && namesNonASCII(expr) {
		steps += stepsPerWideRange * count("-")
	}
	return steps
}

// parseBytes estimates the memory of parsing expr twice.
func parseBytes(expr []byte) int {
	const bytesPerClass = 16 << 10
	return 2*workmem.TreeBytes(expr) + 8*len(expr) + bytesPerClass*(bytes.Count(expr, []byte(`\p`))+bytes.Count(expr, []byte(`\P`)))
}

// weight estimates the instructions of an expression.
func weight(e *syntax.Regexp) int {
	n := 1
	if e.Op == syntax.OpLiteral {
		n = len(e.Rune)
	}
	for _, sub := range e.Sub {
		n += weight(sub)
	}
	if e.Op == syntax.OpRepeat {
		n *= max(e.Min, e.Max, 1)
	}
	return n
}
