package lua

import "math"

// meterInterval is how many instructions a loop may run before they are charged to the Meter.
const meterInterval = 1000

// run is the interpreter loop. It executes until the call depth drops below minDepth.
//
// Common cases are handled inline; everything else, such as arithmetic on strings, goes to operate.
// Steps are counted without a counter: a jump moves start by the same amount as pc, so pc-start is
// always the number of instructions executed since start was set.
func (t *coroutine) run(minDepth int) error {
	for t.depth >= minDepth {
		f := &t.frames[t.depth-1]
		p := f.fn.proto
		code, constants, r := p.code, p.constants, t.registers(f.base)
		i, pc := &code[f.pc], f.pc+1
		for start := f.pc; ; i, pc = &code[pc], pc+1 {
			a, b := &r[i.a], &r[i.b]
			switch i.op {
			case opMove:
				*a = *b
				continue
			case opConstant:
				*a = constants[i.d]
				continue
			case opUpvalue:
				*a = *f.fn.upvalues[i.b].value
				continue
			case opGlobal:
				if *a = t.state.Globals.Get(constants[i.d]); a.ref != nil {
					continue
				}
			case opField:
				if b.ref != nil && b.ref.table != nil {
					if v := b.ref.table.Get(constants[i.d]); v.ref != nil || b.ref.table.Meta == nil {
						*a = v
						continue
					}
				}
			case opIndex:
				if b.ref != nil && b.ref.table != nil {
					if v := b.ref.table.Get(r[i.c]); v.ref != nil || b.ref.table.Meta == nil {
						*a = v
						continue
					}
				}
			case opSetIndex:
				if a.ref != nil && a.ref.table != nil && a.ref.table.replace(*b, r[i.c]) {
					continue
				}
			case opAdd, opSubtract, opMultiply, opDivide, opModulo:
				if c := &r[i.c]; b.ref == &numberMark && c.ref == &numberMark && a.calculate(i.op-opAdd, b.num, c.num) {
					continue
				}
			case opAddConstant, opSubtractConstant, opMultiplyConstant, opDivideConstant, opModuloConstant:
				if b.ref == &numberMark && a.calculate(i.op-opAddConstant, b.num, constants[i.d].num) {
					continue
				}
			case opTest:
				if a.Truth() == (i.b != 0) {
					pc, start = pc+int(i.d), start+int(i.d)
				}
				continue
			case opEqual:
				if equal, decided := a.quickEqual(b); decided {
					if equal == (i.c != 0) {
						pc, start = pc+int(i.d), start+int(i.d)
					}
					continue
				}
			case opLess, opLessEqual:
				if a.ref == &numberMark && b.ref == &numberMark {
					if (a.num < b.num || i.op == opLessEqual && a.num == b.num) == (i.c != 0) {
						pc, start = pc+int(i.d), start+int(i.d)
					}
					continue
				}
			case opLoop:
				if step := r[i.a+2].num; step > 0 && a.num+step <= r[i.a+1].num || !(step > 0) && a.num+step >= r[i.a+1].num {
					a.num += step
					r[i.a+3] = *a
					pc, start = pc+int(i.d), start+int(i.d)
				}
				if pc-start < meterInterval {
					continue
				}
			case opJump:
				if pc, start = pc+int(i.d), start+int(i.d); pc-start < meterInterval {
					continue
				}
			}
			f.pc = pc
			if err := t.state.Meter.Step(pc - start); err != nil {
				return err
			}
			var err error
			if i.op == opCall && i.b != 0 {
				err = t.call(f.base+int(i.a), int(i.b)-1, int(i.c)-1)
			} else {
				err = t.operate(f, i, r)
			}
			if err != nil {
				return err
			}
			break
		}
	}
	return nil
}

// calculate is the fast path for the operators +, -, *, / and %. It stores the result in v, or
// returns false if the result is NaN, leaving that case to operate.
func (v *Value) calculate(op opcode, x, y float64) bool {
	switch op {
	case 0:
		x += y
	case 1:
		x -= y
	case 2:
		x *= y
	case 3:
		x /= y
	default:
		x -= float64(math.Floor(x/y) * y)
	}
	if math.IsNaN(x) {
		return false
	}
	v.ref, v.num = &numberMark, x
	return true
}

// quickEqual is the fast path for ==. decided is false if the slow path is needed: for tables,
// which may have a metamethod, and for long strings, whose comparison costs steps.
func (v *Value) quickEqual(o *Value) (equal, decided bool) {
	switch {
	case v.ref == o.ref:
		return v.ref != &numberMark || v.num == o.num, true
	case v.ref == nil || o.ref == nil || v.ref.kind != o.ref.kind:
		return false, true
	case v.ref.kind == String && len(v.ref.text) <= longText:
		return v.ref.text == o.ref.text, true
	}
	return false, false
}
