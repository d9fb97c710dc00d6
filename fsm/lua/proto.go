package lua

import "github.com/raftkv/raftkv/fsm/lua/syntax"

// Proto is a compiled script or function. It is immutable, so several States may run it
// concurrently.
type Proto struct {
	name      string // name passed to Compile
	source    string // name as shown in errors
	code      []instruction
	lines     []int32 // line of each instruction
	constants []Value
	protos    []*Proto
	captures  []syntax.Upvalue
	locals    []localName // for error messages
	params    uint8
	registers uint8
	variadic  bool
	packed    bool // has an arg table (see syntax.Chunk)
	line      int  // first line, or 0 for a script

	loaded bool   // compiled by a script: private to one State and counted as its memory
	seen   uint16 // see object.seen
}

// localName names a register over a range of instructions.
type localName struct {
	name       string
	register   uint8
	begin, end int32
}

// Compile compiles a script. name follows luaL_loadbuffer: errors show "@user_script" as
// "user_script:1:" and other text as [string "text"]:1:. Error messages match Lua's.
func Compile(name string, source []byte) (*Proto, error) {
	chunk, err := syntax.Parse(name, source)
	if err != nil {
		return nil, err
	}
	c := compiler{file: name, source: syntax.Source(name, 60)}
	return c.function(chunk)
}

// CompileMemory estimates the bytes that Compile takes at its peak, and the bytes that its result keeps. The estimates
// decide whether a logged command runs, so changing the formula requires a new cluster version.
func CompileMemory(source []byte) (peak, kept int) {
	const treeBytes, codeBytes, frameBytes = 96, 16, 800 // for each token, and for each level of recursion
	tokens, chain := syntax.Measure(source)
	kept = len(source) + codeBytes*tokens
	return kept + len(source) + treeBytes*tokens + frameBytes*min(chain, maxDepth), kept
}

// Size estimates the memory of the compiled script in bytes.
func (p *Proto) Size() int {
	n := 240 + 12*len(p.code) + 64*len(p.constants) + 24*len(p.locals) + 32*len(p.captures)
	for _, k := range p.constants {
		s, _ := k.Text()
		n += len(s)
	}
	for _, inner := range p.protos {
		n += inner.Size()
	}
	return n
}

// load marks p as compiled by a script.
func (p *Proto) load() {
	p.loaded = true
	for _, inner := range p.protos {
		inner.load()
	}
}

// instruction is a VM instruction. a, b and c are usually registers; d is a constant index or a
// jump offset.
type instruction struct {
	op      opcode
	a, b, c uint8
	d       int32
}

type opcode uint8

// Opcodes. R is a register, K a constant and U an upvalue. "Open" means all values up to the stack
// top, as left by the preceding multi-value call or "...".
const (
	opMove       opcode = iota // R[a] = R[b]
	opConstant                 // R[a] = K[d]
	opNil                      // R[a], …, R[b] = nil
	opUpvalue                  // R[a] = U[b]
	opSetUpvalue               // U[b] = R[a]
	opGlobal                   // R[a] = global K[d]
	opSetGlobal                // global K[d] = R[a]
	opIndex                    // R[a] = R[b][R[c]]
	opField                    // R[a] = R[b][K[d]]
	opSetIndex                 // R[a][R[b]] = R[c]
	opSetField                 // R[a][K[d]] = R[c]
	opMethod                   // R[a+1], R[a] = R[b], R[b][K[d]]
	opTable                    // R[a] = {} with size hints b (array) and c (hash); see encodeSize
	opStore                    // R[a][d+1], … = R[a+1], …, R[a+b-1]; b = 0: open
	opAdd                      // R[a] = R[b] + R[c]; likewise for the next five
	opSubtract
	opMultiply
	opDivide
	opModulo
	opPower
	opAddConstant // R[a] = R[b] + K[d]; likewise for the next five
	opSubtractConstant
	opMultiplyConstant
	opDivideConstant
	opModuloConstant
	opPowerConstant
	opNegate    // R[a] = -R[b]
	opNot       // R[a] = not R[b]
	opLength    // R[a] = #R[b]
	opConcat    // R[a] = R[b] .. … .. R[c]
	opJump      // jump by d
	opTest      // if truth(R[a]) == b, jump by d
	opEqual     // if (R[a] == R[b]) == c, jump by d
	opLess      // if (R[a] < R[b]) == c, jump by d
	opLessEqual // if (R[a] <= R[b]) == c, jump by d
	opCall      // R[a], … = R[a](R[a+1], …, R[a+b-1]), c-1 results; b = 0: open arguments; c = 0: open results
	opTailCall  // return R[a](R[a+1], …, R[a+b-1])
	opReturn    // return R[a], …, R[a+b-2]; b = 0: open
	opPrepare   // validate the for loop operands R[a], R[a+1], R[a+2]; jump by d
	opLoop      // R[a] += R[a+2]; if that is not beyond R[a+1], R[a+3] = R[a] and jump by d
	opIterate   // R[a+3], …, R[a+2+b] = R[a](R[a+1], R[a+2]); unless R[a+3] is nil, R[a+2] = R[a+3] and jump by d
	opClose     // close the upvalues from R[a] up
	opFunction  // R[a] = a closure of function d
	opVariadic  // R[a], …, R[a+b-2] = ...; b = 0: open
)
