package lua

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/lua/syntax"
)

// maxRegisters limits the registers per function, as in Lua.
const maxRegisters = 250

// maxDepth limits the length of an operator chain. Lua has no such limit, but this compiler
// recurses on the Go stack.
const maxDepth = 20_000

// compiler generates the code of one function. Locals occupy the lowest registers, in the order of
// their indexes in the syntax tree, and temporaries sit above them.
type compiler struct {
	file      string // name passed to Compile
	source    string
	proto     *Proto
	constants *Table // maps constants to their indexes
	free      int    // first free register
	active    int    // number of locals in scope
	block     *block
	depth     int // expression nesting depth
	err       error
}

// block is a lexical scope.
type block struct {
	outer          *block
	first          int  // index of the block's first local
	names          int  // len(proto.locals) on entry
	captured       bool // a closure captures one of the block's locals
	loop           bool
	capturesInside bool // loops only: a closure captures a local declared within the loop
	breaks         []int
}

func (c *compiler) function(chunk *syntax.Chunk) (*Proto, error) {
	c.proto = &Proto{
		name: c.file, source: c.source, captures: chunk.Upvalues, params: uint8(len(chunk.Params)),
		variadic: chunk.Variadic, packed: chunk.Packed, line: chunk.Line,
	}
	c.constants = NewTable(&Meter{steps: 1 << 62, bytes: 1 << 62}, 0, 0)
	b := c.enter(false)
	c.declare(chunk.Params...)
	if chunk.Variadic && chunk.Line > 0 {
		c.declare("arg")
	}
	c.free = c.active
	c.statements(chunk.Body)
	c.emit(instruction{op: opReturn, b: 1}, chunk.End)
	c.popBlock(b)
	c.proto.registers = uint8(min(max(int(c.proto.registers), 2), maxRegisters))
	return c.proto, c.err
}

// enter opens a block.
func (c *compiler) enter(loop bool) *block {
	c.block = &block{outer: c.block, first: c.active, names: len(c.proto.locals), loop: loop}
	return c.block
}

// leave closes a block, emitting opClose if any of its locals were captured.
func (c *compiler) leave(b *block, line int) {
	if b.captured {
		c.emit(instruction{op: opClose, a: uint8(b.first)}, line)
	}
	c.popBlock(b)
}

func (c *compiler) popBlock(b *block) {
	for i := range c.proto.locals[b.names:] {
		if l := &c.proto.locals[b.names+i]; l.end == 0 {
			l.end = int32(len(c.proto.code))
		}
	}
	c.block, c.active, c.free = b.outer, b.first, b.first
}

// declare brings locals into scope. Their values must be in the next registers.
func (c *compiler) declare(names ...string) {
	for _, name := range names {
		c.proto.locals = append(c.proto.locals, localName{name: name, register: uint8(c.active), begin: int32(len(c.proto.code))})
		c.active++
	}
	c.reserve(c.active)
}

// allocRegister reserves the next free register.
func (c *compiler) allocRegister() int {
	c.free++
	c.reserve(c.free)
	return c.free - 1
}

// reserve records that the function uses the first n registers.
func (c *compiler) reserve(n int) {
	if n > maxRegisters {
		c.fail("function or expression too complex")
		c.free = c.active // the generated code will be discarded
		return
	}
	c.proto.registers = max(c.proto.registers, uint8(n))
}

// fail records the first error.
func (c *compiler) fail(message string) {
	if c.err == nil {
		c.err = fmt.Errorf("%s:%d: %s", c.source, c.lastLine(), message)
	}
}

// descend enters a subexpression. It returns false on error, including excessive nesting.
func (c *compiler) descend() bool {
	if c.depth++; c.depth > maxDepth {
		c.fail("chunk has too many syntax levels")
	}
	return c.err == nil
}

func (c *compiler) emit(i instruction, line int) int {
	c.proto.code = append(c.proto.code, i)
	c.proto.lines = append(c.proto.lines, int32(line))
	return len(c.proto.code) - 1
}

// jumpTo sets the destination of the given jump instructions to target.
func (c *compiler) jumpTo(target int, jumps ...int) {
	for _, j := range jumps {
		c.proto.code[j].d = int32(target - j - 1)
	}
}

// patchHere sets the destination of the given jump instructions to the next instruction emitted.
func (c *compiler) patchHere(jumps ...int) { c.jumpTo(len(c.proto.code), jumps...) }

func (c *compiler) jump(line int) int { return c.emit(instruction{op: opJump}, line) }

// constant returns the index of a constant, adding it if necessary.
func (c *compiler) constant(value any) int32 {
	var v Value
	switch value := value.(type) {
	case bool:
		v = BooleanOf(value)
	case float64:
		v = NumberOf(value)
	case string:
		v = Constant(value)
	}
	if n, ok := c.constants.Get(v).Number(); ok {
		return int32(n)
	}
	n := len(c.proto.constants)
	c.proto.constants = append(c.proto.constants, v)
	c.constants.Set(v, NumberOf(float64(n)))
	return int32(n)
}

// capture records that a closure captures a local.
func (c *compiler) capture(local int) {
	b := c.block
	for b.first > local {
		b = b.outer
	}
	b.captured = true
	for b != nil && !b.loop {
		b = b.outer
	}
	if b != nil {
		b.capturesInside = true
	}
}
