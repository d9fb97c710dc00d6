//go:build integration

package stdlib

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// callScript calls string library functions and describes the results.
const callScript = `local out = {}
local function show(ok, ...)
  if not ok then return "error " .. tostring((...)) end
  local t = {}
  for i = 1, select("#", ...) do
    local v = select(i, ...)
    t[i] = type(v) == "number" and string.format("%.17g", v) or type(v) == "string" and '"' .. v .. '"' or tostring(v)
  end
  return table.concat(t, ",")
end
local function first20(...) return unpack({...}, 1, math.min(select("#", ...), 20)) end
local i = 1
while i < #ARGV do
  local f, n, args = string[ARGV[i]], tonumber(ARGV[i + 1]), {}
  for a = 1, n do
    local x = ARGV[i + 1 + a]
    local kind, text = string.sub(x, 1, 1), string.sub(x, 2)
    if kind == "n" then args[a] = tonumber(text) elseif kind == "s" then args[a] = text elseif kind == "b" then args[a] = text == "true" end
  end
  out[#out + 1] = show(pcall(function() return first20(f(unpack(args, 1, n))) end))
  i = i + 2 + n
end
return out`

// stringCall is a call to the string library.
type stringCall struct {
	name string
	args []lua.Value
}

func (c stringCall) String() string { return c.name + " " + showAll(c.args) }

func show(v lua.Value) string {
	if s, ok := v.Text(); ok {
		return `"` + s + `"`
	}
	if n, ok := v.Number(); ok {
		return (&directive{precision: 17, verb: 'g'}).text(n)
	}
	if v.IsNil() {
		return "nil"
	}
	return fmt.Sprint(v.Truth())
}

func (d *directive) text(n float64) string { return string(d.appendFloat(nil, n)) }

func showAll(values []lua.Value) string {
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = show(v)
	}
	return strings.Join(texts, ",")
}

func (c stringCall) wire() [][]byte {
	wire := [][]byte{[]byte(c.name), fmt.Append(nil, len(c.args))}
	for _, a := range c.args {
		text := "x"
		if s, ok := a.Text(); ok {
			text = "s" + s
		} else if n, ok := a.Number(); ok {
			text = "n" + (&directive{precision: 17, verb: 'g'}).text(n)
		} else if !a.IsNil() {
			text = "b" + fmt.Sprint(a.Truth())
		}
		wire = append(wire, []byte(text))
	}
	return wire
}

func (c stringCall) run(library *lua.Table, m *lua.Meter) string {
	results, err := lua.Invoke(m, library.GetString(c.name).Function(), c.args...)
	if err != nil {
		return "error " + err.Error()
	}
	return showAll(results[:min(len(results), 20)])
}

func randomPattern(r *rand.Rand) string {
	var b strings.Builder
	if r.IntN(5) == 0 {
		b.WriteByte('^')
	}
	for range r.IntN(6) {
		b.WriteString(pick(r, "a", "b", "c", "x", ".", "%a", "%d", "%s", "%w", "%A", "%S", "%p", "%x", "%u", "%l", "%c", "%z", "%%", "%.", "[abc]", "[^a]", "[a-z]", "[%w_]", "[]a]", "[^%s,]", "[a-]",
			"(", ")", "()", "(a", "b)", "%1", "%b()", "%f[%w]", "%f", "%b", "[", "%", "$", "(.-)", "(%w+)", "(%d*)", "\x00", "-", "=", ":"))
		b.WriteString(pick(r, "", "", "", "", "*", "+", "-", "?"))
	}
	if r.IntN(5) == 0 {
		b.WriteByte('$')
	}
	return b.String()
}

func randomFormat(r *rand.Rand) (f string, args []lua.Value) {
	var b strings.Builder
	for range 1 + r.IntN(3) {
		b.WriteString(pick(r, "", "x", " ", "%%"))
		b.WriteByte('%')
		for range r.IntN(3) * r.IntN(3) {
			b.WriteString(pick(r, "-", "+", " ", "#", "0"))
		}
		b.WriteString(pick(r, "", "", "", "5", "12", "99", "100"))
		b.WriteString(pick(r, "", "", "", ".", ".0", ".3", ".17", ".99", ".100"))
		b.WriteString(pick(r, "d", "i", "o", "u", "x", "X", "c", "e", "E", "f", "g", "G", "s", "q", "s", "d", "f", "g", "F", "a", "p", "", "\x00"))
		args = append(args, pick(r, randomNumber, randomNumber, randomNumber, func(r *rand.Rand) lua.Value { return lua.StringOf(randomText(r)) })(r))
	}
	return b.String(), args[:len(args)-r.IntN(8)/7]
}

func randomNumber(r *rand.Rand) lua.Value {
	return lua.NumberOf(pick(r, 0, math.Copysign(0, -1), 1, -1, 2, 3, 5, 10, 65, -2, -5, 100, 255, 256, 0.5, 1.5, -2.5, 1e15, 123456789012, 1e100, 1e-5, 1.0/3, 1<<31, 1<<32, 1<<53, 1<<63, 1<<64, -1<<63,
		math.Inf(1), math.Inf(-1), math.MaxFloat64, 5e-324, 0.0001, 0.00001))
}

func randomCall(r *rand.Rand) stringCall {
	text := func() lua.Value { return lua.StringOf(randomText(r)) }
	number := func() lua.Value { return randomNumber(r) }
	pattern := func() lua.Value { return lua.StringOf(randomPattern(r)) }
	any := func() lua.Value {
		return pick(r, text, number, number, func() lua.Value { return lua.Value{} }, func() lua.Value { return lua.True })()
	}
	c := stringCall{name: pick(r, "byte", "char", "find", "find", "find", "format", "format", "format", "gsub", "gsub", "len", "lower", "match", "match", "rep", "reverse", "sub", "upper")}
	switch c.name {
	case "find", "match":
		c.args = []lua.Value{text(), pattern(), any(), pick(r, lua.Value{}, lua.Value{}, lua.True)}
	case "gsub":
		c.args = []lua.Value{text(), pattern(), pick(r, text, pattern, any)(), any()}
	case "format":
		f, args := randomFormat(r)
		c.args = append([]lua.Value{lua.StringOf(f)}, args...)
	case "char":
		c.args = []lua.Value{number(), number()}
	case "rep":
		c.args = []lua.Value{text(), lua.NumberOf(float64(r.IntN(20) - 2))}
	default:
		c.args = []lua.Value{text(), any(), any()}
	}
	c.args = c.args[:len(c.args)-r.IntN(8)*r.IntN(len(c.args)+1)/7]
	return c
}

var position = regexp.MustCompile(`^error user_script:\d+: `)

// TestStringsAsRedis compares random calls with a real Redis.
func TestStringsAsRedis(t *testing.T) {
	redis := realredis.Followed.Run(t).Client(t)
	m := newMeter()
	library := String(m)
	mistakes := 0
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var calls []stringCall
		command := [][]byte{[]byte("EVAL"), []byte(callScript), []byte("0")}
		for range 100 {
			c := randomCall(r)
			calls = append(calls, c)
			command = append(command, c.wire()...)
		}
		reply, err := redis.Do(command)
		if err != nil {
			t.Fatal(err)
		}
		elements, ok := realredis.Elements(reply)
		if !ok || len(elements) != len(calls) {
			t.Fatalf("%q", reply)
		}
		for i, e := range elements {
			_, want, _ := strings.Cut(strings.TrimSuffix(string(e), "\r\n"), "\r\n")
			want = argument.ReplaceAllString(position.ReplaceAllString(want, "error "), "to '?' (")
			got := argument.ReplaceAllString(calls[i].run(library, m), "to '?' (")
			if got != want {
				t.Errorf("%q\n got %q\nwant %q", calls[i], got, want)
				if mistakes++; mistakes > 20 {
					t.FailNow()
				}
			}
		}
	}
}
