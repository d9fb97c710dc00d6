package syntax

import (
	"math"

	"github.com/raftkv/raftkv/fsm/libm"
)

// markRead sets the line of a Name or Index to the line on which Lua would load it. That is the
// line of the last token consumed when its value is first needed.
func (p *parser) markRead(e Expression) Expression {
	switch e := e.(type) {
	case *Name:
		if e.Line == 0 {
			e.Line = p.last
		}
	case *Index:
		if e.Line == 0 {
			e.Line = p.last
		}
	}
	return e
}

// value parses an expression whose value is needed immediately.
func (p *parser) value() Expression { return p.markRead(p.expression(0)) }

// values parses a comma-separated list of expressions.
func (p *parser) values() []Expression {
	list := p.list()
	p.markRead(list[len(list)-1])
	return list
}

// list is like values but does not mark the last expression as read.
func (p *parser) list() []Expression {
	list := []Expression{p.expression(0)}
	for p.accept(",") {
		p.markRead(list[len(list)-1])
		list = append(list, p.expression(0))
	}
	return list
}

// priority returns the left and right binding power of a binary operator, or 0 for other tokens.
func priority(op string) (left, right int) {
	switch op {
	case "or":
		return 1, 1
	case "and":
		return 2, 2
	case "==", "~=", "<", "<=", ">", ">=":
		return 3, 3
	case "..":
		return 5, 4
	case "+", "-":
		return 6, 6
	case "*", "/", "%":
		return 7, 7
	case "^":
		return 10, 9
	}
	return 0, 0
}

const unaryPriority = 8

// expression parses an expression whose operators bind more tightly than limit.
func (p *parser) expression(limit int) Expression {
	p.descend()
	var e Expression
	switch op := p.token.kind; op {
	case "not", "-", "#":
		p.advance()
		operand := p.markRead(p.expression(unaryPriority))
		if n, ok := number(operand); ok && op == "-" {
			e = &Constant{-n}
		} else {
			e = &Unary{Op: op, Operand: operand, Line: p.last}
		}
	default:
		e = p.simple()
	}
	for {
		op := p.token.kind
		left, right := priority(op)
		if left <= limit {
			break
		}
		p.advance()
		p.markRead(e)
		operand := p.markRead(p.expression(right))
		if n, ok := fold(op, e, operand); ok {
			e = &Constant{n}
		} else {
			e = &Binary{Op: op, Left: e, Right: operand, Line: p.last}
		}
	}
	p.levels--
	return e
}

// number returns the value of a possibly parenthesized number literal.
func number(e Expression) (n float64, ok bool) {
	switch e := e.(type) {
	case *Paren:
		return number(e.Inner)
	case *Constant:
		n, ok = e.Value.(float64)
	}
	return n, ok
}

// fold evaluates arithmetic on number literals at compile time, as Lua does. Scripts can observe
// the folding, because 0 and -0 share one constant.
func fold(op string, left, right Expression) (n float64, ok bool) {
	a, isA := number(left)
	b, isB := number(right)
	if !isA || !isB {
		return 0, false
	}
	switch op {
	case "+":
		n = a + b
	case "-":
		n = a - b
	case "*":
		n = a * b
	case "/", "%":
		if b == 0 {
			return 0, false
		}
		if n = a / b; op == "%" {
			n = a - float64(math.Floor(n)*b)
		}
	case "^":
		n = libm.Pow(a, b)
	default:
		return 0, false
	}
	return n, n == n
}

func (p *parser) simple() Expression {
	var e Expression
	switch p.token.kind {
	case tokenNumber:
		e = &Constant{p.token.number}
	case tokenString:
		e = &Constant{p.token.text}
	case "nil":
		e = &Constant{}
	case "true", "false":
		e = &Constant{p.is("true")}
	case "...":
		if !p.function.Variadic {
			p.syntaxError("cannot use '...' outside a vararg function")
		}
		p.function.Packed = false
		e = &Variadic{p.line}
	case "{":
		return p.table()
	case "function":
		p.advance()
		return p.functionBody(p.line, false)
	default:
		return p.primary()
	}
	p.advance()
	return e
}

// primary parses a name or parenthesized expression and any following indexes and calls.
func (p *parser) primary() Expression {
	var e Expression
	switch p.token.kind {
	case tokenName:
		e = p.resolve(p.word())
	case "(":
		line := p.line
		p.advance()
		inner := p.expression(0)
		p.expectMatch(")", "(", line)
		e = &Paren{p.markRead(inner)}
	default:
		p.syntaxError("unexpected symbol")
		return &Constant{}
	}
	for {
		switch p.token.kind {
		case ".":
			e = p.field(e)
		case "[":
			p.markRead(e)
			e = &Index{Object: e, Key: p.key()}
		case ":":
			p.advance()
			call := &Call{Method: p.word(), MethodLine: p.last}
			call.Function = p.markRead(e)
			p.arguments(call)
			e = call
		case "(", tokenString, "{":
			call := &Call{Function: p.markRead(e)}
			p.arguments(call)
			e = call
		default:
			return e
		}
	}
}

// field parses "." or ":" and a name.
func (p *parser) field(object Expression) Expression {
	p.markRead(object)
	p.advance()
	return &Index{Object: object, Key: &Constant{p.word()}}
}

// key parses an expression in brackets.
func (p *parser) key() Expression {
	p.advance()
	key := p.value()
	p.expect("]")
	return key
}

func (p *parser) arguments(call *Call) {
	call.Line = p.line
	switch p.token.kind {
	case "(":
		if p.line != p.last {
			p.syntaxError("ambiguous syntax (function call x new statement)")
		}
		p.advance()
		if !p.is(")") {
			call.Args = p.list()
		}
		p.expectMatch(")", "(", call.Line)
		if n := len(call.Args); n > 0 {
			p.markRead(call.Args[n-1])
		}
	case "{":
		call.Args = []Expression{p.table()}
	case tokenString:
		call.Args = []Expression{&Constant{p.token.text}}
		p.advance()
	default:
		p.syntaxError("function arguments expected")
	}
}

func (p *parser) table() Expression {
	t := &Table{Line: p.line}
	p.expect("{")
	for !p.is("}") {
		if n := len(t.Items); n > 0 {
			p.markRead(t.Items[n-1].Value)
		}
		t.Items = append(t.Items, p.item())
		if !p.accept(",") && !p.accept(";") {
			break
		}
	}
	p.expectMatch("}", "{", t.Line)
	if n := len(t.Items); n > 0 {
		p.markRead(t.Items[n-1].Value)
	}
	return t
}

func (p *parser) item() Item {
	var key Expression
	switch {
	case p.is("["):
		key = p.key()
	case p.is(tokenName) && p.peek() == "=":
		key = &Constant{p.word()}
	default:
		return Item{Value: p.expression(0)}
	}
	p.expect("=")
	value := p.value()
	return Item{Key: key, Value: value, Line: p.last}
}

// functionBody parses a function's parameters and statements.
func (p *parser) functionBody(line int, method bool) Expression {
	f := &function{Chunk: &Chunk{Line: line}, outer: p.function}
	p.function = f
	p.expect("(")
	if method {
		f.Params = []string{"self"}
		p.declare(0)
	}
	for more := !p.is(")"); more; more = !f.Variadic && p.accept(",") {
		switch p.token.kind {
		case tokenName:
			f.Params = append(f.Params, p.word())
			p.declare(len(f.Params) - 1)
		case "...":
			p.advance()
			f.Variadic, f.Packed = true, true
			p.declare(len(f.Params))
		default:
			p.syntaxError("<name> or '...' expected")
		}
	}
	p.enter(f.Params...)
	if f.Variadic {
		p.enter("arg")
	}
	p.expect(")")
	f.Body = p.chunk()
	f.End = p.line
	p.expectMatch("end", "function", line)
	p.leave(0)
	p.function = f.outer
	return &Function{f.Chunk}
}
