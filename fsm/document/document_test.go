package document

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/raftkv/raftkv/tests/support/tier"
)

func mustParse(t testing.TB, text string) Value {
	t.Helper()
	p, err := Parse([]byte(text), nil)
	if err != nil {
		t.Fatalf("Parse(%.80q): %v", text, err)
	}
	return p.Value
}

func textOfValue(v Value) string { return string(v.AppendJSON(nil)) }

func nested(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }

// wide returns an object with n members in descending order.
func wide(n int) string {
	var members []string
	for i := range n {
		members = append(members, fmt.Sprintf(`"m%d":%d`, n-i, i))
	}
	return "{" + strings.Join(members, ",") + "}"
}

var parseCases = []struct{ text, want string }{
	{` { "b" : [ 1 , 2.0 , true , null ] , "a" : { } } `, `{"b":[1,2.0,true,null],"a":{}}`},
	{`{"a":1,"b":2,"a":3}`, `{"a":3,"b":2}`},
	{`[0,-0,-0.0,31,32,-1,9223372036854775807,-9223372036854775808,18446744073709551615]`,
		`[0,-0.0,-0.0,31,32,-1,9223372036854775807,-9223372036854775808,18446744073709551615]`},
	{`[18446744073709551616,-9223372036854775809]`, `[1.8446744073709552e19,-9.223372036854776e18]`},
	{`[1e2,1E+15,1e16,1.5e300,0.00001,0.000001,1.2300,1e-400,0e99999999999999999999,5e-324]`,
		`[100.0,1000000000000000.0,1e16,1.5e300,0.00001,1e-6,1.23,0.0,0.0,5e-324]`},
	{`"\u00e9\ud83d\ude00\/\b\u0001\u007f\"\\"`, "\"é😀/\\b\\u0001\x7f\\\"\\\\\""},
	{nested(MaxDepth), nested(MaxDepth)},
	{wide(100), wide(100)},
	{wide(1000), wide(1000)},
	{wide(1000)[:len(wide(1000))-1] + `,"m1000":0}`, wide(1000)},

	{``, "EOF while parsing a value at line 1 column 0"},
	{`foo`, "expected ident at line 1 column 2"},
	{`bar`, "expected value at line 1 column 1"},
	{"[1,\n2,]", "trailing comma at line 2 column 3"},
	{`[1`, "EOF while parsing a list at line 1 column 2"},
	{`[1 2]`, "expected `,` or `]` at line 1 column 4"},
	{`{`, "EOF while parsing an object at line 1 column 1"},
	{`{a:1}`, "key must be a string at line 1 column 2"},
	{`{"a" 1}`, "expected `:` at line 1 column 6"},
	{`{"a":1,`, "EOF while parsing a value at line 1 column 7"},
	{`1 2`, "trailing characters at line 1 column 3"},
	{`01`, "invalid number at line 1 column 2"},
	{`1.e1`, "invalid number at line 1 column 3"},
	{`1e400`, "number out of range at line 1 column 5"},
	{`"a`, "EOF while parsing a string at line 1 column 2"},
	{`"\x"`, "invalid escape at line 1 column 3"},
	{`"\ud800"`, "unexpected end of hex escape at line 1 column 8"},
	{`"\udc00"`, "lone leading surrogate in hex escape at line 1 column 7"},
	{"\"\t\"", `control character (\u0000-\u001F) found while parsing a string at line 1 column 2`},
	{"\"\xff\"", ErrNotUTF8.Error()},
	{nested(MaxDepth + 1), "recursion limit exceeded at line 1 column 128"},
}

func outcome(p Parsed, err error) string {
	if err != nil {
		return err.Error()
	}
	return textOfValue(p.Value)
}

func TestParse(t *testing.T) {
	for _, c := range parseCases {
		if got := outcome(Parse([]byte(c.text), nil)); got != c.want {
			t.Errorf("%.80q: got %.200q, want %.200q", c.text, got, c.want)
		}
	}
}

func TestParseRounded(t *testing.T) {
	for _, c := range []struct {
		precision  Precision
		text, want string
	}{
		{Float32, `{"x":0.123456789012,"v":[0.123456789012,1,"s",2]}`, `{"x":0.123456789012,"v":[0.12345679,1.0,"s",2]}`},
		{Float16, `[3.14159,65519,1e-9]`, `[3.14,65504.0,0.0]`},
		{BFloat16, `[3.14159,257]`, `[3.14,256.0]`},
		{Float64, `[1,1.7976931348623157e308]`, `[1.0,1.7976931348623157e308]`},
		{Float16, `[65520]`, "value out of range for F16 at line 1 column 6"},
	} {
		if got := outcome(ParseRounded([]byte(c.text), c.precision, nil)); got != c.want {
			t.Errorf("%s as %s: got %s, want %s", c.text, c.precision.name, got, c.want)
		}
	}
}

// Floats lose nothing, and an embedding takes five bytes an element in both of its usual notations.
func TestFloats(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		f32 := float64(float32(r.NormFloat64() / 30))
		for i, text := range []string{
			strconv.FormatFloat(f32, 'e', -1, 32), strconv.FormatFloat(f32, 'f', -1, 64),
			strconv.FormatFloat(math.Float64frombits(r.Uint64()>>2), 'e', r.IntN(20), 64),
		} {
			want, _ := strconv.ParseFloat(text, 64)
			v := mustParse(t, text)
			printed, _ := strconv.ParseFloat(textOfValue(v), 64)
			if v.Float() != want || printed != want || textOfValue(NewFloat(want)) != textOfValue(v) || i < 2 && v.Size() != 5 {
				t.Fatalf("%s is %v in %d bytes, and prints as %s", text, v.Float(), v.Size(), textOfValue(v))
			}
		}
	}
}

func TestAppendFloats(t *testing.T) {
	if got, ok := AppendFloats([]float32{9}, mustParse(t, `[1,-0.5]`)); !ok || !slices.Equal(got, []float32{9, 1, -0.5}) {
		t.Errorf("got %v, %v", got, ok)
	}
	for _, text := range []string{`[1,"2"]`, `1`, `{}`} {
		if _, ok := AppendFloats([]float64{}, mustParse(t, text)); ok {
			t.Errorf("%s counts as an array of numbers", text)
		}
	}
}

func TestPrinter(t *testing.T) {
	v := mustParse(t, `{"a":[1,{}],"b":[]}`)
	p := Printer{Format: Format{Indent: []byte(">"), Newline: []byte("|"), Space: []byte("_")}}
	p.Value(v)
	if got, ok := p.Text(); !ok || string(got) != `{|>"a":_[|>>1,|>>{}|>],|>"b":_[]|}` {
		t.Errorf("got %s, %v", got, ok)
	}
	p = Printer{Format: Format{Indent: make([]byte, 1000)}, MaxLen: 5000}
	p.Value(mustParse(t, nested(100)))
	if got, ok := p.Text(); ok || len(got) > 6000 {
		t.Errorf("got %d bytes, %v beyond the limit", len(got), ok)
	}
}

var cborCases = []struct{ hex, want string }{
	{"a3616201616182f5f66163a0", `{"b":1,"a":[true,null],"c":{}}`},
	{"841bffffffffffffffff3b7fffffffffffffff1903e820", `[18446744073709551615,-9223372036854775808,1000,-1]`},
	{"85f9c400f90001fa47c35000fb3ff199999999999af97e00", `[-4.0,5.960464477539063e-8,100000.0,1.1,null]`},
	{"d8404201ff", `[1,255]`},
	{"d8484201ff", `[1,-1]`},
	{"d84d44feff0001", `[-2,256]`},
	{"d84748ffffffffffffffff", `[18446744073709551615]`},
	{"d85442003e", `[1.5]`},
	{"d855440000c0bf", `[-1.5]`},
	{"d856489a9999999999b93f", `[0.1]`},
	{"da0001000042c03f", `[1.5]`},
	{"d84d41fe", errCBOR.Error()},
	{"d84140", errCBOR.Error()},
	{"a10101", errCBOR.Error()},
	{"61ff", errCBOR.Error()},
	{"0101", errCBOR.Error()},
	{"9bffffffffffffffff", errCBOR.Error()},
	{strings.Repeat("81", MaxDepth) + "80", errCBOR.Error()},
}

func TestParseCBOR(t *testing.T) {
	for _, c := range cborCases {
		data, _ := hex.DecodeString(c.hex)
		if got := outcome(ParseCBOR(data, nil)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.hex, got, c.want)
		}
	}
}

func partsOf(v Value) (parts [][]byte) {
	_ = v.Parts(func(part []byte) error {
		parts = append(parts, bytes.Clone(part))
		return nil
	})
	return parts
}

func load(l *Loader, parts ...[]byte) (Value, error) {
	for _, part := range parts {
		part = bytes.Clone(part)
		if err := l.Add(part); err != nil {
			return Value{}, err
		}
		clear(part)
	}
	return l.Done()
}

// reloaded returns v after a snapshot, which must preserve it.
func reloaded(t *testing.T, v Value) Value {
	t.Helper()
	parts := partsOf(v)
	loaded, err := load(new(Loader), parts...)
	if err != nil || loaded.Size() != v.Size() || !slices.EqualFunc(partsOf(loaded), parts, bytes.Equal) {
		t.Fatalf("a snapshot does not preserve %.200s: %v", textOfValue(v), err)
	}
	return loaded
}

// patched applies the difference between base and v to a copy of base, and returns the size of the edits.
func patched(t *testing.T, copied, base, v Value) (_ Value, size int) {
	t.Helper()
	v.Diff(base, func(edit []byte) {
		var err error
		edit = bytes.Clone(edit)
		if copied, err = copied.Patch(edit); err != nil {
			t.Fatal(err)
		}
		size += len(edit)
		clear(edit)
	})
	if copied.Size() != v.Size() || textOfValue(copied) != textOfValue(v) {
		t.Fatalf("the patched value differs: %d bytes, want %d", copied.Size(), v.Size())
	}
	return copied, size
}

// model is a mutable document: a scalar's text, or a container.
type model struct {
	text     string // "[" or "{" for a container
	names    []string
	children []*model
}

func (m *model) write(b *strings.Builder) {
	b.WriteString(m.text)
	for i, c := range m.children {
		if i > 0 {
			b.WriteByte(',')
		}
		if m.text == "{" {
			b.WriteString(`"` + m.names[i] + `":`)
		}
		c.write(b)
	}
	if m.text == "[" || m.text == "{" {
		b.WriteByte(m.text[0] + 2)
	}
}

func (m *model) String() string {
	var b strings.Builder
	m.write(&b)
	return b.String()
}

type generator struct{ *rand.Rand }

func (g generator) name() string {
	if g.IntN(300) == 0 {
		return strings.Repeat("n", 2000+g.IntN(100))
	}
	return "n" + strconv.FormatUint(g.Uint64(), 36) // too many values for a repeat
}

func (g generator) model(size int) *model {
	switch n := g.IntN(100); {
	case size > 1:
	case n == 0:
		return &model{text: `"` + strings.Repeat("s", 2000+g.IntN(100)) + `"`}
	default:
		return &model{text: []string{"null", "1.5", `"text"`, strconv.Itoa(n * n)}[n%4]}
	}
	m := &model{text: []string{"[", "{"}[g.IntN(2)]}
	for size > 0 {
		n, name := 1, g.name()
		if g.IntN(100) == 0 {
			n += g.IntN(1 + size/20)
		}
		if size -= n; len(name) < 100 || !slices.Contains(m.names, name) {
			m.names, m.children = append(m.names, name), append(m.children, g.model(n))
		}
	}
	return m
}

// edit makes the same random change to m and v.
func (g generator) edit(t *testing.T, m *model, v Value) Value {
	var at []PathElement
	for len(m.children) > 0 {
		i := g.IntN(len(m.children))
		if c := m.children[i]; c.text != "[" && c.text != "{" {
			break
		}
		if at = append(at, PathElement{Index: i}); m.text == "{" {
			at[len(at)-1] = PathToMember([]byte(m.names[i]))
		}
		m = m.children[i]
	}
	child, n := g.model([]int{1, 1, 1, 1, 1, 5, 5, 400}[g.IntN(8)]), len(m.children)
	value, from := mustParse(t, child.String()), g.IntN(n+1)
	v, _ = v.Update(at, nil, func(c Value) (Value, bool) {
		switch name := g.name(); {
		case m.text == "[":
			to := min(n, from+[]int{0, 0, 1, 1, 1, 30, n / 3}[g.IntN(7)])
			added := []int{0, 1, 1, 1, 3000 / value.Size()}[g.IntN(5)]
			if len(child.children) > 0 {
				added = min(added, 1) // the model must not share containers
			}
			m.children = slices.Replace(m.children, from, to, slices.Repeat([]*model{child}, added)...)
			return c.Splice(from, to, slices.Repeat([]Value{value}, added)...), true
		case from < n && g.IntN(2) == 0:
			for i := g.IntN(40); i >= 0 && from < len(m.names); i-- {
				c = c.Without([]byte(m.names[from]))
				last := len(m.names) - 1
				m.names[from], m.children[from] = m.names[last], m.children[last]
				m.names, m.children = m.names[:last], m.children[:last]
			}
			return c, true
		case from < n && g.IntN(2) == 0:
			m.children[from] = child
			return c.With([]byte(m.names[from]), value), true
		case slices.Contains(m.names, name):
			return c, false
		default:
			m.names, m.children = append(m.names, name), append(m.children, child)
			return c.With([]byte(name), value), true
		}
	})
	return v
}

func TestEditsMatchModel(t *testing.T) {
	for seed := range tier.Size(6, 200) {
		g := generator{rand.New(rand.NewPCG(uint64(seed), 2))}
		m := g.model([]int{2, 100, 1500, 2, 100, 12_000}[seed%6])
		v := mustParse(t, m.String())
		moved := reloaded(t, v)
		for range 8 {
			base, baseText := v, m.String()
			for range 1 + g.IntN(60) {
				v = g.edit(t, m, v)
			}
			if textOfValue(v) != m.String() || textOfValue(base) != baseText {
				t.Fatalf("seed %d: the value differs from the model", seed)
			}
			moved, _ = patched(t, moved, base, v)
			moved = reloaded(t, moved)
		}
		patched(t, moved, v, mustParse(t, g.model(1500).String()))
	}
}

// Neither the memory that an edit allocates nor its size in a slot move follows the width of a container.
func TestEditsAreLocal(t *testing.T) {
	const n = 30_000
	base := mustParse(t, `{"object":`+wide(n)+`,"array":[`+strings.Repeat("1.5,", n)+`0],"text":"`+strings.Repeat("x", n)+`"}`)
	copied := reloaded(t, base)
	for _, c := range []struct {
		member string
		edit   func(Value) Value
	}{
		{"object", func(v Value) Value { return v.With([]byte("m77"), NewNull()).Without([]byte("m20000")) }},
		{"object", func(v Value) Value { return v.With([]byte("new"), NewNull()) }},
		{"array", func(v Value) Value { return v.Splice(0, 1).Splice(n, n, NewInt(1)) }},
		{"array", func(v Value) Value { return v.Splice(n/2, n/2, NewInt(1)) }},
	} {
		v, _ := base.Update([]PathElement{PathToMember([]byte(c.member))}, nil, func(v Value) (Value, bool) { return c.edit(v), true })
		before, _ := base.Member([]byte(c.member))
		after, _ := v.Member([]byte(c.member))
		shared := leavesOf(before.tree)
		fresh := slices.DeleteFunc(leavesOf(after.tree), func(leaf *node) bool { return slices.Contains(shared, leaf) })
		if _, size := patched(t, copied, base, v); size > 100 || len(fresh) > 5 {
			t.Errorf("an edit of the %s copies %d leaves, and moves as %d bytes", c.member, len(fresh), size)
		}
	}
}

func TestShrunkTreeMergesItsLeaves(t *testing.T) {
	v := mustParse(t, wide(10_000))
	for i := range 10_000 {
		if i%100 != 0 {
			v = v.Without([]byte("m" + strconv.Itoa(i)))
		}
	}
	if n := len(leavesOf(v.tree)); n > 6 {
		t.Errorf("%d members are in %d leaves", v.Len(), n)
	}
}

// checkStable checks that a decoded value survives its text and a snapshot.
func checkStable(t *testing.T, v Value) {
	text := textOfValue(reloaded(t, v))
	if again := mustParse(t, text); textOfValue(again) != text || !Strict.Equal(v, again, nil) {
		t.Fatalf("%s changes to %s", text, textOfValue(again))
	}
}

func FuzzParse(f *testing.F) {
	for _, c := range parseCases {
		f.Add([]byte(c.text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		p, err := Parse(text, nil)
		if err == nil {
			checkStable(t, p.Value)
		}
		stricter := err != nil && slices.ContainsFunc([]string{"range", "recursion", "hex escape"}, func(s string) bool {
			return strings.Contains(err.Error(), s)
		})
		if valid := json.Valid(text) && utf8.Valid(text); valid != (err == nil) && !stricter {
			t.Fatalf("got %v for %q", err, text)
		}
	})
}

func FuzzParseCBOR(f *testing.F) {
	for _, c := range cborCases {
		data, _ := hex.DecodeString(c.hex)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if p, err := ParseCBOR(data, func(int) bool { return true }); err == nil {
			checkStable(t, p.Value)
		}
	})
}

func FuzzLoadAndPatch(f *testing.F) {
	small := mustParse(f, `{"a":[1,2.5,"x"],"b":{"c":-1}}`)
	base := small.toTree().With([]byte("d"), mustParse(f, `[1,2]`).toTree())
	for _, v := range []Value{small, base.Without([]byte("a")), base.With([]byte("e"), base)} {
		v.Diff(base, func(edit []byte) { f.Add(partsOf(base)[0], bytes.Clone(edit)) })
	}
	f.Fuzz(func(t *testing.T, part, edit []byte) {
		v, err := load(new(Loader), part)
		if _, invalid := load(&Loader{Discard: true}, part); invalid != err {
			t.Fatalf("loading gives %v, but validating %v", err, invalid)
		}
		if err == nil {
			v, err = v.Patch(edit)
		}
		if err == nil && textOfValue(reloaded(t, v)) != textOfValue(v) {
			t.Fatal("a snapshot changes the patched value")
		}
	})
}
