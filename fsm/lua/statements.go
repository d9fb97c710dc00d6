package lua

import "github.com/raftkv/raftkv/fsm/lua/syntax"

func (c *compiler) statements(list []syntax.Statement) {
	for _, s := range list {
		c.statement(s)
		c.free = c.active
	}
}

func (c *compiler) statement(s syntax.Statement) {
	switch s := s.(type) {
	case *syntax.Local:
		c.local(s)
	case *syntax.Assign:
		c.assign(s)
	case *syntax.CallStatement:
		c.call(s.Call, c.free, 0)
	case *syntax.Do:
		b := c.enter(false)
		c.statements(s.Body)
		c.leave(b, c.lastLine())
	case *syntax.While:
		c.while(s)
	case *syntax.Repeat:
		c.repeat(s)
	case *syntax.If:
		c.ifStatement(s)
	case *syntax.NumericFor:
		c.numericFor(s)
	case *syntax.GenericFor:
		c.genericFor(s)
	case *syntax.Return:
		c.returnStatement(s)
	case *syntax.Break:
		b := c.block
		for !b.loop {
			b = b.outer
		}
		b.breaks = append(b.breaks, c.jump(s.Line))
	}
}

func (c *compiler) lastLine() int {
	if n := len(c.proto.lines); n > 0 {
		return int(c.proto.lines[n-1])
	}
	return c.proto.line
}

func (c *compiler) local(s *syntax.Local) {
	if s.Function { // the function can refer to itself
		c.declare(s.Names...)
		c.free = c.active
		c.expression(s.Values[0], c.active-1)
		return
	}
	c.expressions(s.Values, len(s.Names), s.Line)
	c.declare(s.Names...)
}

func (c *compiler) assign(s *syntax.Assign) {
	if len(s.Targets) == 1 && len(s.Values) == 1 {
		if name, ok := s.Targets[0].(*syntax.Name); ok && name.Scope == syntax.LocalScope {
			c.expression(s.Values[0], name.Index)
			return
		}
		place := c.target(s.Targets[0], false)
		place.store(c, c.operand(s.Values[0]), s.Line)
		return
	}
	places := make([]lvalue, len(s.Targets))
	for i, t := range s.Targets {
		places[i] = c.target(t, true)
	}
	first := c.free
	c.expressions(s.Values, len(s.Targets), s.Line)
	for i := len(places) - 1; i >= 0; i-- {
		places[i].store(c, first+i, s.Line)
	}
}

// lvalue is an assignment target, represented as a store instruction whose source register is not
// yet set.
type lvalue struct {
	instruction
	line int
}

// target compiles the table and key of an assignment target. In a multiple assignment they are
// copied, because the statement may modify the variables that hold them.
func (c *compiler) target(e syntax.Expression, copies bool) lvalue {
	operand := c.operand
	if copies {
		operand = func(e syntax.Expression) int {
			r := c.allocRegister()
			c.expression(e, r)
			return r
		}
	}
	switch e := e.(type) {
	case *syntax.Name:
		switch e.Scope {
		case syntax.LocalScope:
			return lvalue{instruction{op: opMove, a: uint8(e.Index)}, e.Line}
		case syntax.UpvalueScope:
			return lvalue{instruction{op: opSetUpvalue, b: uint8(e.Index)}, e.Line}
		}
		return lvalue{instruction{op: opSetGlobal, d: c.constant(e.Name)}, e.Line}
	case *syntax.Index:
		object := operand(e.Object)
		if key, ok := stringLiteral(e.Key); ok {
			return lvalue{instruction{op: opSetField, a: uint8(object), d: c.constant(key)}, e.Line}
		}
		return lvalue{instruction{op: opSetIndex, a: uint8(object), b: uint8(operand(e.Key))}, e.Line}
	}
	return lvalue{}
}

func (p lvalue) store(c *compiler, value, line int) {
	i := p.instruction
	switch i.op {
	case opMove:
		i.b = uint8(value)
	case opSetField, opSetIndex:
		i.c = uint8(value)
	default:
		i.a = uint8(value)
	}
	c.emit(i, line)
}

// stringLiteral returns the value of a string literal.
func stringLiteral(e syntax.Expression) (string, bool) {
	if k, ok := e.(*syntax.Constant); ok {
		s, ok := k.Value.(string)
		return s, ok
	}
	return "", false
}

func (c *compiler) while(s *syntax.While) {
	start := len(c.proto.code)
	loop := c.enter(true)
	exits := c.condition(s.Condition, false)
	c.free = c.active
	body := c.enter(false)
	c.statements(s.Body)
	c.leave(body, c.lastLine())
	c.jumpTo(start, c.jump(c.lastLine()))
	c.patchHere(exits...)
	c.leaveLoop(loop)
}

// leaveLoop closes a loop. A break skips the end of the body, so captured locals must be closed
// here.
func (c *compiler) leaveLoop(loop *block) {
	c.patchHere(loop.breaks...)
	loop.captured = loop.captured || loop.capturesInside && len(loop.breaks) > 0
	c.leave(loop, c.lastLine())
}

func (c *compiler) repeat(s *syntax.Repeat) {
	start := len(c.proto.code)
	loop := c.enter(true)
	body := c.enter(false)
	c.statements(s.Body)
	exits := c.condition(s.Condition, true)
	if body.captured {
		c.emit(instruction{op: opClose, a: uint8(body.first)}, c.lastLine())
	}
	c.jumpTo(start, c.jump(c.lastLine())) // always loop with opJump, because it charges steps
	c.patchHere(exits...)
	c.leave(body, c.lastLine())
	c.leaveLoop(loop)
}

func (c *compiler) ifStatement(s *syntax.If) {
	var ends []int
	for i, arm := range s.Arms {
		var skip []int
		if arm.Condition != nil {
			skip = c.condition(arm.Condition, false)
			c.free = c.active
		}
		b := c.enter(false)
		c.statements(arm.Body)
		c.leave(b, c.lastLine())
		if i < len(s.Arms)-1 {
			ends = append(ends, c.jump(c.lastLine()))
		}
		c.patchHere(skip...)
	}
	c.patchHere(ends...)
}

func (c *compiler) numericFor(s *syntax.NumericFor) {
	loop := c.enter(true)
	base := c.free
	c.expression(s.From, c.allocRegister())
	c.expression(s.To, c.allocRegister())
	if s.Step != nil {
		c.expression(s.Step, c.allocRegister())
	} else {
		c.emit(instruction{op: opConstant, a: uint8(c.allocRegister()), d: c.constant(1.0)}, s.Line)
	}
	c.declare("(for index)", "(for limit)", "(for step)")
	prepare := c.emit(instruction{op: opPrepare, a: uint8(base)}, s.Line)
	body := c.enter(false)
	c.allocRegister()
	c.declare(s.Name)
	c.statements(s.Body)
	c.leave(body, c.lastLine())
	c.patchHere(prepare)
	c.jumpTo(prepare+1, c.emit(instruction{op: opLoop, a: uint8(base)}, s.Line))
	c.leaveLoop(loop)
}

func (c *compiler) genericFor(s *syntax.GenericFor) {
	loop := c.enter(true)
	base := c.free
	c.expressions(s.Values, 3, s.Line)
	c.declare("(for generator)", "(for state)", "(for control)")
	c.reserve(base + 6) // registers for the iterator call
	start := c.jump(s.Line)
	body := c.enter(false)
	for range s.Names {
		c.allocRegister()
	}
	c.declare(s.Names...)
	c.statements(s.Body)
	c.leave(body, c.lastLine())
	c.patchHere(start)
	c.jumpTo(start+1, c.emit(instruction{op: opIterate, a: uint8(base), b: uint8(len(s.Names))}, s.Line))
	c.leaveLoop(loop)
}

func (c *compiler) returnStatement(s *syntax.Return) {
	if len(s.Values) == 1 {
		switch e := s.Values[0].(type) {
		case *syntax.Call:
			base := c.free
			c.call(e, base, -1)
			c.proto.code[len(c.proto.code)-1].op = opTailCall
			c.emit(instruction{op: opReturn, a: uint8(base)}, s.Line) // returns the results if the callee is a Native
			return
		case *syntax.Variadic:
		default:
			c.emit(instruction{op: opReturn, a: uint8(c.operand(e)), b: 2}, s.Line)
			return
		}
	}
	base := c.free
	n := c.expressions(s.Values, -1, s.Line)
	c.emit(instruction{op: opReturn, a: uint8(base), b: uint8(n + 1)}, s.Line)
}
