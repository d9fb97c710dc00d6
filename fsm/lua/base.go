package lua

import (
	"fmt"
	"strconv"
	"strings"
)

// maxResults limits the values that a Native may push, as in Lua.
const maxResults = 8000

// installBaseLibrary installs the parts of Lua's base library that Redis exposes to scripts.
func (s *State) installBaseLibrary() {
	add := func(name string, n Native) Value {
		f := NewFunction(name, n)
		s.Globals.SetString(name, f)
		return f
	}
	next := add("next", next)
	next.Function().step = (*Table).Next
	step := NewFunction("ipairs", ipairsStep)
	step.Function().step, s.ipairsStep = ipairsNext, step.ref
	add("pairs", func(c *Call) error { return c.iterator(next, Value{}) })
	add("ipairs", func(c *Call) error { return c.iterator(step, NumberOf(0)) })
	for _, f := range []struct {
		name   string
		native Native
	}{
		{"assert", assert}, {"collectgarbage", collectGarbage}, {"error", raise}, {"gcinfo", gcInfo},
		{"getmetatable", getMetatable}, {"load", load}, {"loadstring", loadString}, {"pcall", pcall},
		{"rawequal", rawEqual}, {"rawget", rawGet}, {"rawset", rawSet}, {"select", selectArgs},
		{"setmetatable", setMetatable}, {"tonumber", toNumber}, {"tostring", toString}, {"type", typeOf},
		{"unpack", unpack}, {"xpcall", xpcall},
	} {
		add(f.name, f.native)
	}
	s.Globals.SetString("_G", TableOf(s.Globals))
	s.Globals.SetString("_VERSION", StringOf("Lua 5.1"))
	s.Globals.SetString("coroutine", TableOf(s.coroutines()))
}

// Any returns argument i, which may have any type but must be present.
func (c *Call) Any(i int) Value {
	if i > len(c.args) {
		c.ArgError(i, "value expected")
	}
	return c.Arg(i)
}

func assert(c *Call) error {
	if c.Any(1).Truth() || c.err != nil {
		c.results = append(c.results, c.args...)
		return c.err
	}
	message := "assertion failed!"
	if !c.Arg(2).IsNil() {
		message = c.String(2)
	}
	if c.err != nil {
		return c.err
	}
	return c.Errorf("%s", message)
}

// raise implements Lua's error function.
func raise(c *Call) error {
	level, v := c.OptInt(2, 1), c.Arg(1)
	if c.err != nil {
		return c.err
	}
	if s, ok := v.ToString(); ok && level > 0 {
		v = StringOf(c.thread.where(level) + s)
	}
	return &Error{Value: v}
}

// pushStatus pushes the results of a protected call: true and the results, or false and the error.
// A LimitError cannot be caught, so it is returned instead.
func (c *Call) pushStatus(results []Value, err error) error {
	if err == nil {
		c.Push(True)
		c.results = append(c.results, results...)
		return nil
	}
	e, ok := err.(*Error)
	if !ok {
		return err
	}
	c.Push(False)
	c.Push(e.Value)
	return nil
}

// pcall implements Redis's variant of pcall, which treats table errors specially. If the table's
// err field is a string or number, pcall returns that field instead of the table. Otherwise it
// returns the table followed by the field.
func pcall(c *Call) error {
	if c.Len() == 0 {
		c.args = []Value{True} // with no arguments, Redis ends up calling the value true
	}
	results, err := c.Call(c.args[0], c.args[1:]...)
	e, ok := err.(*Error)
	if !ok || e.Value.Table() == nil {
		return c.pushStatus(results, err)
	}
	found, err := c.thread.index(e.Value, textErr, -1)
	if err != nil {
		return err
	}
	c.Push(False)
	if !concatenable(found) {
		c.Push(e.Value)
	}
	c.Push(found)
	return nil
}

func xpcall(c *Call) error {
	if c.Any(2); c.err != nil {
		return c.err
	}
	handler := c.Arg(2)
	results, err := c.Call(c.Arg(1))
	e, ok := err.(*Error)
	if !ok {
		return c.pushStatus(results, err)
	}
	// A failing handler is called again with its own error, up to the nesting limit.
	for range maxNested {
		if handler.Function() == nil {
			break
		}
		if results, err = c.Call(handler, e.Value); err == nil {
			c.Push(False)
			c.Push(append(results, Value{})[0])
			return nil
		}
		if e, ok = err.(*Error); !ok {
			return err
		}
	}
	return c.pushStatus(nil, &Error{Value: textErrorInHandler})
}

func next(c *Call) error {
	t := c.Table(1)
	if t == nil {
		return c.err
	}
	key, value, ok := t.Next(c.Arg(2))
	if !ok {
		return c.Fail("invalid key to 'next'")
	}
	c.Push(key)
	if !key.IsNil() {
		c.Push(value)
	}
	return nil
}

// iterator pushes the three values that start a generic for loop over a table.
func (c *Call) iterator(f, control Value) error {
	if c.Table(1) == nil {
		return c.err
	}
	c.results = append(c.results, f, c.Arg(1), control)
	return nil
}

func ipairsStep(c *Call) error {
	i, t := c.Int(2)+1, c.Table(1)
	if c.err != nil {
		return c.err
	}
	if v := t.GetInt(i); !v.IsNil() {
		c.results = append(c.results, NumberOf(float64(i)), v)
	}
	return nil
}

func getMetatable(c *Call) error {
	meta := c.thread.state.metatable(c.Any(1))
	if meta == nil {
		c.Push(Value{})
	} else if shown := meta.Get(metaMetatable); !shown.IsNil() {
		c.Push(shown)
	} else {
		c.Push(TableOf(meta))
	}
	return c.err
}

func setMetatable(c *Call) error {
	t, meta := c.Table(1), c.Arg(2)
	if c.err == nil && (c.Len() < 2 || !meta.IsNil() && meta.Table() == nil) {
		c.ArgError(2, "nil or table expected")
	}
	if c.err != nil {
		return c.err
	}
	if t.Meta != nil && !t.Meta.Get(metaMetatable).IsNil() {
		return c.Errorf("cannot change a protected metatable")
	}
	if err := t.BeginWrite(); err != nil {
		return err
	}
	t.Meta = meta.Table()
	c.Push(c.Arg(1))
	return nil
}

func rawEqual(c *Call) error {
	a, b := c.Any(1), c.Any(2)
	c.chargeCompare(a, b)
	c.Push(BooleanOf(a.Equal(b)))
	return c.err
}

func rawGet(c *Call) error {
	t, key := c.Table(1), c.Any(2)
	if c.err == nil {
		c.Push(t.Get(key))
	}
	return c.err
}

func rawSet(c *Call) error {
	t, key, value := c.Table(1), c.Any(2), c.Any(3)
	if c.err != nil {
		return c.err
	}
	slot, err := c.thread.slot(t, key)
	if err == nil {
		*slot = value
		c.Push(c.Arg(1))
	}
	return err
}

// selectArgs implements Lua's select function.
func selectArgs(c *Call) error {
	if s, ok := c.Arg(1).Text(); ok && strings.HasPrefix(s, "#") {
		c.Push(NumberOf(float64(c.Len() - 1)))
		return nil
	}
	i, n := c.Int(1), c.Len()
	if i < 0 {
		i += n
	}
	if c.err == nil && i < 1 {
		c.ArgError(1, "index out of range")
	}
	if c.err == nil {
		c.results = append(c.results, c.args[min(i, n):]...)
	}
	return c.err
}

func unpack(c *Call) error {
	t, first := c.Table(1), c.OptInt(2, 1)
	if c.err != nil {
		return c.err
	}
	last := 0
	if c.Arg(3).IsNil() {
		last = t.Len()
	} else {
		last = c.Int(3)
	}
	if c.err != nil || first > last {
		return c.err
	}
	n := last - first + 1
	if n <= 0 || n+c.Len() > maxResults {
		return c.Errorf("too many results to unpack")
	}
	if err := c.Step(n / 4); err != nil {
		return err
	}
	for i := first; i <= last; i++ {
		c.Push(t.GetInt(i))
	}
	return nil
}

func typeOf(c *Call) error {
	c.Push(c.thread.state.kinds[c.Any(1).Kind()])
	return c.err
}

func toString(c *Call) error {
	v := c.Any(1)
	if handler := c.thread.state.metamethod(v, metaToString); !handler.IsNil() {
		results, err := c.Call(handler, v)
		c.Push(append(results, Value{})[0])
		return err
	}
	switch v.Kind() {
	case String:
		c.Push(v)
	case Number:
		return c.pushText(FormatNumber(v.num))
	case Boolean:
		return c.pushText(strconv.FormatBool(v.Truth()))
	case Nil:
		return c.pushText("nil")
	case Userdata:
		return c.pushText("userdata: (nil)")
	default:
		return c.pushText(fmt.Sprintf("%s: 0x%012x", v.Kind(), c.objectID(v.ref)))
	}
	return c.err
}

// pushText charges for a new string and pushes it.
func (c *Call) pushText(s string) error {
	v, err := c.Meter.String(s)
	c.Push(v)
	return err
}

func toNumber(c *Call) error {
	base := c.OptInt(2, 10)
	if base == 10 {
		if n, ok := c.Convert(c.Any(1)); ok {
			c.Push(NumberOf(n))
		} else {
			c.Push(Value{})
		}
		return c.err
	}
	s := c.String(1)
	if c.err == nil && (base < 2 || base > 36) {
		c.ArgError(2, "base out of range")
	}
	if c.err != nil {
		return c.err
	}
	if err := c.Step(len(s) / 4); err != nil {
		return err
	}
	if n, ok := parseInteger(s, base); ok {
		c.Push(NumberOf(float64(n)))
	} else {
		c.Push(Value{})
	}
	return nil
}

// parseInteger parses s like C's strtoul, allowing surrounding spaces. A negative value wraps
// around.
func parseInteger(s string, base int) (n uint64, ok bool) {
	const spaces = " \f\n\r\t\v"
	s, _, _ = strings.Cut(s, "\x00")
	s = strings.Trim(s, spaces)
	negative := strings.HasPrefix(s, "-")
	if negative || strings.HasPrefix(s, "+") {
		s = s[1:]
	}
	if base == 16 && len(s) > 2 && strings.EqualFold(s[:2], "0x") {
		s = s[2:]
	}
	digits := "0123456789abcdefghijklmnopqrstuvwxyz"[:base]
	if strings.Trim(s, digits+strings.ToUpper(digits)) != "" { // ParseUint stops validating at an overflow
		return 0, false
	}
	n, err := strconv.ParseUint(s, base, 64)
	if err != nil && n == 0 {
		return 0, false
	}
	if negative && err == nil {
		n = -n
	}
	return n, true
}
