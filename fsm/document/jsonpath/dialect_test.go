package jsonpath

import (
	"errors"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/workmem"
)

const shop = `{"n":7,"f":-2.5,"s":"héllo","nums":[2,4,4,4,5,5,7,9],"none":[],"max":9223372036854775807,"size":1,
	"o":{"x":1,"y":2},"old":{"z":0},"old~":"kept","a~b":3,
	"items":[{"id":1,"tags":["a","b"],"price":10,"qty":3,"name":"pen","at":[1,2]},
	         {"id":2,"tags":[],"price":2.5,"qty":4,"name":"pencil","at":[1.0,2],"sold":false},
	         {"id":3,"tags":["b","c"],"price":"?","name":"ink","at":{"k":null}}]}`

var extendedCases = []struct{ path, want string }{
	{`$.items[?(!@.qty)].id`, `3`},
	{`$.items[?!(@.id==1||@.id==2)&&!!@.name].id`, `3`},
	{`$.items[?(false)].id`, ``},
	{`$.items[?(@.sold&&@.id in [2])].id`, `2`},
	{`$.items[?(@.price * @.qty > 10)].id`, `1`},
	{`$.items[?((@.price + 2) * 2 == 9)].id`, `2`},
	{`$.items[?(@.price / 0 != 1)].id`, `1 2 3`},
	{`$.items[?(@.id in [1.0,3,"2"])].id`, `1 3`},
	{`$.items[?(@.id nin $.nums)].id`, `1 3`},
	{`$.items[?(@.id nin $.absent)].id`, `1 2 3`},
	{`$.items[?("b" in @.tags)].id`, `1 3`},
	{`$.items[?(@.tags subsetof ["a","b"])].id`, `1 2`},
	{`$.items[?(@.tags anyof ['c'])].id`, `3`},
	{`$.items[?(@.tags noneof ["a"])].id`, `2 3`},
	{`$.items[?(@.name size 3)].id`, `1 3`},
	{`$.items[?(@.at sizeof 1.9)].id`, `3`},
	{`$.items[?(@.tags empty true)].id`, `2`},
	{`$.items[?(@.at==[1,2])].id`, `1`},
	{`$.items[?(@.at=={"k":null})].id`, `3`},
	{`$.items[?length(@.tags)==2&&count(@.*)>5].id`, `1`},
	{`$.items[?match(@.name,"pen|x")].id`, `1`},
	{`$.items[?search(@.name,"nc")].id`, `2`},
	{`$.items[?(@.name=~concat("^p","e"))].id`, `1 2`},
	{`$.items[?("pen"=~@.name)].id`, `1`},
	{`$.items[?(@~ anyof ["sold"])].id`, `2`},
	{`$.items[?(@.at~)].id`, `3`},
	{`$.items[?(@.tags.first()=="b")].id`, `3`},
	{`$.nums[?(@ in [5,9])]`, `5 5 9`},
	{`$.nums[?(@ % 2 == 1)]`, `5 5 7 9`},
	{`($..x)`, `1`},
	{`$.size`, `1`},
	{`$.a~b`, `3`},
	{`$.old~`, `"kept"`},

	{`$.n + 2 * 3 - 1`, `12`},
	{`($.n + 1) / 2`, `4.0`},
	{`n % 4`, `3`},
	{`$.f % 2`, `-0.5`},
	{`-$.f`, `2.5`},
	{`- ($.n)`, `-7`},
	{`$.n % 0`, ``},
	{`$.s + 1`, ``},
	{`$.max + 1`, `9.223372036854776e18`},
	{`$.s.length()`, `5`},
	{`length ( $.o )`, `2`},
	{`length($.n)`, ``},
	{`count($..id)`, `3`},
	{`count($.absent)`, `0`},
	{`value($..id)`, ``},
	{`$.f.abs()`, `2.5`},
	{`$.f.ceiling()`, `-2`},
	{`floor($.f)`, `-3`},
	{`$.nums.sum()`, `40.0`},
	{`$.nums.avg() + $.nums.stddev()`, `7.0`},
	{`$.nums.max() - min($.nums)`, `7.0`},
	{`$..qty.sum()`, `7.0`},
	{`$..price.sum()`, ``},
	{`$.none.sum()`, ``},
	{`$.nums.last()`, `9`},
	{`$.nums.index(-1 - 1)`, `7`},
	{`$.nums.index(8)`, ``},
	{`$.s.concat(" ", $.items[0].name)`, `"héllo pen"`},
	{`$.o~`, `"x" "y"`},
	{`$["o"]~`, `"x" "y"`},
	{`$.o.keys().count()`, `2`},
	{`$.items[0].at.append($..qty)`, `1 2 [3,4]`},
	{`$.absent.append(1)`, `1`},
	{`$.n.append($.absent)`, ``},
	{`$.n.nosuch()`, ``},
	{`abs($.n, 1)`, ``},

	{`$.n +`, `invalid`},
	{`$.o.keys()~`, `invalid`},
	{`($.n > 1)`, `invalid`},
	{`$[?((@>1) + 1)]`, `invalid`},
	{`$[?(@ in [1,)]`, `invalid`},
	{`$[?(@ in [@])]`, `invalid`},
	{`$[?(@.a inx [1])]`, `invalid`},
	{`length($.o`, `invalid`},
}

func project(t *testing.T, p *Path, doc document.Value, b *document.WorkMeter) string {
	values, ok := p.Project(doc, b)
	if !ok {
		return evaluate(t, p, doc, b)
	}
	var texts []string
	for _, v := range values {
		texts = append(texts, string(v.AppendJSON(nil)))
	}
	return strings.Join(texts, " ")
}

func TestExtendedPaths(t *testing.T) {
	for text, list := range map[string][]struct{ path, want string }{sample: cases, shop: extendedCases} {
		doc := mustParse(t, text)
		for _, c := range list {
			got := "invalid"
			if p, err := Extended.Compile([]byte(c.path)); err == nil {
				got = project(t, p, doc, nil)
			}
			if got != c.want {
				t.Errorf("%s: got %s, want %s", c.path, got, c.want)
			}
		}
	}
}

func TestComplexExpressionsAreRejected(t *testing.T) {
	for _, path := range []string{strings.Repeat("(", 10_000), strings.Repeat("abs(", 10_000), "$[?@ in " + strings.Repeat("[", 10_000)} {
		if _, err := Extended.Compile([]byte(path)); !errors.Is(err, ErrTooComplex) {
			t.Errorf("%.20s: got %v", path, err)
		}
	}
}

func TestBudgetStopsExpensiveExpressions(t *testing.T) {
	doc := mustParse(t, `{"s":"`+strings.Repeat("a", 1<<20)+`","a":[`+strings.Repeat("1,", 100_000)+`2],"b":[`+strings.Repeat("0,", 100_000)+`0]}`)
	for _, path := range []string{
		"$.s" + strings.Repeat(".concat($.s)", 5000),
		"$.a" + strings.Repeat(".append($.a[*])", 4000),
		"$[?($.a anyof $.b)]",
		"$.a[?($.s size 1)]",
		"$.a[?($.a.stddev() > 1)]",
	} {
		p, err := Extended.Compile([]byte(path))
		if err != nil {
			t.Fatal(err)
		}
		b := document.WorkMeter{MaxSteps: 1_000_000}
		if project(t, p, doc, &b); !b.Exhausted() {
			t.Errorf("%.40s: only %d steps", path, b.Steps)
		}
	}
}

func FuzzExtendedPath(f *testing.F) {
	doc := mustParse(f, shop)
	for _, c := range extendedCases {
		f.Add([]byte(c.path))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		p, err := Extended.Compile(text)
		if _, basicErr := Compile(text); basicErr == nil && err != nil {
			t.Errorf("only the Basic dialect accepts the path: %v", err)
		}
		if err == nil {
			project(t, p, doc, &document.WorkMeter{MaxSteps: 1_000_000, Memory: new(workmem.Meter)})
		}
	})
}
