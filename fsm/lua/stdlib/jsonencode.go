package stdlib

import (
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm/lua"
)

func (s *jsonSettings) encode(c *lua.Call) error {
	if c.Len() != 1 {
		return c.ArgError(1, "expected 1 argument")
	}
	e := jsonEncoder{buffer: buffer{meter: c.Meter}, jsonSettings: s, call: c}
	if err := e.value(c.Arg(1), 0, 1); err != nil {
		return err
	}
	v, err := e.result()
	c.Push(v)
	return err
}

// jsonEncoder writes values as JSON.
type jsonEncoder struct {
	buffer
	*jsonSettings
	call *lua.Call
}

func (e *jsonEncoder) encodeError(v lua.Value, why string) error {
	return e.call.Errorf("Cannot serialise %s: %s", v.Kind(), why)
}

// value writes v at the given nesting depth. stack is the depth that the Lua stack would have at
// this point in Redis, which limits nesting.
func (e *jsonEncoder) value(v lua.Value, depth, stack int) error {
	switch v.Kind() {
	case lua.String:
		s, _ := v.Text()
		return e.string(s)
	case lua.Number:
		n, _ := v.Number()
		return e.number(n)
	case lua.Boolean:
		if v.Truth() {
			return e.text("true")
		}
		return e.text("false")
	case lua.TableKind:
		return e.table(v, depth+1, stack)
	case lua.Nil, lua.Userdata:
		return e.text("null")
	}
	return e.encodeError(v, "type not supported")
}

// table writes an array or an object. An empty table is an object, unless it is marked as an array.
func (e *jsonEncoder) table(v lua.Value, depth, stack int) error {
	if err := e.meter.Step(4); err != nil {
		return err
	}
	if depth > int(e.encodeDepth) || stack+3 > stackSize {
		return e.call.Errorf("Cannot serialise, excessive nesting (%d)", depth)
	}
	t := v.Table()
	if e.arrays && t.Meta != nil {
		switch mark, err := e.call.Index(lua.TableOf(t.Meta), arrayMark); {
		case err != nil:
			return err
		case mark.Truth():
			return e.array(t, t.Len(), depth, stack+1)
		}
	}
	n, err := e.arrayLen(v)
	switch {
	case err != nil:
		return err
	case n > 0:
		return e.array(t, int(n), depth, stack+1)
	}
	return e.object(t, depth, stack+2)
}

// arrayLen returns the highest index of an array, or a value <= 0 if the table must be encoded as
// an object.
func (e *jsonEncoder) arrayLen(v lua.Value) (int32, error) {
	t := v.Table()
	highest, values := int32(0), int32(0)
	for k, _, _ := t.Next(lua.Value{}); !k.IsNil(); k, _, _ = t.Next(k) {
		if err := e.meter.Step(2); err != nil {
			return 0, err
		}
		i, _ := k.Number()
		if i < 1 || math.Floor(i) != i {
			return 0, nil
		}
		if i > float64(highest) {
			highest = toInt32(i) // negative on overflow, which selects an object
		}
		values++
	}
	if e.sparseRatio > 0 && highest > values*e.sparseRatio && highest > e.sparseSafe {
		if e.convertSparse == 0 {
			return 0, e.encodeError(v, "excessively sparse array")
		}
		return 0, nil
	}
	return highest, nil
}

func (e *jsonEncoder) array(t *lua.Table, n, depth, stack int) error {
	if n == 0 {
		return e.text("[]")
	}
	mark := "["
	for i := 1; i <= n; i++ {
		if err := e.text(mark); err != nil {
			return err
		}
		if err := e.value(t.GetInt(i), depth, stack); err != nil {
			return err
		}
		mark = ","
	}
	return e.text("]")
}

func (e *jsonEncoder) object(t *lua.Table, depth, stack int) error {
	mark := "{"
	for k, v, _ := t.Next(lua.Value{}); !k.IsNil(); k, v, _ = t.Next(k) {
		if err := e.text(mark); err != nil {
			return err
		}
		if err := e.key(k); err != nil {
			return err
		}
		if err := e.value(v, depth, stack); err != nil {
			return err
		}
		mark = ","
	}
	if mark == "{" {
		return e.text("{}")
	}
	return e.text("}")
}

func (e *jsonEncoder) key(k lua.Value) error {
	if s, ok := k.Text(); ok {
		if err := e.string(s); err != nil {
			return err
		}
		return e.text(":")
	}
	n, ok := k.Number()
	if !ok {
		return e.encodeError(k, "table key must be a number or string")
	}
	if err := e.text(`"`); err != nil {
		return err
	}
	if err := e.number(n); err != nil {
		return err
	}
	return e.text(`":`)
}

func (e *jsonEncoder) number(n float64) error {
	if math.IsNaN(n) || math.IsInf(n, 0) {
		switch {
		case e.encodeInvalid == 0:
			return e.encodeError(lua.NumberOf(n), "must not be NaN or Inf")
		case e.encodeInvalid == 2:
			return e.text("null")
		case n > 0:
			return e.text("inf")
		case n < 0:
			return e.text("-inf")
		}
		return e.text("nan")
	}
	if err := e.grow(32); err != nil {
		return err
	}
	if -1e14 < n && n < 1e14 && n == math.Trunc(n) && n != 0 && e.precision == 14 {
		e.bytes = strconv.AppendInt(e.bytes, int64(n), 10)
		return nil
	}
	e.bytes = strconv.AppendFloat(e.bytes, n, 'g', int(e.precision), 64)
	return e.meter.Step(8)
}

// string writes s without validating its UTF-8.
func (e *jsonEncoder) string(s string) error {
	size := len(s) + 2
	if err := e.meter.Step(len(s) / 8); err != nil {
		return err
	}
	for i := range len(s) {
		if escape := jsonEscapes[s[i]]; escape != "" {
			size += len(escape) - 1
		}
	}
	if err := e.grow(size); err != nil {
		return err
	}
	if err := e.meter.Step(size / 4); err != nil {
		return err
	}
	e.bytes = append(e.bytes, '"')
	if size == len(s)+2 {
		e.bytes = append(e.bytes, s...)
	} else {
		for i := range len(s) {
			if escape := jsonEscapes[s[i]]; escape != "" {
				e.bytes = append(e.bytes, escape...)
			} else {
				e.bytes = append(e.bytes, s[i])
			}
		}
	}
	e.bytes = append(e.bytes, '"')
	return nil
}

// jsonEscapes maps the bytes that need escaping to their escapes.
var jsonEscapes = func() (escapes [256]string) {
	for b := range 0x20 {
		escapes[b] = `\u00` + string("0123456789abcdef"[b>>4]) + string("0123456789abcdef"[b&15])
	}
	escapes['\b'], escapes['\t'], escapes['\n'], escapes['\f'], escapes['\r'] = `\b`, `\t`, `\n`, `\f`, `\r`
	escapes['"'], escapes['/'], escapes['\\'], escapes[0x7f] = `\"`, `\/`, `\\`, `\u007f`
	return escapes
}()
