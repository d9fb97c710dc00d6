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
	schema   *Schema
	dialect  int
	verbatim bool
	params   []string
}

func (s *Schema) newGenerator(r *rand.Rand) *generator {
	return &generator{Rand: r, schema: s, dialect: 1 + r.IntN(3), verbatim: r.IntN(4) == 0}
}

// root returns a whole query with at most depth levels of operators.
func (g *generator) root(depth int) clause {
	if g.IntN(15) == 0 {
		return clause{"*", func(*Document) bool { return true }}
	}
	return g.clause(g.IntN(depth + 1))
}

// clause returns a clause with at most depth levels of operators. It puts every operand in
// parentheses, so that the clause means the same in all dialects.
func (g *generator) clause(depth int) clause {
	if depth == 0 {
		leaves := []func() clause{g.term, g.term, g.pattern, g.phrase, g.tags, g.tags, g.numbers, g.circle, g.missing, g.vectorRange}
		if g.dialect == 1 {
			leaves = leaves[:len(leaves)-2]
		} else if g.schema.shapes != "" {
			leaves = append(leaves, g.area)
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

// fields returns the prefix that restricts a clause to text fields, which may be "", and the prefix that takes effect.
func (g *generator) fields() (prefix, fields string) {
	if prefix = pick(g.Rand, []string{"", "", "@title:", "@body:", "@title|body:"}); g.schema.hasOption("NOFIELDS") {
		return prefix, ""
	}
	return prefix, prefix
}

// stemmed returns the test of a query term. A term without fields matches its own stem as a word even in
// a field with NOSTEM.
func (g *generator) stemmed(fields, term string) func(word) bool {
	verbatim := g.verbatim
	return func(w word) bool {
		if !verbatim && g.schema.has(w.field, "PHONETIC dm:en") && soundAlike(w.text, term) {
			return true
		}
		return w.text == term || !verbatim && (!g.schema.has(w.field, "NOSTEM") && stems[w.text] == stems[term] || fields == "" && w.text == stems[term])
	}
}

func (g *generator) term() clause {
	prefix, fields := g.fields()
	term := pick(g.Rand, words)
	written, test := term, g.stemmed(fields, term)
	if g.IntN(4) == 0 {
		written = strings.ToUpper(term)
	}
	if g.dialect > 1 && g.IntN(4) == 0 {
		written = g.param(written)
	}
	return clause{prefix + written, func(d *Document) bool { return len(d.positions(fields, test)) > 0 }}
}

func (g *generator) pattern() clause {
	prefix, fields := g.fields()
	term := []rune(pick(g.Rand, words))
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
		{"w'*" + string(term[len(term)-1]) + "'", func(s string) bool { return strings.HasSuffix(s, string(term[len(term)-1])) }},
	}
	if g.dialect == 1 {
		patterns = patterns[:len(patterns)-2]
	}
	p := pick(g.Rand, patterns)
	return clause{prefix + p.text, func(d *Document) bool {
		return len(d.positions(fields, func(w word) bool { return p.test(w.text) })) > 0
	}}
}

// phrase returns an exact phrase, or terms with a slop. No word matches two of its terms.
func (g *generator) phrase() clause {
	prefix, fields := g.fields()
	exact, slop, inOrder := g.IntN(2) == 0, g.IntN(3), g.IntN(2) == 0
	var terms []string
	var tests []func(word) bool
	for n := 2 + g.IntN(4)/3; len(terms) < n; {
		term := pick(g.Rand, words)
		if slices.ContainsFunc(terms, func(other string) bool { return stems[other] == stems[term] || soundAlike(other, term) }) {
			continue
		}
		test := g.stemmed(fields, term)
		if exact {
			test = func(w word) bool { return w.text == term }
		}
		terms, tests = append(terms, term), append(tests, test)
	}
	text := fmt.Sprintf("%s(%s)=>{$slop: %d; $inorder: %t}", prefix, strings.Join(terms, " "), slop, inOrder)
	if exact {
		text, slop, inOrder = prefix+`"`+strings.Join(terms, " ")+`"`, 0, true
	}
	if g.schema.hasOption("NOOFFSETS") {
		slop, inOrder = math.MaxInt, false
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
	fold := strings.ToLower
	if g.schema.has("tags", "CASESENSITIVE") {
		fold = strings.Clone
	}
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
		case form == 3 && g.schema.has("tags", "INDEXEMPTY"):
			text, tag = `""`, ""
		case form == 4 && len(written) < 2:
			text, tag = pick(g.Rand, []string{"w'*7'", "*t7", "*t7*", "w'?7'"}), "t7"
		}
		written, wanted = append(written, text), append(wanted, fold(tag))
	}
	return clause{"@tags:{" + strings.Join(written, " | ") + "}", func(d *Document) bool {
		return slices.ContainsFunc(d.Tags, func(tag string) bool { return slices.Contains(wanted, fold(tag)) })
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
	i := g.IntN(len(fieldNames))
	if !g.schema.has(fieldNames[i], "INDEXMISSING") {
		return g.numbers()
	}
	return clause{"ismissing(@" + fieldNames[i] + ")", func(d *Document) bool {
		return []int{len(d.Title), len(d.Body), len(d.Tags), len(d.Numbers), len(d.Places), len(d.Vectors)}[i] == 0
	}}
}

func (g *generator) vectorRange() clause {
	target, radius := vector(g.Rand), math.Pow(float64(g.IntN(10)), 2)
	text := fmt.Sprintf("@v:[VECTOR_RANGE %g %s]", radius, g.param(g.schema.vector.blob(target)))
	return clause{text, func(d *Document) bool { return g.schema.vector.distance(d, target) <= radius }}
}
