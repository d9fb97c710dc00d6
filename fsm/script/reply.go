package script

import (
	"math"
	"math/bits"
	"strconv"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// elementCost is the cost in steps of converting one reply element.
const elementCost = 5

// string converts b to a Lua string. Past the memory limit it returns nil, and the interpreter
// aborts the script.
func (r *Runner) string(b []byte) lua.Value {
	v, _ := r.state.Meter.String(bigcopy.String(b))
	return v
}

// value converts the first reply in b to a Lua value, and returns the remaining bytes. b comes from
// a command handler, so it is well-formed.
func (r *Runner) value(b []byte) (v lua.Value, rest []byte) {
	end := 1
	for b[end] != '\r' {
		end++
	}
	line, rest := b[1:end], b[end+2:]
	switch b[0] {
	case ':':
		n, _ := strconv.ParseInt(string(line), 10, 64)
		return lua.NumberOf(float64(n)), rest
	case '$':
		n := length(line)
		if n < 0 {
			return lua.False, rest
		}
		return r.string(rest[:n]), rest[n+2:]
	case '+':
		return r.singleFieldTable("ok", r.string(line)), rest
	case '-':
		return r.commandError(string(line)), rest
	case '*':
		return r.array(length(line), rest)
	}
	return r.resp3Value(b[0], line, rest)
}

// resp3Value converts the reply types that exist only in RESP3.
func (r *Runner) resp3Value(kind byte, line, rest []byte) (v lua.Value, after []byte) {
	switch kind {
	case '_':
		return lua.Value{}, rest
	case '#':
		return lua.BooleanOf(line[0] == 't'), rest
	case ',':
		f, _ := strconv.ParseFloat(string(line), 64)
		return r.singleFieldTable("double", lua.NumberOf(f)), rest
	case '(':
		return r.singleFieldTable("big_number", r.string(line)), rest
	case '=':
		n := length(line)
		text := lua.NewTable(r.state.Meter, 0, 2)
		text.SetString("string", r.string(rest[4:n]))
		text.SetString("format", r.string(rest[:3]))
		return r.singleFieldTable("verbatim_string", lua.TableOf(text)), rest[n+2:]
	}
	n := length(line)
	_ = r.state.Meter.Step(2 * elementCost * n)
	members := lua.NewTable(r.state.Meter, 0, 0) // grow as Redis does, because that affects iteration order
	for range n {
		key, value := lua.Value{}, lua.True
		if key, rest = r.value(rest); kind == '%' {
			value, rest = r.value(rest)
		}
		if !key.IsNil() { // the key is nil if a limit was exceeded
			members.Set(key, value)
		}
	}
	if kind == '%' {
		return r.singleFieldTable("map", lua.TableOf(members)), rest
	}
	return r.singleFieldTable("set", lua.TableOf(members)), rest
}

// array converts an array reply to a table. The table has the same internal layout as in Redis,
// which appends one element at a time. Scripts can observe the layout if an element is nil (RESP3
// only) or if they append more.
func (r *Runner) array(n int, rest []byte) (v lua.Value, after []byte) {
	if n < 0 {
		return lua.False, rest
	}
	_ = r.state.Meter.Step(elementCost * n) // the interpreter checks the limit
	capacity := 0
	if n > 0 && r.reply.Proto() != 3 {
		capacity = 1 << bits.Len(uint(n-1))
	}
	t := lua.NewTable(r.state.Meter, capacity, 0)
	for i := range n {
		v, rest = r.value(rest)
		t.SetInt(i+1, v)
	}
	return lua.TableOf(t), rest
}

// singleFieldTable returns a table with one field.
func (r *Runner) singleFieldTable(name string, v lua.Value) lua.Value {
	t := lua.NewTable(r.state.Meter, 0, 1)
	t.SetString(name, v)
	return lua.TableOf(t)
}

// length parses the length in a reply header.
func length(line []byte) int {
	if line[0] == '-' {
		return -1
	}
	n := 0
	for _, c := range line {
		n = n*10 + int(c-'0')
	}
	return n
}

// toInt64 converts f as a C cast does on amd64.
func toInt64(f float64) int64 {
	if f >= -1<<63 && f < 1<<63 {
		return int64(f)
	}
	return math.MinInt64
}

// appendNumber formats f as a command argument.
func appendNumber(b []byte, f float64) []byte {
	switch {
	case f == math.Trunc(f) && math.Abs(f) <= 1<<62:
		return strconv.AppendInt(b, int64(f), 10)
	case math.IsNaN(f) && math.Signbit(f):
		return append(b, "-nan"...)
	}
	return decimal.AppendShortest(b, f)
}
