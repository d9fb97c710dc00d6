package lua

import (
	"cmp"
	"errors"
	"strconv"
)

// Error is what a script raised: any value, most often a string that begins with a position.
type Error struct {
	Value Value
	// Source and Line say where the script was, as Redis finds it for its own texts: "@user_script" and
	// 1. If no function of a script called what failed, they are "=[C]" and -1.
	Source string
	Line   int
}

// Error is the value as text, if it has one.
func (e *Error) Error() string {
	if s, ok := e.Value.ToString(); ok {
		return s
	}
	return "(error object is a " + e.Value.Kind().String() + " value)"
}

// errYield ends the run of a coroutine that goes on later.
var errYield = errors.New("coroutine yields")

// textHandling is the error of those who raise errors while errors are handled.
var textHandling = Constant("error in error handling")

// errorCost is what an error takes besides its text, in steps.
const errorCost = 30

// raise returns an error with a value, raised by the running function. Its text may quote any
// string of the script, and pcall hands it back. So all errors pay for it here.
func (t *coroutine) raise(v Value) error {
	text, _ := v.Text()
	if err := cmp.Or(t.state.Meter.Step(errorCost+len(text)/16), t.state.Meter.Text(len(text))); err != nil {
		return err
	}
	e := &Error{Value: v, Source: "=[C]", Line: -1}
	f := t.level(0)
	if f != nil && f.fn.proto == nil {
		f = t.level(1)
	}
	if f != nil && f.fn.proto != nil {
		e.Source, e.Line = f.fn.proto.name, f.line()
	}
	return e
}

// raised is the error of a Native as an error of the script.
func (t *coroutine) raised(err error) error {
	switch e := err.(type) {
	case Limit:
		return e
	case *Error:
		if e.Line != 0 {
			return e
		}
		return t.raise(e.Value)
	}
	if err == errYield {
		t.depth--
		return err
	}
	return t.raise(StringOf(err.Error()))
}

// fail returns an error of the machine itself. Its position is that of the running function, unless
// that is a Native.
func (t *coroutine) fail(message string) error { return t.raise(StringOf(t.where(0) + message)) }

// cannot says that a value has the wrong type for an operation. register is where it is, or -1.
func (t *coroutine) cannot(operation string, v Value, register int) error {
	name := ""
	if register >= 0 && t.depth > 0 {
		name = t.frames[t.depth-1].describe(t.state.Meter, register)
	}
	if name == "" {
		return t.fail("attempt to " + operation + " a " + v.Kind().String() + " value")
	}
	return t.fail("attempt to " + operation + " " + name + " (a " + v.Kind().String() + " value)")
}

func (t *coroutine) incomparable(a, b Value) error {
	if x, y := a.Kind().String(), b.Kind().String(); x != y {
		return t.fail("attempt to compare " + x + " with " + y)
	}
	return t.fail("attempt to compare two " + a.Kind().String() + " values")
}

// where is the position of a function as errors begin with it, or "" if it has none.
func (t *coroutine) where(level int) string {
	f := t.level(level)
	if f == nil || f.fn.proto == nil {
		return ""
	}
	return f.fn.proto.source + ":" + strconv.Itoa(f.line()) + ": "
}

// level returns a running function: 0 is the last that was called, 1 its caller. It is nil for one
// that has gone by a tail call, and if there is none.
func (t *coroutine) level(n int) *frame {
	t.state.Meter.Step(min(n, t.depth) / 8)
	for i := t.depth - 1; i >= 0; i-- {
		if n == 0 {
			return &t.frames[i]
		}
		n -= 1 + t.frames[i].tails
		if n < 0 {
			return nil
		}
	}
	return nil
}

// line is where a function of a script is.
func (f *frame) line() int { return int(f.fn.proto.lines[max(f.pc-1, 0)]) }
