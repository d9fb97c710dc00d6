package lua

import "fmt"

// Native is a Go function that scripts can call. It reads arguments from the Call and pushes its
// results. The argument accessors record the first error and return a zero value, so a Native must
// check Err after reading its arguments and before any side effect.
type Native func(c *Call) error

// Function is a Lua closure or a Native.
type Function struct {
	self     object
	native   Native
	name     string
	proto    *Proto
	upvalues []*upvalue
	holds    []Value
	// step, if set, is a fast path for using the function as a table iterator.
	step func(t *Table, control Value) (key, value Value, ok bool)
}

const (
	functionSize = 160
	upvalueSize  = 64
)

// NewFunction wraps a Native as a value. name appears in argument errors when the function is
// called through Invoke. holds lists the values that n references, so that they count as live
// memory.
func NewFunction(name string, n Native, holds ...Value) Value {
	f := &Function{native: n, name: name, holds: holds}
	f.self = object{kind: FunctionKind, fn: f}
	return Value{ref: &f.self}
}

func newClosure(p *Proto) *Function {
	f := &Function{proto: p}
	f.self = object{kind: FunctionKind, fn: f}
	return f
}

// Call is the context of one Native call. It is valid until the Native returns.
type Call struct {
	*Meter
	thread  *coroutine // nil if called through Invoke
	name    string
	args    []Value
	results []Value
	err     error
}

// Len returns the number of arguments.
func (c *Call) Len() int { return len(c.args) }

// Arg returns argument i (one-based), or nil if it is absent.
func (c *Call) Arg(i int) Value {
	if i > len(c.args) {
		return Value{}
	}
	return c.args[i-1]
}

// Err returns the first argument error.
func (c *Call) Err() error { return c.err }

// Push appends a result.
func (c *Call) Push(v Value) { c.results = append(c.results, v) }

// Table returns argument i, which must be a table.
func (c *Call) Table(i int) *Table {
	t := c.Arg(i).Table()
	if t == nil {
		c.TypeError(i, "table")
	}
	return t
}

// String returns argument i, which must be a string or number.
func (c *Call) String(i int) string {
	s, ok := c.Arg(i).ToString()
	if !ok {
		c.TypeError(i, "string")
	}
	return s
}

// Number returns argument i, which must be a number or a numeric string.
func (c *Call) Number(i int) float64 {
	n, ok := c.Convert(c.Arg(i))
	if !ok {
		c.TypeError(i, "number")
	}
	return n
}

// Int is like Number but truncates as C does on x86, where out-of-range values become the minimum
// integer.
func (c *Call) Int(i int) int {
	n := c.Number(i)
	if n >= -1<<63 && n < 1<<63 {
		return int(n)
	}
	return -1 << 63
}

// OptInt is like Int but returns the default def if the argument is nil or absent.
func (c *Call) OptInt(i, def int) int {
	if c.Arg(i).IsNil() {
		return def
	}
	return c.Int(i)
}

// TypeError records that argument i is not of the wanted type.
func (c *Call) TypeError(i int, want string) {
	got := "no value"
	if i <= len(c.args) {
		got = c.args[i-1].Kind().String()
	}
	c.ArgError(i, want+" expected, got "+got)
}

// ArgError records that argument i is invalid, unless an error is already recorded. It returns the
// recorded error.
func (c *Call) ArgError(i int, why string) error {
	if c.err != nil {
		return c.err
	}
	kind, name := c.calledAs()
	if kind == "method" {
		if i--; i == 0 {
			c.err = c.Errorf("calling '%s' on bad self (%s)", name, why)
			return c.err
		}
	}
	c.err = c.Errorf("bad argument #%d to '%s' (%s)", i, name, why)
	return c.err
}

// calledAs returns the name under which the script called the function, or "?".
func (c *Call) calledAs() (kind, name string) {
	if c.thread == nil {
		return "", c.name
	}
	if f := c.thread.level(1); f != nil && f.fn.proto != nil {
		switch i := &f.fn.proto.code[f.pc-1]; i.op {
		case opCall, opTailCall, opIterate:
			kind, name = f.variable(c.Meter, int(i.a), f.pc-1)
		}
	}
	if kind == "" {
		name = "?"
	}
	return kind, name
}

// Errorf returns an error prefixed with the caller's position in the script, like luaL_error.
func (c *Call) Errorf(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if c.thread == nil {
		return &Error{Value: StringOf(text)}
	}
	return c.thread.raise(StringOf(c.thread.where(1) + text))
}

// Fail returns an error without a position, like the errors that the Lua core raises inside a C
// function.
func (c *Call) Fail(text string) error { return &Error{Value: StringOf(text)} }

// Call calls f. The results are valid until the next Call.
func (c *Call) Call(f Value, args ...Value) ([]Value, error) {
	if c.thread == nil {
		if fn := f.Function(); fn != nil && fn.native != nil {
			return Invoke(c.Meter, fn, args...)
		}
		return nil, c.Errorf("attempt to call a %s value", f.Kind())
	}
	at, err := c.thread.invoke(f, -1, args...)
	if err != nil {
		return nil, err
	}
	return c.thread.stack[at:c.thread.top], nil
}

// Index evaluates table[key], which may call a metamethod.
func (c *Call) Index(table, key Value) (Value, error) {
	if c.thread == nil {
		return table.Table().Get(key), nil
	}
	return c.thread.index(table, key, -1)
}

// Less evaluates a < b.
func (c *Call) Less(a, b Value) (bool, error) {
	if c.thread == nil {
		is, _ := less(a, b)
		return is, nil
	}
	return c.thread.compare(opLess, a, b)
}

// Invoke calls a Native outside any script.
func Invoke(m *Meter, f *Function, args ...Value) ([]Value, error) {
	c := &Call{Meter: m, name: f.name, args: args}
	if err := f.native(c); err != nil {
		return nil, err
	}
	return c.results, c.err
}
