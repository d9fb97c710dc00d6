package lua

import "fmt"

// Native is a function in Go that scripts can call. It reads its arguments from the Call, and
// pushes its results. The methods for arguments remember the first mistake, as text like Lua's, and
// go on with a zero value: a Native looks at Err once it has them all, before it changes anything.
type Native func(c *Call) error

// Function is a function as a value: a closure of Lua or a Native.
type Function struct {
	self     object
	native   Native
	name     string
	proto    *Proto
	upvalues []*upvalue
	holds    []Value
	// step does the same for loops over tables, if that is possible.
	step func(t *Table, control Value) (key, value Value, ok bool)
}

const (
	functionSize = 160
	upvalueSize  = 64
)

// NewFunction returns a Native as a value. The name is for errors about arguments if Invoke calls it.
// A Native that has values of its own says so, because they are alive as long as it is.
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

// Call is one call of a Native. It is valid until the Native returns.
type Call struct {
	*Meter
	thread  *coroutine // nil in Invoke
	name    string
	args    []Value
	results []Value
	err     error
}

// Len is the number of arguments.
func (c *Call) Len() int { return len(c.args) }

// Arg returns argument i, counted from 1, or nil.
func (c *Call) Arg(i int) Value {
	if i > len(c.args) {
		return Value{}
	}
	return c.args[i-1]
}

// Err is the first mistake in the arguments.
func (c *Call) Err() error { return c.err }

// Push appends a result.
func (c *Call) Push(v Value) { c.results = append(c.results, v) }

// Table returns an argument that must be a table.
func (c *Call) Table(i int) *Table {
	t := c.Arg(i).Table()
	if t == nil {
		c.wrongType(i, "table")
	}
	return t
}

// String returns an argument that must be a string or a number.
func (c *Call) String(i int) string {
	s, ok := c.Arg(i).ToString()
	if !ok {
		c.wrongType(i, "string")
	}
	return s
}

// Number returns an argument that must be a number or a string that is one.
func (c *Call) Number(i int) float64 {
	n, ok := c.Convert(c.Arg(i))
	if !ok {
		c.wrongType(i, "number")
	}
	return n
}

// Int is Number, cut to an integer as C does on Intel's processors: what is too large becomes the
// smallest integer.
func (c *Call) Int(i int) int {
	n := c.Number(i)
	if n >= -1<<63 && n < 1<<63 {
		return int(n)
	}
	return -1 << 63
}

// OptInt is Int, or a default if the argument is nil or absent.
func (c *Call) OptInt(i, def int) int {
	if c.Arg(i).IsNil() {
		return def
	}
	return c.Int(i)
}

func (c *Call) wrongType(i int, want string) {
	got := "no value"
	if i <= len(c.args) {
		got = c.args[i-1].Kind().String()
	}
	c.WrongArg(i, want+" expected, got "+got)
}

// WrongArg remembers a mistake in argument i, and returns Err.
func (c *Call) WrongArg(i int, why string) error {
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

// calledAs is the name by which a script called the function. It is "?" if there is none.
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

// Errorf returns an error that begins with the position of the caller in the script, as luaL_error
// does.
func (c *Call) Errorf(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if c.thread == nil {
		return &Error{Value: StringOf(text)}
	}
	return c.thread.raise(StringOf(c.thread.where(1) + text))
}

// Fail returns an error without a position, as those that Lua itself raises in a Native.
func (c *Call) Fail(text string) error { return &Error{Value: StringOf(text)} }

// Call calls a function. The results are valid until the next Call.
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

// Less is the < of Lua.
func (c *Call) Less(a, b Value) (bool, error) {
	if c.thread == nil {
		is, _ := less(a, b)
		return is, nil
	}
	return c.thread.compare(opLess, a, b)
}

// Invoke calls a Native outside of any script.
func Invoke(m *Meter, f *Function, args ...Value) ([]Value, error) {
	c := &Call{Meter: m, name: f.name, args: args}
	if err := f.native(c); err != nil {
		return nil, err
	}
	return c.results, c.err
}
