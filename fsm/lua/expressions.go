package lua

import "github.com/raftkv/raftkv/fsm/lua/syntax"

// expressions compiles list into consecutive registers. want is the number of values needed, or -1
// for all. It returns the number of values, or -1 if that is known only at run time.
func (c *compiler) expressions(list []syntax.Expression, want, line int) int {
	base := c.free
	for i, e := range list {
		rest := -1
		if want >= 0 {
			rest = max(want-i, 0)
		}
		if i == len(list)-1 && rest != 1 && c.multiValue(e, rest) {
			if rest < 0 {
				return -1
			}
			c.free = base + i
			for c.free < base+want {
				c.allocRegister()
			}
			return want
		}
		c.expression(e, c.allocRegister())
	}
	if n := len(list); want > n {
		first := c.allocRegister()
		for c.free < base+want {
			c.allocRegister()
		}
		c.emit(instruction{op: opNil, a: uint8(first), b: uint8(c.free - 1)}, line)
	}
	if want < 0 {
		return len(list)
	}
	c.free = base + want
	return want
}

// multiValue compiles a call or "..." for n values, or all values if n is -1. It returns false for
// any other expression.
func (c *compiler) multiValue(e syntax.Expression, n int) (ok bool) {
	switch e := e.(type) {
	case *syntax.Call:
		c.call(e, c.free, n)
		return true
	case *syntax.Variadic:
		c.reserve(c.free + max(n, 1))
		c.emit(instruction{op: opVariadic, a: uint8(c.free), b: uint8(n + 1)}, e.Line)
		return true
	}
	return false
}

// operand compiles e and returns the register that holds its value.
func (c *compiler) operand(e syntax.Expression) int { return c.operandIn(e, -1) }

// operandIn is like operand but compiles e into the given scratch register if it needs one. A
// scratch of -1 allocates a new register.
func (c *compiler) operandIn(e syntax.Expression, scratch int) int {
	if name, ok := simplify(e).(*syntax.Name); ok && name.Scope == syntax.LocalScope {
		return name.Index
	}
	if scratch < 0 {
		scratch = c.allocRegister()
	}
	c.expression(e, scratch)
	return scratch
}

// simplify strips parentheses from e. It also reduces "a and b" or "a or b" to b if a is a constant
// that makes the expression always yield b.
func simplify(e syntax.Expression) syntax.Expression {
	for {
		switch outer := e.(type) {
		case *syntax.Paren:
			e = outer.Inner
			continue
		case *syntax.Binary:
			k, ok := outer.Left.(*syntax.Constant)
			if ok && (outer.Op == "and" && isTrue(k) || outer.Op == "or" && !isTrue(k)) {
				e = outer.Right
				continue
			}
		}
		return e
	}
}

// expression compiles e so that its single value ends up in register dst.
func (c *compiler) expression(e syntax.Expression, dst int) {
	a, free := uint8(dst), c.free
	if !c.descend() {
		return
	}
	switch e := simplify(e).(type) {
	case *syntax.Constant:
		if e.Value == nil {
			c.emit(instruction{op: opNil, a: a, b: a}, c.lastLine())
		} else {
			c.emit(instruction{op: opConstant, a: a, d: c.constant(e.Value)}, c.lastLine())
		}
	case *syntax.Variadic:
		c.emit(instruction{op: opVariadic, a: a, b: 2}, e.Line)
	case *syntax.Name:
		c.name(e, dst)
	case *syntax.Index:
		object := c.operandIn(e.Object, c.scratch(dst))
		if key, ok := stringLiteral(e.Key); ok {
			c.emit(instruction{op: opField, a: a, b: uint8(object), d: c.constant(key)}, e.Line)
			break
		}
		c.emit(instruction{op: opIndex, a: a, b: uint8(object), c: uint8(c.operand(e.Key))}, e.Line)
	case *syntax.Call:
		c.oneResult(e, dst)
	case *syntax.Function:
		c.closure(e, dst)
	case *syntax.Binary:
		c.binary(e, dst)
	case *syntax.Unary:
		c.unary(e, dst)
	case *syntax.Table:
		c.table(e, dst)
	}
	c.depth--
	c.free = free
}

// scratch returns dst if it is usable as a scratch register, or -1 if it holds a local that the
// expression might still read.
func (c *compiler) scratch(dst int) int {
	if dst < c.active {
		return -1
	}
	return dst
}

func (c *compiler) name(e *syntax.Name, dst int) {
	a := uint8(dst)
	switch e.Scope {
	case syntax.LocalScope:
		if e.Index != dst {
			c.emit(instruction{op: opMove, a: a, b: uint8(e.Index)}, e.Line)
		}
	case syntax.UpvalueScope:
		c.emit(instruction{op: opUpvalue, a: a, b: uint8(e.Index)}, e.Line)
	default:
		c.emit(instruction{op: opGlobal, a: a, d: c.constant(e.Name)}, e.Line)
	}
}
