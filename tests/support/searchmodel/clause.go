package searchmodel

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// A clause is part of a query, as text and as a test.
type clause struct {
	text    string
	matches func(*Document) bool
}

// A generator makes the clauses of one query.
type generator struct {
	*rand.Rand
	dialect  int
	verbatim bool
	params   []string
}

// clause returns a clause with at most depth levels of operators. It puts every operand in
// parentheses, so that the clause means the same in all dialects.
func (g *generator) clause(depth int) clause {
	if depth == 0 {
		leaves := []func() clause{g.term, g.term, g.pattern, g.phrase, g.tags, g.tags, g.numbers, g.circle, g.missing, g.vectorRange}
		if g.dialect == 1 {
			leaves = leaves[:len(leaves)-2]
		}
		return pick(g.Rand, leaves)()
	}
	a, b := g.clause(depth-1), g.clause(g.IntN(depth))
	switch g.IntN(7) {
	case 0:
		return clause{"-(" + a.text + ")", func(d *Document) bool { return !a.matches(d) }}
	case 1:
		return clause{"(" + a.text + ") (~(" + b.text + "))", a.matches}
	case 2, 3:
		return clause{"(" + a.text + ")|(" + b.text + ")", func(d *Document) bool { return a.matches(d) || b.matches(d) }}
	}
	return clause{"(" + a.text + ") (" + b.text + ")", func(d *Document) bool { return a.matches(d) && b.matches(d) }}
}

// param returns a reference to a new parameter.
func (g *generator) param(value string) string {
	name := fmt.Sprint("p", len(g.params))
	g.params = append(g.params, name, value)
	return "$" + name
}

// fields returns the prefix that restricts a clause to text fields, which may be "".
func (g *generator) fields() string {
	return pick(g.Rand, []string{"", "", "@title:", "@body:", "@title|body:"})
}

// stemmed returns the test of a query term. Only the title is indexed with stems, but a term without
// fields also matches its own stem as a word of the body.
func (g *generator) stemmed(fields, term string) func(word) bool {
	verbatim := g.verbatim
	return func(w word) bool {
		return w.text == term || !verbatim && (w.field == "title" && stems[w.text] == stems[term] || fields == "" && w.text == stems[term])
	}
}

func (g *generator) term() clause {
	fields, term := g.fields(), pick(g.Rand, words)
	written, test := term, g.stemmed(fields, term)
	if g.IntN(4) == 0 {
		written = strings.ToUpper(term)
	}
	if g.dialect > 1 && g.IntN(4) == 0 {
		written = g.param(written)
	}
	return clause{fields + written, func(d *Document) bool { return len(d.positions(fields, test)) > 0 }}
}

func (g *generator) pattern() clause {
	fields, term := g.fields(), []rune(pick(g.Rand, words))
	head, tail, edits := string(term[:2]), string(term[len(term)-2:]), 1+g.IntN(2)
	patterns := []struct {
		text string
		test func(string) bool
	}{
		{head + "*", func(s string) bool { return strings.HasPrefix(s, head) }},
		{"*" + tail, func(s string) bool { return strings.HasSuffix(s, tail) }},
		{"*" + tail + "*", func(s string) bool { return strings.Contains(s, tail) }},
		{strings.Repeat("%", edits) + string(term) + strings.Repeat("%", edits), func(s string) bool { return withinEdits([]rune(s), term, edits) }},
		{"w'?" + string(term[1]) + "*'", regexp.MustCompile("^." + string(term[1])).MatchString},
	}
	if g.dialect == 1 {
		patterns = patterns[:len(patterns)-1]
	}
	p := pick(g.Rand, patterns)
	return clause{fields + p.text, func(d *Document) bool {
		return len(d.positions(fields, func(w word) bool { return p.test(w.text) })) > 0
	}}
}

// phrase returns an exact phrase, or terms with a slop. No word matches two of its terms.
func (g *generator) phrase() clause {
	fields, exact, slop, inOrder := g.fields(), g.IntN(2) == 0, g.IntN(3), g.IntN(2) == 0
	var terms []string
	var tests []func(word) bool
	for n := 2 + g.IntN(4)/3; len(terms) < n; {
		term := pick(g.Rand, words)
		if slices.ContainsFunc(terms, func(other string) bool { return stems[other] == stems[term] }) {
			continue
		}
		test := g.stemmed(fields, term)
		if exact {
			test = func(w word) bool { return w.text == term }
		}
		terms, tests = append(terms, term), append(tests, test)
	}
	text := fmt.Sprintf("%s(%s)=>{$slop: %d; $inorder: %t}", fields, strings.Join(terms, " "), slop, inOrder)
	if exact {
		text, slop, inOrder = fields+`"`+strings.Join(terms, " ")+`"`, 0, true
	}
	return clause{text, func(d *Document) bool {
		var lists [][]int
		for _, test := range tests {
			lists = append(lists, d.positions(fields, test))
		}
		return near(nil, lists, slop, inOrder)
	}}
}

var punctuation = regexp.MustCompile(`[^a-zA-Z0-9]`)

func (g *generator) tags() clause {
	var written, wanted []string
	for range pick(g.Rand, []int{1, 1, 2, 3, 25}) {
		tag := pick(g.Rand, tags[:len(tags)-1])
		text := punctuation.ReplaceAllString(tag, `\$0`)
		switch form := g.IntN(8); {
		case form == 0 && len(written) < 2:
			text, wanted = "al*", append(wanted, "alpha")
			tag = "alps"
		case g.dialect == 1:
		case form == 1:
			text = `"` + tag + `"`
		case form == 2:
			text = g.param(tag)
		case form == 3:
			text, tag = `""`, ""
		}
		written, wanted = append(written, text), append(wanted, strings.ToLower(tag))
	}
	return clause{"@tags:{" + strings.Join(written, " | ") + "}", func(d *Document) bool {
		return slices.ContainsFunc(d.Tags, func(tag string) bool { return slices.Contains(wanted, strings.ToLower(tag)) })
	}}
}

func (g *generator) numbers() clause {
	a, b := number(g.Rand), number(g.Rand)
	low, high := min(a, b), max(a, b)
	forms := []struct {
		text string
		test func(float64) bool
	}{
		{fmt.Sprintf(":[%g %g]", low, high), func(x float64) bool { return low <= x && x <= high }},
		{fmt.Sprintf(":[(%g (%g]", low, high), func(x float64) bool { return low < x && x < high }},
		{fmt.Sprintf(":[-inf (%g]", a), func(x float64) bool { return x < a }},
		{fmt.Sprintf(":[%g +inf]", a), func(x float64) bool { return x >= a }},
		{fmt.Sprintf(":[%g]", a), func(x float64) bool { return x == a }},
		{fmt.Sprintf(" > %g", a), func(x float64) bool { return x > a }},
		{fmt.Sprintf("<=%g", a), func(x float64) bool { return x <= a }},
	}
	if g.dialect == 1 {
		forms = forms[:4]
	} else if g.IntN(8) == 0 {
		return clause{fmt.Sprintf("@n!=%g", a), func(d *Document) bool { return !slices.Contains(d.Numbers, a) }}
	}
	form := pick(g.Rand, forms)
	return clause{"@n" + form.text, func(d *Document) bool { return slices.ContainsFunc(d.Numbers, form.test) }}
}

func (g *generator) circle() clause {
	center, km := pick(g.Rand, places), pick(g.Rand, []float64{1, 10, 30, 400, 1200, 6000, 21000})
	return clause{fmt.Sprintf("@place:[%g %g %g km]", center.Longitude, center.Latitude, km), func(d *Document) bool {
		return slices.ContainsFunc(d.Places, func(p Point) bool { return kilometers(center, p) <= km })
	}}
}

func (g *generator) missing() clause {
	return pick(g.Rand, []clause{
		{"ismissing(@body)", func(d *Document) bool { return d.Body == nil }},
		{"ismissing(@tags)", func(d *Document) bool { return d.Tags == nil }},
		{"ismissing(@n)", func(d *Document) bool { return d.Numbers == nil }},
	})
}

func (g *generator) vectorRange() clause {
	target, radius := vector(g.Rand), math.Pow(float64(g.IntN(10)), 2)
	text := fmt.Sprintf("@v:[VECTOR_RANGE %g %s]", radius, g.param(Blob(target)))
	return clause{text, func(d *Document) bool { return d.distance(target) <= radius }}
}
