// Package syntax parses Lua 5.1 into a syntax tree with resolved names. Its error messages match
// Lua's.
package syntax

// Each Line in the tree is the line that Lua's compiler assigns to the corresponding instruction.
// That is often the line of an operand's last token rather than of the operator.

// Chunk is a whole script, or the body of a function.
type Chunk struct {
	Params   []string
	Variadic bool
	// Packed is set if the implicit local variable "arg" holds a table of the extra arguments, with
	// their count in the field "n". Every variadic function except the script itself has this local
	// right after its parameters. It is nil if the function uses "...".
	Packed   bool
	Upvalues []Upvalue
	Body     []Statement
	Line     int // line of the function keyword, or 0 for a script
	End      int // last line
}

// Upvalue is a captured variable: either a local or an upvalue of the directly enclosing function.
type Upvalue struct {
	Name  string
	Local bool
	Index int
}

// Statement is implemented by all statement nodes.
type Statement interface{ statement() }

// Expression is implemented by all expression nodes.
type Expression interface{ expression() }

// Statement nodes.
type (
	// Local is "local names = values", or "local function name" if Function is set.
	Local struct {
		Names    []string
		Values   []Expression
		Function bool
		Line     int
	}
	// Assign is "targets = values". Each target is a Name or an Index.
	Assign struct {
		Targets, Values []Expression
		Line            int
	}
	// CallStatement is a call whose results are not used.
	CallStatement struct{ Call *Call }
	// Do is "do body end".
	Do struct{ Body []Statement }
	// While is "while condition do body end".
	While struct {
		Condition Expression
		Body      []Statement
		Line      int
	}
	// Repeat is "repeat body until condition". The condition is in the body's scope.
	Repeat struct {
		Body      []Statement
		Condition Expression
		Line      int
	}
	// If is an if statement with its elseif and else arms.
	If struct {
		Arms []Arm
		Line int
	}
	// NumericFor is "for name = from, to, step do body end". Step may be nil.
	NumericFor struct {
		Name           string
		From, To, Step Expression
		Body           []Statement
		Line           int
	}
	// GenericFor is "for names in values do body end".
	GenericFor struct {
		Names  []string
		Values []Expression
		Body   []Statement
		Line   int
	}
	// Return is a return statement.
	Return struct {
		Values []Expression
		Line   int
	}
	// Break is a break statement.
	Break struct{ Line int }
)

// Arm is one branch of an If.
type Arm struct {
	Condition Expression // nil for else
	Body      []Statement
	Line      int
}

// Expression nodes.
type (
	// Constant is nil, true, false, a number (float64) or a string.
	Constant struct{ Value any }
	// Variadic is the "..." expression.
	Variadic struct{ Line int }
	// Name is a variable reference. For an upvalue, Index is the upvalue index. For a local, it is
	// the zero-based index among the function's locals in scope, counting the three hidden locals
	// of each for loop.
	Name struct {
		Name  string
		Scope Scope
		Index int
		Line  int
	}
	// Index is object[key] or object.key.
	Index struct {
		Object, Key Expression
		Line        int
	}
	// Call is function(args), or function:method(args) if Method is set.
	Call struct {
		Function   Expression
		Method     string
		MethodLine int // line of the method lookup
		Args       []Expression
		Line       int
	}
	// Function is a function literal.
	Function struct{ Chunk *Chunk }
	// Binary is a binary operation. Op is one of + - * / % ^ .. == ~= < <= > >= and or.
	Binary struct {
		Op          string
		Left, Right Expression
		Line        int
	}
	// Unary is a unary operation. Op is one of - not #.
	Unary struct {
		Op      string
		Operand Expression
		Line    int
	}
	// Table is a table constructor.
	Table struct {
		Items []Item
		Line  int
	}
	// Paren is an expression in parentheses, which has exactly one value.
	Paren struct{ Inner Expression }
)

// Item is a field of a table constructor. Key is nil for a positional item.
type Item struct {
	Key, Value Expression
	Line       int
}

// Scope is the kind of a variable.
type Scope uint8

// Variable scopes.
const (
	GlobalScope Scope = iota
	LocalScope
	UpvalueScope
)

func (*Local) statement()         {}
func (*Assign) statement()        {}
func (*CallStatement) statement() {}
func (*Do) statement()            {}
func (*While) statement()         {}
func (*Repeat) statement()        {}
func (*If) statement()            {}
func (*NumericFor) statement()    {}
func (*GenericFor) statement()    {}
func (*Return) statement()        {}
func (*Break) statement()         {}

func (*Constant) expression() {}
func (*Variadic) expression() {}
func (*Name) expression()     {}
func (*Index) expression()    {}
func (*Call) expression()     {}
func (*Function) expression() {}
func (*Binary) expression()   {}
func (*Unary) expression()    {}
func (*Table) expression()    {}
func (*Paren) expression()    {}
