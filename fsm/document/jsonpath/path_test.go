package jsonpath

import (
	"errors"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/document"
)

func mustParse(t testing.TB, text string) document.Value {
	t.Helper()
	p, err := document.Parse([]byte(text), nil)
	if err != nil {
		t.Fatal(err)
	}
	return p.Value
}

const sample = `{"a":[0,1,2,3,10],"o":{"x":{"x":1},"y":2," q'\"\\":3},"re":"^b","two":2.0,
	"p":[{"n":"ann","v":1,"t":[1,2]},{"n":"bob7","v":2.5,"t":[1.0,2]},{"n":null,"v":true}]}`

var cases = []struct{ path, want string }{
	{`a[0]`, `0`},
	{`.o.y`, `2`},
	{`["two"]`, `2.0`},
	{`$.a[ -1 , 0 , 0 , 9 ]`, `10 0 0`},
	{`$.a[-9]`, `0`},
	{`$.a[1:-1]`, `1 2 3`},
	{`$.a[::2]`, `0 2 10`},
	{`$.a[3:99999999999999999999:]`, `3 10`},
	{`$.a[2:1]`, ``},
	{`$.o[0]`, ``},
	{`$.a.x`, ``},
	{`$.o['y',"x"].x`, `1`},
	{`$.o[' q\'"\\']`, `3`},
	{`$..x`, `{"x":1} 1`},
	{`$.o..*`, `{"x":1} 2 3 1`},
	{`$.a[?(@>=2&&@<10||@==0)]`, `0 2 3`},
	{`$.a[?(@==0||@>1)&&@<=2]`, `0 2`},
	{`$.a[?@==$.two]`, `2`},
	{`$.o[?@.x].x`, `1`},
	{`$.p[?(@.v!=1)].v`, `2.5 true`},
	{`$.p[?(@.absent!=1)].v`, `1 2.5 true`},
	{`$.p[?(@.n==null)].v`, `true`},
	{`$.p[?(@.v>false)].n`, `null`},
	{`$.p[?(@.n<"b")].n`, `"ann"`},
	{`$.p[?(@.t==$.p[0].t)].v`, `1 2.5`},
	{`$.p[?(@.t[*]>1.5)].v`, `1 2.5`},
	{`$.p[?(@.t[?(@==$.two)])].v`, `1 2.5`},
	{`$.p[?(@.n=~"(?i)^A")].v`, `1`},
	{`$.p[?(@.n=~"\\d$")].v`, `2.5`},
	{`$.p[?(@.n=~$.re)].v`, `2.5`},
	{`$.p[?(@.n=~"(")].v`, ``},

	{``, `invalid`},
	{`$.`, `invalid`},
	{`$..`, `invalid`},
	{`$.é`, `invalid`},
	{`$.a[01]`, `invalid`},
	{`$.a[0`, `invalid`},
	{`$.a[::-1]`, `invalid`},
	{`$.a[0,"x"]`, `invalid`},
	{`$["\n"]`, `invalid`},
	{`$["a`, `invalid`},
	{`$[?(@>)]`, `invalid`},
	{`$[?(@>1]`, `invalid`},
	{`$[?(@>-)]`, `invalid`},
}

// evaluate returns the matches of p, and checks that their locations lead to them.
func evaluate(t *testing.T, p *Path, doc document.Value, b *document.WorkMeter) string {
	var matches []string
	p.Locate(doc, b, func(at []document.PathElement, match document.Value) bool {
		v := doc
		for _, step := range at {
			v, _ = v.Child(step)
		}
		if !document.Strict.Equal(v, match, nil) {
			t.Errorf("%v does not lead to %s", at, match.AppendJSON(nil))
		}
		matches = append(matches, string(match.AppendJSON(nil)))
		return true
	})
	if p.Definite() && len(matches) > 1 {
		t.Errorf("a definite path has %d matches", len(matches))
	}
	return strings.Join(matches, " ")
}

func TestPaths(t *testing.T) {
	doc := mustParse(t, sample)
	for _, c := range cases {
		got := "invalid"
		if p, err := Compile([]byte(c.path)); err == nil {
			got = evaluate(t, p, doc, nil)
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.path, got, c.want)
		}
	}
}

func TestComplexPathsAreRejected(t *testing.T) {
	for _, path := range []string{"$" + strings.Repeat(".a", MaxLen), "$[?" + strings.Repeat("(", 10_000), "$" + strings.Repeat("[?@", 10_000)} {
		if _, err := Compile([]byte(path)); !errors.Is(err, ErrTooComplex) {
			t.Errorf("%.20s: got %v", path, err)
		}
	}
}

// Each of these would run for minutes or longer.
func TestBudgetStopsExpensivePaths(t *testing.T) {
	doc := mustParse(t, `{"text":"`+strings.Repeat("a", 1<<20)+`","deep":`+strings.Repeat("[", 100)+strings.Repeat("]", 100)+`}`)
	for _, path := range []string{
		"$" + strings.Repeat("..*", 10) + ".absent",
		"$.deep" + strings.Repeat("[0,0]", 50) + ".absent",
		"$" + strings.Repeat("..[?$", 20) + ".absent" + strings.Repeat("]", 20),
		`$[?@=~"` + strings.Repeat("(a?){1000}", 10) + `b"]`,
		`$[?@=~"(?i)` + strings.Repeat(`[B-\\x{1e942}]`, 4000) + `"]`,
	} {
		p, err := Compile([]byte(path))
		if err != nil {
			t.Fatal(err)
		}
		b := document.WorkMeter{MaxSteps: 1_000_000}
		if _, ok := p.First(doc, &b); ok || !b.Exhausted() {
			t.Errorf("%.40s: %d steps, found %v", path, b.Steps, ok)
		}
	}
}

func FuzzPath(f *testing.F) {
	doc := mustParse(f, sample)
	for _, c := range cases {
		f.Add([]byte(c.path))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if p, err := Compile(text); err == nil {
			evaluate(t, p, doc, &document.WorkMeter{MaxSteps: 1_000_000})
		}
	})
}

func TestPlain(t *testing.T) {
	for text, want := range map[string]bool{
		"$": true, ".": true, "a.b[0]": true, `$["a"][1]`: true, "$.*": false, "$.a[-1]": false, "$. a": false, "$a": false,
	} {
		if p, err := Compile([]byte(text)); err != nil || p.Plain() != want {
			t.Errorf("%s: got error %v or the wrong result, want %v", text, err, want)
		}
	}
}
