package lua

import (
	"cmp"
	"errors"
	"strconv"
)

// Error is an error raised by a script. Its Value is usually a string that starts with a position.
type Error struct {
	Value Value
	// Source and Line locate the error as Redis does in its messages, for example "@user_script"
	// and 1. They are "=[C]" and -1 if no script function made the failing call.
	Source string
	Line   int
}

// Error returns the value as text, or a description of its type.
func (e *Error) Error() string {
	if s, ok := e.Value.ToString(); ok {
		return s
	}
	return "(error object is a " + e.Value.Kind().String() + " value)"
}

// errYield unwinds a coroutine that has yielded.
var errYield = errors.New("coroutine yields")

// textErrorInHandler is the error value raised when an error handler itself fails.
var textErrorInHandler = Constant("error in error handling")

// errorCost is the fixed cost of an error in steps.
const errorCost = 30

// raise returns an error raised by the running function. It charges for the message, which may
// quote a script string of any length and which pcall can hand back to the script.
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

// nativeError converts an error returned by a Native to a script error.
func (t *coroutine) nativeError(err error) error {
	switch e := err.(type) {
	case LimitError:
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

// fail returns a VM error, prefixed with the position of the running function unless that is a
// Native.
func (t *coroutine) fail(message string) error { return t.raise(StringOf(t.where(0) + message)) }

// typeError returns the error for applying operation to v. register is the register that holds v,
// or -1 if there is none.
func (t *coroutine) typeError(operation string, v Value, register int) error {
	name := ""
	if register >= 0 && t.depth > 0 {
		name = t.frames[t.depth-1].describe(t.state.Meter, register)
	}
	if name == "" {
		return t.fail("attempt to " + operation + " a " + v.Kind().String() + " value")
	}
	return t.fail("attempt to " + operation + " " + name + " (a " + v.Kind().String() + " value)")
}

func (t *coroutine) compareError(a, b Value) error {
	if x, y := a.Kind().String(), b.Kind().String(); x != y {
		return t.fail("attempt to compare " + x + " with " + y)
	}
	return t.fail("attempt to compare two " + a.Kind().String() + " values")
}

// where returns the position prefix for the function at level, or "" if it has none.
func (t *coroutine) where(level int) string {
	f := t.level(level)
	if f == nil || f.fn.proto == nil {
		return ""
	}
	return f.fn.proto.source + ":" + strconv.Itoa(f.line()) + ": "
}

// level returns the frame n levels up the call stack, where 0 is the running function. It returns
// nil if there is no such frame or a tail call replaced it.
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

// line returns the current line of a script function.
func (f *frame) line() int { return int(f.fn.proto.lines[max(f.pc-1, 0)]) }
