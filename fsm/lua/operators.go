package lua

import "github.com/raftkv/raftkv/fsm/lua/syntax"

// arithmetic returns the opcode of an arithmetic operator.
func arithmetic(operator string) opcode {
	switch operator {
	case "+":
		return opAdd
	case "-":
		return opSubtract
	case "*":
		return opMultiply
	case "/":
		return opDivide
	case "%":
		return opModulo
	}
	return opPower
}

func (c *compiler) binary(e *syntax.Binary, dst int) {
	switch e.Op {
	case "and", "or":
		c.logical(e, dst)
	case "==", "~=", "<", "<=", ">", ">=":
		c.boolean(e, dst)
	case "..":
		c.concat(e, dst)
	default:
		c.arithmetic(e, dst)
	}
}

func (c *compiler) arithmetic(e *syntax.Binary, dst int) {
	i := instruction{op: arithmetic(e.Op), a: uint8(dst)}
	if n, ok := numeral(e.Left); ok {
		// Lua adds the left constant only after compiling the right operand. The order matters if a
		// function has both 0 and -0, because the first one added represents both.
		i.c = uint8(c.operand(e.Right))
		i.b = uint8(c.allocRegister())
		c.emit(instruction{op: opConstant, a: i.b, d: c.constant(n)}, e.Line)
	} else if n, ok := numeral(e.Right); ok {
		i.b = uint8(c.operandIn(e.Left, c.scratch(dst)))
		i.op += opAddConstant - opAdd
		i.d = c.constant(n)
	} else {
		i.b = uint8(c.operandIn(e.Left, c.scratch(dst)))
		i.c = uint8(c.operand(e.Right))
	}
	c.emit(i, e.Line)
}

// numeral returns the value of a number literal.
func numeral(e syntax.Expression) (float64, bool) {
	if k, ok := simplify(e).(*syntax.Constant); ok {
		n, ok := k.Value.(float64)
		return n, ok
	}
	return 0, false
}

func (c *compiler) concat(e *syntax.Binary, dst int) {
	first := c.free
	for {
		c.expression(e.Left, c.allocRegister())
		next, ok := e.Right.(*syntax.Binary)
		if !ok || next.Op != ".." {
			break
		}
		e = next
	}
	last := c.allocRegister()
	c.expression(e.Right, last)
	c.emit(instruction{op: opConcat, a: uint8(dst), b: uint8(first), c: uint8(last)}, e.Line)
}

func (c *compiler) unary(e *syntax.Unary, dst int) {
	op := opLength
	switch e.Op {
	case "not":
		c.boolean(e, dst)
		return
	case "-":
		op = opNegate
	}
	c.emit(instruction{op: op, a: uint8(dst), b: uint8(c.operandIn(e.Operand, c.scratch(dst)))}, e.Line)
}

// boolean compiles a condition into a true or false value.
func (c *compiler) boolean(e syntax.Expression, dst int) {
	yes := c.condition(e, true)
	c.emit(instruction{op: opConstant, a: uint8(dst), d: c.constant(false)}, c.lastLine())
	end := c.jump(c.lastLine())
	c.patchHere(yes...)
	c.emit(instruction{op: opConstant, a: uint8(dst), d: c.constant(true)}, c.lastLine())
	c.patchHere(end)
}

// logical compiles "and" or "or" as a value.
func (c *compiler) logical(e *syntax.Binary, dst int) {
	work := dst
	if left, ok := e.Left.(*syntax.Name); dst < c.active && !(ok && left.Scope == syntax.LocalScope && left.Index == dst) {
		work = c.allocRegister() // the right operand may read the variable
	}
	ends, rest := c.shortCircuit(e.Left, work, e.Op == "or")
	c.patchHere(rest...)
	c.expression(e.Right, work)
	c.patchHere(ends...)
	if work != dst {
		c.emit(instruction{op: opMove, a: uint8(dst), b: uint8(work)}, c.lastLine())
	}
}

// shortCircuit compiles e into register dst. If the value's truthiness equals want, the generated
// code takes one of the jumps in ends, with the value in dst. Otherwise it discards the value, and
// either falls through or takes one of the jumps in rest.
func (c *compiler) shortCircuit(e syntax.Expression, dst int, want bool) (ends, rest []int) {
	if !c.descend() {
		return nil, nil
	}
	defer func() { c.depth-- }()
	e = simplify(e)
	if b, ok := e.(*syntax.Binary); ok && (b.Op == "and" || b.Op == "or") {
		if (b.Op == "or") == want {
			ends, rest = c.shortCircuit(b.Left, dst, want)
			c.patchHere(rest...)
		} else {
			rest = c.condition(b.Left, !want)
			ends, more := c.shortCircuit(b.Right, dst, want)
			return ends, append(rest, more...)
		}
		more, rest := c.shortCircuit(b.Right, dst, want)
		return append(ends, more...), rest
	}
	if isCondition(e) {
		// As in Lua, emit the deciding jump first. Error messages follow that jump to find the
		// value's name.
		decided := c.condition(e, want)
		rest = []int{c.jump(c.lastLine())}
		c.patchHere(decided...)
		c.emit(instruction{op: opConstant, a: uint8(dst), d: c.constant(want)}, c.lastLine())
		return []int{c.jump(c.lastLine())}, rest
	}
	c.expression(e, dst)
	return []int{c.emit(instruction{op: opTest, a: uint8(dst), b: bit(want)}, c.lastLine())}, nil
}

func isTrue(k *syntax.Constant) bool { return k.Value != nil && k.Value != false }

// isCondition reports whether e always yields a boolean.
func isCondition(e syntax.Expression) bool {
	switch e := e.(type) {
	case *syntax.Unary:
		return e.Op == "not"
	case *syntax.Binary:
		switch e.Op {
		case "==", "~=", "<", "<=", ">", ">=":
			return true
		}
	}
	return false
}

// condition compiles e as a test. The returned jumps are taken if the truthiness of e equals want;
// otherwise control falls through.
func (c *compiler) condition(e syntax.Expression, want bool) (jumps []int) {
	if !c.descend() {
		return nil
	}
	free := c.free
	defer func() { c.free = free; c.depth-- }()
	e = simplify(e)
	switch e := e.(type) {
	case *syntax.Constant:
		if isTrue(e) != want {
			return nil
		}
		return []int{c.jump(c.lastLine())}
	case *syntax.Unary:
		if e.Op == "not" {
			return c.condition(e.Operand, !want)
		}
	case *syntax.Binary:
		switch e.Op {
		case "and", "or":
			if (e.Op == "or") == want {
				return append(c.condition(e.Left, want), c.condition(e.Right, want)...)
			}
			skip := c.condition(e.Left, !want)
			jumps = c.condition(e.Right, want)
			c.patchHere(skip...)
			return jumps
		case "==", "~=", "<", "<=", ">", ">=":
			return []int{c.compare(e, want)}
		}
	}
	return []int{c.emit(instruction{op: opTest, a: uint8(c.operand(e)), b: bit(want)}, c.lastLine())}
}

func (c *compiler) compare(e *syntax.Binary, want bool) int {
	i := instruction{op: opEqual, a: uint8(c.operand(e.Left)), b: uint8(c.operand(e.Right)), c: bit(want)}
	switch e.Op {
	case "~=":
		i.c = bit(!want)
	case "<":
		i.op = opLess
	case "<=":
		i.op = opLessEqual
	case ">":
		i.op, i.a, i.b = opLess, i.b, i.a
	case ">=":
		i.op, i.a, i.b = opLessEqual, i.b, i.a
	}
	return c.emit(i, e.Line)
}

func bit(b bool) uint8 {
	if b {
		return 1
	}
	return 0
}

// closure compiles a function expression.
func (c *compiler) closure(e *syntax.Function, dst int) {
	inner := compiler{file: c.file, source: c.source}
	p, err := inner.function(e.Chunk)
	if err != nil && c.err == nil {
		c.err = err
	}
	for _, u := range p.captures {
		if u.Local {
			c.capture(u.Index)
		}
	}
	c.proto.protos = append(c.proto.protos, p)
	c.emit(instruction{op: opFunction, a: uint8(dst), d: int32(len(c.proto.protos) - 1)}, e.Chunk.End)
}

// oneResult compiles a call for its first result.
func (c *compiler) oneResult(e *syntax.Call, dst int) {
	base := c.free
	if dst == c.free-1 && dst >= c.active {
		base = dst // call in place
	}
	c.call(e, base, 1)
	if base != dst {
		c.emit(instruction{op: opMove, a: uint8(dst), b: uint8(base)}, e.Line)
	}
}

// call compiles a call with the function in register base, where the results also start. n is the
// number of results, or -1 for all.
func (c *compiler) call(e *syntax.Call, base, n int) {
	c.free = base
	c.allocRegister()
	if e.Method != "" {
		object := c.operandIn(e.Function, base)
		c.emit(instruction{op: opMethod, a: uint8(base), b: uint8(object), d: c.constant(e.Method)}, e.MethodLine)
		c.allocRegister()
	} else {
		c.expression(e.Function, base)
	}
	args := c.expressions(e.Args, -1, e.Line)
	if args >= 0 {
		args = c.free - base - 1
	}
	c.emit(instruction{op: opCall, a: uint8(base), b: uint8(args + 1), c: uint8(n + 1)}, e.Line)
	c.reserve(base + max(n, 1))
	c.free = base
}

// constructorBatch is the number of table constructor items that Lua stores at once. It can affect
// iteration order.
const constructorBatch = 50

func (c *compiler) table(e *syntax.Table, dst int) {
	work := dst
	if dst < c.free-1 || dst < c.active { // the items need the registers that follow the table
		work = c.allocRegister()
	}
	begin := c.emit(instruction{op: opTable, a: uint8(work)}, e.Line)
	elements, stored, others := 0, 0, 0
	for n, item := range e.Items {
		if elements-stored == constructorBatch {
			c.store(work, stored, constructorBatch, e.Line)
			stored = elements
		}
		if item.Key != nil {
			c.pair(item, work)
			others++
			continue
		}
		if n == len(e.Items)-1 && c.multiValue(item.Value, -1) {
			c.store(work, stored, -1, e.Line)
			stored = elements // Lua does not presize for a multi-value tail
			break
		}
		c.expression(item.Value, c.allocRegister())
		elements++
	}
	if elements > stored {
		c.store(work, stored, elements-stored, e.Line)
	}
	i := &c.proto.code[begin]
	i.b, i.c = encodeSize(elements), encodeSize(others)
	if work != dst {
		c.emit(instruction{op: opMove, a: uint8(dst), b: uint8(work)}, e.Line)
	}
}

// store emits an opStore of n items, or of all values up to the stack top if n is -1.
func (c *compiler) store(table, stored, n, line int) {
	c.emit(instruction{op: opStore, a: uint8(table), b: uint8(n + 1), d: int32(stored)}, line)
	c.free = table + 1
}

func (c *compiler) pair(item syntax.Item, table int) {
	free := c.free
	i := instruction{op: opSetField, a: uint8(table)}
	if key, ok := stringLiteral(item.Key); ok {
		i.d = c.constant(key)
	} else {
		i.op, i.b = opSetIndex, uint8(c.operand(item.Key))
	}
	i.c = uint8(c.operand(item.Value))
	c.emit(i, item.Line)
	c.free = free
}

// encodeSize encodes a table size hint as a floating-point byte, rounding up like luaO_int2fb. The
// rounding can affect iteration order.
func encodeSize(n int) uint8 {
	exponent := 0
	for n >= 16 {
		n = (n + 1) / 2
		exponent++
	}
	if n < 8 {
		return uint8(n)
	}
	return uint8((exponent+1)<<3 | (n - 8))
}

// decodeSize is the inverse of encodeSize.
func decodeSize(s uint8) int {
	if s < 8 {
		return int(s)
	}
	return int(s&7+8) << (s>>3 - 1)
}
