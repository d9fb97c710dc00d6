package expr

import (
	"math"
	"strings"

	"github.com/raftkv/raftkv/fsm/internal/base/geo"
	"github.com/raftkv/raftkv/fsm/libm"
	"github.com/raftkv/raftkv/resp"
)

type function struct {
	name             string
	minArgs, maxArgs int
	types            string // for each leading argument: s for a string, n for a number, or . for any kind
	work             int    // in addition to the size of the arguments
	run              func(*Evaluator, []Value) (Value, error)
}

// slowWork is the work of a function that takes about a microsecond.
const slowWork = 2048

var functions = []function{
	{"exists", 1, 1, "", 0, total(func([]Value) Value { return boolValue(true) })}, // see Evaluator.call
	{"case", 3, 3, "", 0, nil},                        // likewise
	{"matched_terms", 0, 1, "", 0, total(firstTerms)}, // the parser inserts the property MatchedTerms

	{"abs", 1, 1, "", 0, numeric(math.Abs)},
	{"ceil", 1, 1, "", 0, numeric(math.Ceil)},
	{"floor", 1, 1, "", 0, numeric(math.Floor)},
	{"sqrt", 1, 1, "", 0, numeric(libm.Sqrt)},
	{"exp", 1, 1, "", slowWork, numeric(libm.Exp)},
	{"log", 1, 1, "", slowWork, numeric(libm.Log)},
	{"log2", 1, 1, "", slowWork, numeric(log2)},
	{"geodistance", 2, 4, "", slowWork, total(geoDistance)},

	{"lower", 1, 1, "", 0, recase('A', 'Z')},
	{"upper", 1, 1, "", 0, recase('a', 'z')},
	{"strlen", 1, 1, "s", 0, total(func(a []Value) Value { return NumberValue(float64(len(a[0].Text))) })},
	{"startswith", 2, 2, "ss", 0, total(func(a []Value) Value { return boolValue(strings.HasPrefix(a[0].Text, a[1].Text)) })},
	{"contains", 2, 2, "ss", 0, contains},
	{"substr", 3, 3, "snn", 0, substr},
	{"format", 1, 65535, "s", 0, format},
	{"split", 1, 3, "sss", slowWork, total(split)},
	{"to_str", 1, 1, "", 0, total(func(a []Value) Value { return StringValue(a[0].String()) })},
	{"to_number", 1, 1, "", 0, toNumber},

	{"timefmt", 1, 2, ".s", slowWork, total(formatTime)},
	{"parsetime", 2, 2, "ss", slowWork, total(parseTime)},
	{"minute", 1, 1, "", 0, calendar(func(t moment) int64 { return t.unix - t.second })},
	{"hour", 1, 1, "", 0, calendar(func(t moment) int64 { return t.unix - t.unix%3600 })},
	{"day", 1, 1, "", 0, calendar(func(t moment) int64 { return t.unix - t.unix%daySeconds })},
	{"month", 1, 1, "", 0, calendar(func(t moment) int64 { return daysSinceEpoch(t.year, t.month, 1) * daySeconds })},
	{"year", 1, 1, "", 0, calendar(func(t moment) int64 { return t.year })},
	{"monthofyear", 1, 1, "", 0, calendar(func(t moment) int64 { return t.month - 1 })},
	{"dayofmonth", 1, 1, "", 0, calendar(func(t moment) int64 { return t.day })},
	{"dayofweek", 1, 1, "", 0, calendar(func(t moment) int64 { return t.weekday })},
	{"dayofyear", 1, 1, "", 0, calendar(func(t moment) int64 { return t.yearDay - 1 })},
}

func findFunction(name string) *function {
	for i := range functions {
		if strings.EqualFold(functions[i].name, name) {
			return &functions[i]
		}
	}
	return nil
}

// redisTypes has the numbers by which Redis's errors name the kinds.
var redisTypes = [...]int{Number: 1, String: 2, Null: 3, List: 5, Map: 8}

func (f *function) checkTypes(args []Value) error {
	for i := range min(len(f.types), len(args)) {
		switch kind := args[i].Kind; {
		case f.types[i] == 's' && kind != String:
			return resp.Errorf("Invalid type (%d) for argument %d in function '%s'. VALIDATE_ARG__STRING(v, 0) was false.", redisTypes[kind], i, f.name)
		case f.types[i] == 'n' && kind != Number:
			return resp.Errorf("Invalid type (%d) for argument %d in function '%s'. Expected number", redisTypes[kind], i, f.name)
		}
	}
	return nil
}

// total adapts a function that cannot fail.
func total(f func([]Value) Value) func(*Evaluator, []Value) (Value, error) {
	return func(_ *Evaluator, args []Value) (Value, error) { return f(args), nil }
}

func numeric(f func(float64) float64) func(*Evaluator, []Value) (Value, error) {
	return total(func(args []Value) Value {
		x, ok := args[0].Float()
		if !ok {
			return NumberValue(math.NaN())
		}
		return NumberValue(f(x))
	})
}

// firstTerms returns the start of a list. As in Redis, it ignores a length that is out of range.
func firstTerms(args []Value) Value {
	terms := args[0].List
	if n, ok := args[len(args)-1].Float(); ok && 1 <= n && n < float64(len(terms)) {
		terms = terms[:int(n)]
	}
	return ListValue(terms)
}

// log2 is exact for powers of two.
func log2(x float64) float64 {
	if fraction, exponent := math.Frexp(x); fraction == 0.5 {
		return float64(exponent - 1)
	}
	return libm.Log(x) / math.Ln2
}

// geoDistance returns the meters between two points, each given as "lon,lat" or as two numbers.
func geoDistance(args []Value) Value {
	a, rest, okA := cutPoint(args)
	b, rest, okB := cutPoint(rest)
	if !okA || !okB || len(rest) > 0 {
		return NumberValue(math.NaN())
	}
	return NumberValue(math.Round(geo.Distance(a, b)*100) / 100)
}

func cutPoint(args []Value) (p geo.Point, rest []Value, ok bool) {
	if len(args) == 0 {
		return p, nil, false
	}
	lon, lat, rest := args[0], Value{}, args[1:]
	if i := strings.IndexAny(lon.Text, ", "); i >= 0 {
		lon, lat = StringValue(lon.Text[:i]), StringValue(lon.Text[i+1:])
	} else if len(rest) > 0 {
		lat, rest = rest[0], rest[1:]
	}
	x, okX := lon.Float()
	y, okY := lat.Float()
	return geo.Point{Longitude: x, Latitude: y}, rest, okX && okY && math.Abs(x) <= 360 && math.Abs(y) <= 360
}

// recase returns a function that flips the case of the ASCII letters from first to last.
func recase(first, last byte) func(*Evaluator, []Value) (Value, error) {
	return total(func(args []Value) Value {
		if args[0].Kind != String {
			return NullValue()
		}
		b := []byte(args[0].Text)
		for i, c := range b {
			if first <= c && c <= last {
				b[i] ^= 0x20
			}
		}
		return StringValue(string(b))
	})
}

// contains counts occurrences, which may overlap.
func contains(ev *Evaluator, args []Value) (Value, error) {
	s, part, n := args[0].Text, args[1].Text, 0
	if part == "" {
		return NumberValue(float64(len(s) + 1)), nil
	}
	for i := strings.Index(s, part); i >= 0; i = strings.Index(s, part) {
		if err := ev.spend(len(part) + nodeWork); err != nil {
			return Value{}, err
		}
		s, n = s[i+1:], n+1
	}
	return NumberValue(float64(n)), nil
}

// substr counts a negative offset or length from the end.
func substr(ev *Evaluator, args []Value) (Value, error) {
	s := args[0].Text
	if math.Trunc(args[1].Number) < -float64(len(s)) && !ev.ClampOffsets {
		return StringValue(""), nil
	}
	for i, arg := range args[1:] {
		n := 0
		if !math.IsNaN(arg.Number) {
			n = int(max(-float64(len(s)), min(arg.Number, float64(len(s)))))
		}
		if n < 0 {
			n += len(s)
		}
		if i == 0 {
			s = s[n:]
		} else {
			s = s[:n]
		}
	}
	return StringValue(strings.Clone(s)), nil // the result must not keep a long string alive
}

func format(_ *Evaluator, args []Value) (Value, error) {
	var b strings.Builder
	layout, args := args[0].Text, args[1:]
	for b.Len() <= maxText {
		before, after, found := strings.Cut(layout, "%")
		b.WriteString(before)
		switch {
		case !found:
			return StringValue(b.String()), nil
		case after == "":
			return Value{}, resp.Error("Bad format string!")
		case after[0] == '%':
			b.WriteByte('%')
		case len(args) == 0:
			return Value{}, resp.Error("Not enough arguments for format")
		case after[0] != 's':
			return Value{}, resp.Error("Unknown format specifier passed")
		case args[0].Kind == Null:
			b.WriteString("(null)")
			args = args[1:]
		default:
			b.WriteString(args[0].String())
			args = args[1:]
		}
		layout = after[1:]
	}
	return Value{}, errTooLarge
}

// split cuts a string at any of the separators, trims the parts, and omits empty parts. Like Redis, it returns at
// most 1024.
func split(args []Value) Value {
	const maxParts = 1024
	var sets [2][256]bool // the separators, and the bytes to trim
	for i, chars := range []string{",", " "} {
		if i+1 < len(args) {
			chars = args[i+1].Text
		}
		for _, c := range []byte(chars) {
			sets[i][c] = true
		}
	}
	var parts []Value
	for s, start := args[0].Text, 0; start < len(s) && len(parts) < maxParts; {
		from, to := start, start
		for to < len(s) && !sets[0][s[to]] {
			to++
		}
		for start = to + 1; from < to && sets[1][s[from]]; {
			from++
		}
		for from < to && sets[1][s[to-1]] {
			to--
		}
		if from < to {
			parts = append(parts, StringValue(strings.Clone(s[from:to])))
		}
	}
	return ListValue(parts)
}

func toNumber(_ *Evaluator, args []Value) (Value, error) {
	f, ok := args[0].Float()
	if !ok {
		return Value{}, resp.Error("to_number: cannot convert string '" + Clip(args[0].Text) + "'")
	}
	return NumberValue(f), nil
}
