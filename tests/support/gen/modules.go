package gen

import (
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp/spec"
)

// isSketch reports whether the current command belongs to a probabilistic type. Any of its numbers may
// become a dimension of an array, so they all stay small.
func (g *Generator) isSketch() bool { return g.group.Module() == spec.BloomModule }

// sketchWord generates an argument of a probabilistic type.
func (g *Generator) sketchWord(name string) string {
	has := func(part string) bool { return strings.Contains(name, part) }
	switch {
	case has("item"):
		return string(rune('a'+g.IntN(26))) + g.pick("", "", "1", "2", "\x00")
	case has("low"):
		return g.pick("0", "0.1", "0.5")
	case has("error"), has("prob"), has("decay"), has("quantile"):
		return g.pick("0.01", "0.1", "0.2", "0.5", "0.9", "0.9", "1", "0")
	case name == "value":
		return strconv.FormatFloat(float64(g.IntN(1000)-500)/8, 'g', -1, 64)
	case name == "width", name == "depth": // sketches of equal dimensions can be merged
		return g.pick("4", "4", "4", "7", "0")
	}
	return g.pick("1", "1", "2", "2", "4", "5", "20", "100", "0", "-1")
}

// seriesWord generates an argument of a TS command.
func (g *Generator) seriesWord(name string) string {
	has := func(part string) bool { return strings.Contains(strings.ToLower(name), part) }
	switch {
	case has("filter"):
		return g.pick("a=1", "a=1", "a=2", "b=(1,2)", "b=", "a!=2")
	case name == "label":
		return g.pick("a", "b")
	case has("aggregator"), name == "reducer":
		return g.pick("avg", "sum", "min", "last", "count", "std.s", "twa", "countnan")
	case name == "size":
		return g.pick("48", "64", "4096")
	case has("from"):
		return g.pick("-", "0", "30", "150")
	case has("totime"):
		return g.pick("40", "160", "400")
	case has("timestamp"), name == "ts", has("retention"):
		return strconv.Itoa(g.IntN(300))
	case name == "bt", name == "align":
		return g.pick("-", "+")
	case name == "value":
		return g.pick("1", "1", "2", "2", "0.1", "-7e20", "nan")
	}
	return g.pick("1", "2", "5", "20")
}

// documentWord generates an argument of a JSON command.
func (g *Generator) documentWord(a *spec.Argument) string {
	switch {
	case a.Name == "path":
		return g.path()
	case a.Type == spec.Integer, a.Name == "index", a.Name == "start", a.Name == "stop":
		return strconv.Itoa(g.IntN(8) - 3)
	case strings.HasPrefix(g.name, "json.num"):
		return g.pick("1", "-2", "0.5", "3.0", "9223372036854775807", "1e308")
	case g.name == "json.strappend":
		return g.pick(`"x"`, `"é\n"`, `""`, "1")
	case g.IntN(30) == 0:
		return g.pick("{", `{"a":}`, "1e400", "tru", `"\ud800"`)
	}
	return g.document(g.IntN(4))
}

func (g *Generator) path() string {
	if g.IntN(3) == 0 || g.name == "json.set" && g.IntN(2) == 0 {
		return g.pick("$", "$", ".")
	}
	path := g.pick("$", "$", "$", "")
	for range 1 + g.IntN(2) {
		path += g.pick(".a", ".a", ".b", "['c']", "[0]", "[-1]", ".*", "..a", "..*", "[0:2]", "[0,0]", "[?(@.a>0)]", "[?(@==true)]")
	}
	return path
}

// document returns JSON text that nests at most depth levels.
func (g *Generator) document(depth int) string {
	if depth == 0 || g.IntN(5) == 0 {
		if g.Long && g.IntN(20) == 0 {
			return "[" + strings.Repeat(`{"a":1,"b":"text"},`, g.IntN(600)) + "0]"
		}
		return g.pick("null", "true", "false", "0", "7", "-1", "2.0", "0.25", `""`, `"text"`, "[]", "{}")
	}
	var items []string
	object := g.IntN(3) > 0
	for _, name := range g.Perm(3)[:1+g.IntN(3)] {
		item := g.document(depth - 1)
		if object {
			item = `"` + string(rune('a'+name)) + `":` + item
		}
		items = append(items, item)
	}
	if object {
		return "{" + strings.Join(items, ",") + "}"
	}
	return "[" + strings.Join(items, ",") + "]"
}
