package syntax

import (
	"fmt"
)

// parser is a recursive descent parser with Lua's error messages. After the first error it sees
// only EOF, so the recursion unwinds quickly.
type parser struct {
	lexer
	token    token
	ahead    token // lookahead, valid if peeked
	peeked   bool
	last     int // line of the last token consumed
	levels   int // nesting depth
	function *function
	names    names
}

// Parse parses a script. See Source for the meaning of name.
func Parse(name string, source []byte) (*Chunk, error) {
	p := &parser{lexer: lexer{source: string(source), line: 1, name: name}, last: 1}
	chunk := &Chunk{Variadic: true}
	p.function = &function{Chunk: chunk}
	p.advance()
	chunk.Body = p.chunk()
	chunk.End = p.line
	p.check(eof)
	if p.err != nil {
		return nil, p.err
	}
	return chunk, nil
}

// advance advances to the next token.
func (p *parser) advance() {
	p.last = p.line
	switch {
	case p.err != nil:
		p.token = token{kind: eof}
	case p.peeked:
		p.token, p.peeked = p.ahead, false
	default:
		p.token = p.next()
	}
}

func (p *parser) is(kind string) bool { return p.token.kind == kind }

// accept consumes the current token if it has the given kind.
func (p *parser) accept(kind string) bool {
	if !p.is(kind) {
		return false
	}
	p.advance()
	return true
}

// peek returns the kind of the next token.
func (p *parser) peek() string {
	p.ahead, p.peeked = p.next(), true
	return p.ahead.kind
}

// syntaxError reports an error at the current token.
func (p *parser) syntaxError(message string) { p.stop(message, p.token.near()) }

// stop reports an error and moves to EOF.
func (p *parser) stop(message, near string) {
	p.fail(message, near)
	p.token = token{kind: eof}
}

func (p *parser) check(kind string) {
	if !p.is(kind) {
		p.syntaxError("'" + kind + "' expected")
	}
}

// expect consumes a token of the given kind.
func (p *parser) expect(kind string) {
	p.check(kind)
	p.advance()
}

// expectMatch consumes the token that closes the construct opened at line.
func (p *parser) expectMatch(kind, opened string, line int) {
	if !p.is(kind) && line != p.line {
		p.syntaxError(fmt.Sprintf("'%s' expected (to close '%s' at line %d)", kind, opened, line))
	}
	p.expect(kind)
}

// word consumes a name and returns it.
func (p *parser) word() string {
	p.check(tokenName)
	word := p.token.text
	p.advance()
	return word
}

// descend increments the nesting depth. The caller decrements it.
func (p *parser) descend() {
	if p.levels++; p.levels > maxLevels {
		p.stop("chunk has too many syntax levels", "")
	}
}

// block parses statements in a new scope.
func (p *parser) block() []Statement {
	locals := len(p.function.locals)
	body := p.chunk()
	p.leave(locals)
	return body
}

// chunk parses statements up to a block terminator.
func (p *parser) chunk() []Statement {
	var body []Statement
	p.descend()
	for last := false; !last && !p.blockEnds(); {
		last = p.is("return") || p.is("break")
		body = append(body, p.statement())
		p.accept(";")
	}
	p.levels--
	return body
}

func (p *parser) blockEnds() bool {
	switch p.token.kind {
	case "else", "elseif", "end", "until", eof:
		return true
	}
	return false
}

func (p *parser) statement() Statement {
	line := p.line
	switch p.token.kind {
	case "if":
		return p.ifStatement(line)
	case "while":
		return p.while(line)
	case "do":
		p.advance()
		body := p.block()
		p.expectMatch("end", "do", line)
		return &Do{body}
	case "for":
		return p.forLoop(line)
	case "repeat":
		return p.repeat(line)
	case "function":
		return p.functionStatement(line)
	case "local":
		p.advance()
		if p.accept("function") {
			return p.localFunction(line)
		}
		return p.local(line)
	case "return":
		p.advance()
		r := &Return{Line: line}
		if !p.blockEnds() && !p.is(";") {
			r.Values = p.values()
		}
		return r
	case "break":
		p.advance()
		if p.function.loops == 0 {
			p.syntaxError("no loop to break")
		}
		return &Break{line}
	}
	return p.callOrAssignment()
}

func (p *parser) ifStatement(line int) Statement {
	s := &If{Line: line}
	for p.is("if") || p.is("elseif") {
		arm := Arm{Line: p.line}
		p.advance()
		arm.Condition = p.value()
		p.expect("then")
		arm.Body = p.block()
		s.Arms = append(s.Arms, arm)
	}
	if p.is("else") {
		arm := Arm{Line: p.line}
		p.advance()
		arm.Body = p.block()
		s.Arms = append(s.Arms, arm)
	}
	p.expectMatch("end", "if", line)
	return s
}

func (p *parser) while(line int) Statement {
	s := &While{Line: line}
	p.advance()
	s.Condition = p.value()
	p.expect("do")
	s.Body = p.loop()
	p.expectMatch("end", "while", line)
	return s
}

// loop parses a loop body.
func (p *parser) loop() []Statement {
	p.function.loops++
	body := p.block()
	p.function.loops--
	return body
}

func (p *parser) repeat(line int) Statement {
	s := &Repeat{Line: line}
	locals := len(p.function.locals)
	p.advance()
	p.function.loops++
	s.Body = p.chunk()
	p.expectMatch("until", "repeat", line)
	s.Condition = p.value()
	p.function.loops--
	p.leave(locals)
	return s
}

func (p *parser) forLoop(line int) Statement {
	locals := len(p.function.locals)
	p.advance()
	first := p.word()
	if !p.is("=") && !p.is(",") && !p.is("in") {
		p.syntaxError("'=' or 'in' expected")
	}
	for i := range 4 { // three hidden variables and the first named variable
		p.declare(i)
	}
	var s Statement
	if p.is("=") {
		s = p.numericFor(first)
	} else {
		s = p.genericFor(first)
	}
	p.expectMatch("end", "for", line)
	p.leave(locals)
	return s
}

func (p *parser) numericFor(name string) Statement {
	s := &NumericFor{Name: name}
	p.expect("=")
	s.From = p.value()
	p.expect(",")
	s.To = p.value()
	if p.accept(",") {
		s.Step = p.value()
	}
	p.enter("", "", "")
	p.expect("do")
	s.Line = p.last
	p.enter(name)
	s.Body = p.loop()
	return s
}

func (p *parser) genericFor(first string) Statement {
	s := &GenericFor{Names: []string{first}}
	for p.accept(",") {
		s.Names = append(s.Names, p.word())
		p.declare(2 + len(s.Names))
	}
	p.expect("in")
	s.Line = p.line
	s.Values = p.values()
	p.enter("", "", "")
	p.expect("do")
	p.enter(s.Names...)
	s.Body = p.loop()
	return s
}

func (p *parser) functionStatement(line int) Statement {
	p.advance()
	var target Expression = p.resolve(p.word())
	method := false
	for !method && (p.is(".") || p.is(":")) {
		method = p.is(":")
		target = p.field(target)
	}
	function := p.functionBody(line, method)
	return &Assign{Targets: []Expression{target}, Values: []Expression{function}, Line: line}
}

func (p *parser) localFunction(line int) Statement {
	name := p.word()
	p.declare(0)
	p.enter(name)
	return &Local{Names: []string{name}, Values: []Expression{p.functionBody(p.line, false)}, Function: true, Line: line}
}

func (p *parser) local(line int) Statement {
	s := &Local{Line: line}
	for more := true; more; more = p.accept(",") {
		s.Names = append(s.Names, p.word())
		p.declare(len(s.Names) - 1)
	}
	if p.accept("=") {
		s.Values = p.values()
	}
	p.enter(s.Names...)
	return s
}

func (p *parser) callOrAssignment() Statement {
	first := p.primary()
	if call, ok := first.(*Call); ok {
		return &CallStatement{call}
	}
	s := &Assign{Targets: []Expression{first}}
	for {
		switch s.Targets[len(s.Targets)-1].(type) {
		case *Name, *Index:
		default:
			p.syntaxError("syntax error")
		}
		if !p.accept(",") {
			break
		}
		next := p.primary()
		if limit := maxLevels - p.levels; len(s.Targets) > limit {
			p.limitError(limit, "variables in assignment")
		}
		s.Targets = append(s.Targets, next)
	}
	p.expect("=")
	s.Values = p.values()
	s.Line = p.last
	return s
}
