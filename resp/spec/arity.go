package spec

import (
	"fmt"
	"strings"
)

// Arity returns the command's arity as Redis defines it, counting the command and subcommand names.
// A positive arity is exact and a negative one is a minimum. It is derived from Syntax unless
// c.Arity is set.
func Arity(c *Command) int {
	if c.Arity != 0 {
		return c.Arity
	}
	base := 1
	if c.Container != "" {
		base = 2
	}
	if len(c.Subcommands) > 0 && c.Syntax == "" {
		return -2
	}
	args, err := ParseSyntax(c.Syntax)
	if err != nil {
		return -base
	}
	n, exact := count(args)
	if exact {
		return base + n
	}
	return -(base + n)
}

// Accepts reports whether argc, which includes the name, satisfies the command's arity. It is cheap
// after Resolve.
func (c *Command) Accepts(argc int) bool {
	arity := Arity(c)
	return argc == arity || arity < 0 && argc >= -arity
}

// Resolve validates the declaration and fills in the derived fields Arity, ID and each subcommand's
// Container. It is idempotent, and checks the syntax only the first time.
func (c *Command) Resolve() error {
	if c.Name == "" || len(c.Name) > maxName {
		return fmt.Errorf("name must be 1 to %d characters long", maxName)
	}
	if c.ID == 0 { // a declaration is in several tables, and parsing is most of the cost of building one
		if _, err := ParseSyntax(c.Syntax); err != nil {
			return fmt.Errorf("invalid syntax %q: %w", c.Syntax, err)
		}
	}
	for i := range c.Subcommands {
		sub := &c.Subcommands[i]
		sub.Container = c.Name
		if err := sub.Resolve(); err != nil {
			return fmt.Errorf("%s: %w", sub.Name, err)
		}
	}
	c.Arity, c.ID = Arity(c), c.id()
	return nil
}

// id returns the FNV-1a hash of the full name.
func (c *Command) id() uint32 {
	h := uint32(2166136261)
	for _, b := range []byte(c.FullName()) {
		h = (h ^ uint32(b)) * 16777619
	}
	return h
}

// FullName returns the lower-case name used by COMMAND and in errors, such as "get" or
// "client|kill".
func (c *Command) FullName() string {
	if c.Container == "" {
		return strings.ToLower(c.Name)
	}
	return strings.ToLower(c.Container) + "|" + strings.ToLower(c.Name)
}

// count returns the minimum number of words that args take, and whether that number is exact.
func count(args []Argument) (n int, exact bool) {
	exact = true
	for i := range args {
		m, e := args[i].count()
		n += m
		exact = exact && e
	}
	return n, exact
}

func (a *Argument) count() (n int, exact bool) {
	if a.Optional {
		return 0, false
	}
	switch a.Type {
	case PureToken:
		n, exact = 0, true // the token itself is counted below
	case Block:
		n, exact = count(a.Arguments)
	case OneOf:
		for i := range a.Arguments {
			m, e := a.Arguments[i].count()
			if i == 0 {
				n, exact = m, e
			}
			exact = exact && e && m == n
			n = min(n, m)
		}
	default:
		n, exact = 1, true
	}
	if a.Token != "" {
		n++
	}
	return n, exact && !a.Multiple
}
