package lua

// describe names the value in a register as Lua's errors do, for example "global 'x'", or returns
// "". Like Lua, it finds the last instruction that set the register by scanning from the start of
// the function and following forward jumps.
func (f *frame) describe(m *Meter, register int) string {
	kind, name := f.variable(m, register, f.pc-1)
	if kind == "" {
		return ""
	}
	return kind + " '" + name + "'"
}

func (f *frame) variable(m *Meter, register, pc int) (kind, name string) {
	p := f.fn.proto
	if p == nil || register >= int(p.registers) || m.Step((len(p.locals)+pc)/4) != nil {
		return "", ""
	}
	for i := len(p.locals) - 1; i >= 0; i-- {
		if l := &p.locals[i]; int(l.register) == register && int(l.begin) <= pc && pc < int(l.end) {
			return "local", l.name
		}
	}
	last := p.setter(register, pc)
	if last < 0 {
		return "", ""
	}
	switch i := &p.code[last]; i.op {
	case opGlobal:
		return "global", p.constants[i.d].ref.text
	case opMove:
		if i.b < i.a {
			return f.variable(m, int(i.b), last)
		}
	case opUpvalue:
		return "upvalue", p.captures[i.b].Name
	case opField:
		return "field", p.constants[i.d].ref.text
	case opIndex:
		return "field", "?"
	case opMethod:
		if register == int(i.a) {
			return "method", p.constants[i.d].ref.text
		}
	}
	return "", ""
}

// setter returns the last instruction before pc that sets a register, or -1.
func (p *Proto) setter(register, pc int) int {
	last := -1
	for n := 0; n < pc; n++ {
		i := &p.code[n]
		if i.sets(register) {
			last = n
		}
		switch i.op {
		case opJump, opPrepare, opLoop, opTest, opEqual, opLess, opLessEqual:
			if target := n + 1 + int(i.d); i.d > 0 && target <= pc {
				n = target - 1
			}
		}
	}
	return last
}

// sets reports whether i writes the register. A test instruction counts as a write, so that error
// messages do not attribute the value of "a or b" to a variable.
func (i *instruction) sets(register int) bool {
	a := int(i.a)
	switch i.op {
	case opSetUpvalue, opSetGlobal, opSetIndex, opSetField, opStore, opJump, opEqual, opLess, opLessEqual, opReturn, opClose:
		return false
	case opNil:
		return a <= register && register <= int(i.b)
	case opMethod:
		return register == a || register == a+1
	case opCall, opTailCall, opVariadic:
		return register >= a
	case opIterate:
		return register >= a+2
	}
	return register == a
}
