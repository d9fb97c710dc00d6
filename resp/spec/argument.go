package spec

import (
	"slices"
	"strings"
)

// ArgumentType is an argument's type in COMMAND DOCS.
type ArgumentType string

// Argument types. Block is a sequence and OneOf a choice of nested arguments.
const (
	Str       ArgumentType = "string"
	Integer   ArgumentType = "integer"
	Double    ArgumentType = "double"
	Key       ArgumentType = "key"
	Pattern   ArgumentType = "pattern"
	UnixTime  ArgumentType = "unix-time"
	PureToken ArgumentType = "pure-token"
	Block     ArgumentType = "block"
	OneOf     ArgumentType = "oneof"
)

// Argument is one node of a command's argument tree, as COMMAND DOCS shows it.
type Argument struct {
	Name string
	Type ArgumentType
	// Token is the keyword that precedes the value, or the keyword itself for a PureToken.
	Token string
	// KeySpec is the 1-based index in Command.Keys of the key's specification, or 0.
	KeySpec  int
	Optional bool
	// Multiple means the value may be repeated, and MultipleToken that the token is repeated with
	// it.
	Multiple, MultipleToken bool
	Arguments               []Argument // children of a Block or OneOf
}

// Arguments returns the argument tree derived from Syntax, with keys marked according to Keys. It
// returns nil if Syntax is malformed, which Resolve rejects.
func (c *Command) Arguments() []Argument {
	args, err := ParseSyntax(c.Syntax)
	if err != nil {
		return nil
	}
	m := keyMarker{command: c, pos: 1, known: true}
	if c.Container != "" {
		m.pos = 2
	}
	m.mark(args, "")
	if strings.HasSuffix(c.Name, "FLOAT") {
		retype(args, "increment", Double)
	}
	if c.Flags&Blocking != 0 {
		retype(args, "timeout", Double)
	}
	switch c.Group {
	case Bitmap:
		retype(args, "value", Integer)
	case SortedSet:
		c.retypeSortedSet(args)
	case Stream:
		retype(args, "start", Str) // stream IDs
		retype(args, "end", Str)
		if c.Name != "XPENDING" {
			retype(args, "min-idle-time", Str) // as in Redis's command table
		}
	}
	for _, pair := range c.BlockNames {
		rename(args, pair[0], pair[1])
	}
	return args
}

// retypeSortedSet adjusts the argument types of sorted set commands to match Redis's command table.
func (c *Command) retypeSortedSet(args []Argument) {
	retype(args, "weight", Integer)
	if strings.HasSuffix(c.Name, "BYSCORE") || c.Name == "ZCOUNT" {
		retype(args, "min", Double)
		retype(args, "max", Double)
	}
	if c.Name == "ZRANGE" {
		retype(args, "start", Str)
		retype(args, "stop", Str)
	}
}

// rename changes the name of every block and pure token called oldName to newName.
func rename(args []Argument, oldName, newName string) {
	for i := range args {
		if args[i].Name == oldName && (args[i].Type == Block || args[i].Type == PureToken) {
			args[i].Name = newName
		}
		rename(args[i].Arguments, oldName, newName)
	}
}

// keyMarker walks an argument tree in command-line order and marks the leaves that key
// specifications cover.
type keyMarker struct {
	command *Command
	pos     int  // position of the next leaf
	known   bool // pos is exact: no optional or repeated argument so far
}

func (m *keyMarker) mark(args []Argument, keyword string) {
	for i := range args {
		a := &args[i]
		if a.Token != "" {
			m.pos, keyword = m.pos+1, a.Token
		}
		switch a.Type {
		case PureToken:
		case Block:
			m.mark(a.Arguments, keyword)
		case OneOf:
			m.markChoice(a.Arguments, keyword)
		default:
			if k := m.specAt(keyword); k > 0 {
				a.KeySpec = k
				if a.Type != Pattern {
					a.Type = Key
				}
			}
			m.pos++
		}
		keyword = "" // a keyword applies only to the next argument
		if a.Multiple || a.Optional {
			m.known = false
		}
	}
}

// markChoice marks each alternative starting at the same position. The position stays known only if
// every alternative is one word long, which suffices for all commands.
func (m *keyMarker) markChoice(alts []Argument, keyword string) {
	start, known := m.pos, m.known
	for i := range alts {
		m.pos, m.known = start, known
		m.mark(alts[i:i+1], keyword)
		known = known && m.pos == start+1
	}
	m.known = known
}

// specAt returns the 1-based index of the key specification that matches keyword or covers the
// current position, or 0 if there is none.
func (m *keyMarker) specAt(keyword string) int {
	for i, k := range m.command.Keys {
		first := k.Index
		if k.KeyCount {
			first += k.FirstKey
		}
		switch {
		case k.Unknown:
			if slices.Contains(k.Options, keyword) {
				return i + 1
			}
		case k.Keyword != "":
			if strings.EqualFold(k.Keyword, keyword) {
				return i + 1
			}
		case m.known && (m.pos == first || first < m.pos && m.pos <= first+k.Last && (m.pos-first)%k.Step == 0):
			return i + 1
		}
	}
	return 0
}

// retype sets the type of all scalar arguments with the given name.
func retype(args []Argument, name string, t ArgumentType) {
	for i := range args {
		if a := &args[i]; a.Name == name && (a.Type == Integer || a.Type == Double || a.Type == Str) {
			a.Type = t
		}
		retype(args[i].Arguments, name, t)
	}
}
