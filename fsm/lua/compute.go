package lua

import (
	"math"
	"strings"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// compute executes an operator instruction.
func (t *coroutine) compute(f *frame, i *instruction, r *[window]Value) error {
	switch i.op {
	case opAdd, opSubtract, opMultiply, opDivide, opModulo, opPower:
		return t.arithmetic(i, i.op, r[i.b], r[i.c])
	case opAddConstant, opSubtractConstant, opMultiplyConstant, opDivideConstant, opModuloConstant, opPowerConstant:
		return t.arithmetic(i, i.op-opAddConstant+opAdd, r[i.b], f.fn.proto.constants[i.d])
	case opNegate:
		return t.arithmetic(i, opNegate, r[i.b], r[i.b])
	case opLength:
		return t.length(i, r[i.b])
	case opConcat:
		v, err := t.concat(f.base+int(i.b), f.base+int(i.c))
		if err == nil {
			t.set(i.a, v)
		}
		return err
	case opEqual, opLess, opLessEqual:
		is, err := t.compare(i.op, r[i.a], r[i.b])
		if err == nil && is == (i.c != 0) {
			t.frames[t.depth-1].pc += int(i.d)
		}
		return err
	}
	return nil // a jump that left the fast path only to charge its steps
}

func (t *coroutine) arithmetic(i *instruction, op opcode, a, b Value) error {
	x, isNumber := t.state.Meter.Convert(a)
	y, both := t.state.Meter.Convert(b)
	if isNumber && both {
		if op == opPower {
			t.state.Meter.Step(powerCost)
		}
		t.set(i.a, NumberOf(calculate(op, x, y)))
		return nil
	}
	event := metaNegate
	if op != opNegate {
		event = metaOperators[op-opAdd]
	}
	handler := t.state.metamethod(a, event)
	if handler.IsNil() {
		handler = t.state.metamethod(b, event)
	}
	if handler.IsNil() {
		if isNumber {
			return t.typeError("perform arithmetic on", b, int(i.c))
		}
		return t.typeError("perform arithmetic on", a, int(i.b))
	}
	at, err := t.invoke(handler, 1, a, b)
	if err == nil {
		t.set(i.a, t.stack[at])
	}
	return err
}

// powerCost is the cost of the ^ operator in steps.
const powerCost = 30

// calculate applies an arithmetic operator. A NaN result has the x86 bit pattern on every
// architecture.
func calculate(op opcode, x, y float64) (n float64) {
	switch op {
	case opAdd:
		n = x + y
	case opSubtract:
		n = x - y
	case opMultiply:
		n = x * y
	case opDivide:
		n = x / y
	case opModulo:
		n = x - float64(math.Floor(x/y)*y)
	case opPower:
		return Pow(x, y)
	default:
		return -x
	}
	switch {
	case !math.IsNaN(n):
		return n
	case math.IsNaN(x):
		return x
	case math.IsNaN(y):
		return y
	}
	return math.Float64frombits(0xfff8000000000000)
}

func (t *coroutine) length(i *instruction, v Value) error {
	if s, ok := v.Text(); ok {
		t.set(i.a, NumberOf(float64(len(s))))
		return nil
	}
	if table := v.Table(); table != nil {
		t.set(i.a, NumberOf(float64(table.Len())))
		return nil
	}
	return t.typeError("get length of", v, int(i.b))
}

// concat concatenates stack[first] through stack[last], right to left.
func (t *coroutine) concat(first, last int) (Value, error) {
	for last > first {
		a, b := t.stack[last-1], t.stack[last]
		if concatenable(a) && concatenable(b) {
			from := last - 1
			for from > first && concatenable(t.stack[from-1]) {
				from--
			}
			s, err := t.join(t.stack[from : last+1])
			if err != nil {
				return Value{}, err
			}
			last = from
			t.stack[last] = s
			continue
		}
		handler := t.state.metamethod(a, metaConcat)
		if handler.IsNil() {
			handler = t.state.metamethod(b, metaConcat)
		}
		if handler.IsNil() {
			if concatenable(a) {
				return Value{}, t.typeError("concatenate", b, last-t.frameBase())
			}
			return Value{}, t.typeError("concatenate", a, last-1-t.frameBase())
		}
		at, err := t.invoke(handler, 1, a, b)
		if err != nil {
			return Value{}, err
		}
		last--
		t.stack[last] = t.stack[at]
	}
	return t.stack[first], nil
}

func concatenable(v Value) bool {
	return v.ref != nil && (v.ref.kind == String || v.ref.kind == Number)
}

func (t *coroutine) join(values []Value) (Value, error) {
	total := 0
	for i, v := range values {
		if n, ok := v.Number(); ok {
			values[i] = t.state.Meter.text(FormatNumber(n))
		}
		total += len(values[i].ref.text)
	}
	if err := t.state.Meter.Text(total); err != nil {
		return Value{}, err
	}
	if len(values) == 2 && total <= bigcopy.Chunk {
		return t.state.Meter.text(values[0].ref.text + values[1].ref.text), nil
	}
	var joined strings.Builder
	joined.Grow(total)
	for _, v := range values {
		bigcopy.Write(&joined, v.ref.text)
	}
	return t.state.Meter.text(joined.String()), nil
}

// compare evaluates ==, < or <=, including metamethods.
func (t *coroutine) compare(op opcode, a, b Value) (bool, error) {
	t.state.Meter.chargeCompare(a, b)
	switch op {
	case opEqual:
		if a.Equal(b) {
			return true, nil
		}
		return t.callComparison(metaEqual, a, b)
	case opLess:
		if is, ok := less(a, b); ok {
			return is, nil
		}
		if !t.comparable(metaLess, a, b) {
			return false, t.compareError(a, b)
		}
		return t.callComparison(metaLess, a, b)
	}
	if is, ok := less(b, a); ok {
		return !is && !isNaN(a) && !isNaN(b), nil
	}
	if t.comparable(metaLessEqual, a, b) {
		return t.callComparison(metaLessEqual, a, b)
	}
	if !t.comparable(metaLess, a, b) {
		return false, t.compareError(a, b)
	}
	is, err := t.callComparison(metaLess, b, a)
	return !is, err
}

func isNaN(v Value) bool { return v.ref == &numberMark && math.IsNaN(v.num) }

// less compares two numbers or two strings. ok is false for other types.
func less(a, b Value) (is, ok bool) {
	if a.ref == nil || b.ref == nil {
		return false, false
	}
	switch {
	case a.ref.kind == Number && b.ref.kind == Number:
		return a.num < b.num, true
	case a.ref.kind == String && b.ref.kind == String:
		return a.ref.text < b.ref.text, true
	}
	return false, false
}

// comparable reports whether a and b share the metamethod for event.
func (t *coroutine) comparable(event Value, a, b Value) bool {
	if a.Kind() != b.Kind() {
		return false
	}
	handler := t.state.metamethod(a, event)
	return !handler.IsNil() && handler.Equal(t.state.metamethod(b, event))
}

// callComparison calls the comparison metamethod shared by a and b. It returns false if there is
// none.
func (t *coroutine) callComparison(event Value, a, b Value) (bool, error) {
	if !t.comparable(event, a, b) {
		return false, nil
	}
	at, err := t.invoke(t.state.metamethod(a, event), 1, a, b)
	return err == nil && t.stack[at].Truth(), err
}
