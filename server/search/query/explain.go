package query

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
)

var kindNames = map[Kind]string{Prefix: "PREFIX", Suffix: "SUFFIX", Infix: "INFIX", Wildcard: "WILDCARD", Fuzzy: "FUZZY"}

// maxExplained is the length at which Explain truncates its text. Indentation and field names
// make the text of a contrived query far longer than the query.
const maxExplained = 16 << 20

// Explain returns the reply of FT.EXPLAIN: the tree, with one clause on each line. The text is incomplete if meter
// has refused memory.
func (q *Query) Explain(meter *workmem.Meter) string {
	e := explainer{meter: meter, def: q.def, texts: textFields(q.def)}
	e.node(q.Root, 0)
	if e.out.Len() > maxExplained {
		e.out.WriteString("(truncated)\n")
	}
	return e.out.String()
}

type explainer struct {
	out   strings.Builder
	meter *workmem.Meter
	def   *schema.Definition
	texts []*schema.Field
}

func (e *explainer) printf(format string, args ...any) {
	n, _ := fmt.Fprintf(&e.out, format, args...)
	e.meter.Reserve(2 * n) // the text exists twice while it grows
}

func (e *explainer) node(n *Node, depth int) {
	if e.out.Len() > maxExplained || e.meter.Exceeded() {
		return
	}
	e.printf("%*s", 2*depth, "")
	e.fields(n.Fields)
	if n.Kind == Term {
		e.term(n, depth)
	} else {
		e.clause(n, depth)
		e.attributes(n)
	}
	e.printf("\n")
}

func (e *explainer) fields(set FieldSet) {
	if set.All() {
		return
	}
	var names []string
	for nth, f := range e.texts {
		if set.Has(nth) {
			names = append(names, f.Name)
		}
	}
	if len(names) == 0 {
		names = []string{"NULL"}
	}
	e.printf("@%s:", strings.Join(names, "|"))
}

func (e *explainer) term(n *Node, depth int) {
	switch {
	case len(n.written) > 1:
		words := make([]*Node, len(n.written))
		for i, word := range n.written {
			words[i] = &Node{Kind: Term, Text: word, Weight: 1}
		}
		e.block("INTERSECT ", words, depth)
	case n.Text == "":
		e.printf(`""`)
	case n.written != nil:
		e.printf("%s", unescapeQuotes(n.written[0]))
	case n.expanded:
		e.printf("%s(expanded)", n.Text)
	default:
		e.printf("%s", n.Text)
	}
	if n.Weight != 1 {
		e.printf(" => {$weight: %s;}", formatG(n.Weight))
	}
}

func (e *explainer) clause(n *Node, depth int) {
	switch n.Kind {
	case Nothing:
		e.printf("<empty>")
	case Everything:
		e.printf("<WILDCARD>")
	case Intersect:
		if n.Exact {
			e.block("EXACT ", n.Children, depth)
		} else {
			e.block("INTERSECT ", n.Children, depth)
		}
	case Union:
		e.block("UNION ", n.Children, depth)
	case Not:
		e.block("NOT", n.Children, depth)
	case Optional:
		e.block("OPTIONAL", n.Children, depth)
	case Prefix:
		e.printf("PREFIX{%s*}", n.Text)
	case Suffix:
		e.printf("SUFFIX{*%s}", n.Text)
	case Infix:
		e.printf("INFIX{*%s*}", n.Text)
	case Wildcard, Fuzzy:
		e.printf("%s{%s}", kindNames[n.Kind], unescapeQuotes(n.Text))
	case Keys:
		e.printf("IDS {%s}", strings.Join(n.Keys, ","))
	default:
		e.fieldClause(n, e.def.Fields[n.Field].Name, depth)
	}
}

func (e *explainer) fieldClause(n *Node, field string, depth int) {
	less := map[bool]string{false: "<=", true: "<"}
	switch n.Kind {
	case Tag:
		e.block("TAG:@"+field+" ", n.Children, depth)
	case Numeric:
		r := n.Range
		e.printf("NUMERIC {%s %s @%s %s %s}", formatF(r.Min), less[r.ExcludeMin], field, less[r.ExcludeMax], formatF(r.Max))
	case Geo:
		c := n.Circle
		e.printf("GEO %s:{%s,%s --> %s %s}", field, formatF(c.Longitude), formatF(c.Latitude), formatF(c.Radius), strings.ToLower(c.Unit))
	case Shape:
		e.printf("GEOSHAPE{%d %s}", n.Area.Relation, n.Area.text)
	case Missing:
		e.printf("ISMISSING{%s}", field)
	default:
		e.vector(n, field, depth)
	}
}

func (e *explainer) vector(n *Node, field string, depth int) {
	v := n.Vector
	e.printf("VECTOR ")
	if len(n.Children) > 0 {
		e.block("", n.Children, depth)
		e.printf(" => ")
	}
	if n.Kind == Nearest {
		e.printf("{K=%d nearest vectors to", v.K)
	} else {
		e.printf("{Vectors that are within %s distance radius from", formatG(v.Radius))
	}
	e.printf(" `$%s` in vector index associated with field @%s", v.param, field)
	for _, o := range v.options {
		e.printf(", %s = %s", o.name, o.value)
	}
	if v.name != "" {
		e.printf(", yields distance as `%s`", v.name)
	}
	e.printf("}")
}

func (e *explainer) block(title string, children []*Node, depth int) {
	e.printf("%s{\n", title)
	for _, child := range children {
		e.node(child, depth+1)
	}
	e.printf("%*s}", 2*depth, "")
}

func (e *explainer) attributes(n *Node) {
	var list string
	if n.Weight != 1 {
		list = " $weight: " + formatG(n.Weight) + ";"
	}
	if a := n.attrs; a != nil && a.slop != NoSlop {
		list += fmt.Sprintf(" $slop: %d; $inorder: %t;", a.slop, a.inOrder)
	} else if a != nil && a.inOrder {
		list += " $inorder: true;"
	}
	if list != "" {
		e.printf(" => {%s }", list)
	}
}

func unescapeQuotes(s string) string { return strings.ReplaceAll(s, `\'`, "'") }

// formatF and formatG format x as C's %f and %g do.
func formatF(x float64) string { return format(x, 'f') }
func formatG(x float64) string { return format(x, 'g') }

func format(x float64, verb byte) string {
	switch {
	case math.IsInf(x, 1):
		return "inf"
	case math.IsInf(x, -1):
		return "-inf"
	}
	return strconv.FormatFloat(x, verb, 6, 64)
}
