package syntax

import (
	"fmt"
	"math/bits"
	"slices"
)

// Lua's limits.
const (
	maxLocals   = 200   // in scope at once, per function
	maxDeclared = 32767 // in total, per function
	maxUpvalues = 60    // per function
	maxLevels   = 200   // nesting depth
)

// function is the parser state of the function being parsed.
type function struct {
	*Chunk
	outer    *function
	locals   []*variable // in scope
	declared int         // locals declared so far
	captured []*variable // parallel to Upvalues
	loops    int         // enclosing loops
}

// variable is a local in scope.
type variable struct {
	function *function
	index    int
	entry    *entry
	shadows  *variable // shadowed variable of the same name
}

// declare checks that the function may declare another local. pending is the number of locals that
// are declared but not yet in scope.
func (p *parser) declare(pending int) {
	f := p.function
	f.declared++
	if len(f.locals)+pending+1 > maxLocals {
		p.limitError(maxLocals, "local variables")
	} else if f.declared > maxDeclared && p.err == nil {
		p.err = fmt.Errorf("too many local variables")
	}
}

func (p *parser) limitError(n int, what string) {
	where := "main function"
	if p.function.Line > 0 {
		where = fmt.Sprintf("function at line %d", p.function.Line)
	}
	p.stop(fmt.Sprintf("%s has more than %d %s", where, n, what), "")
}

// enter brings declared locals into scope.
func (p *parser) enter(names ...string) {
	f := p.function
	for _, name := range names {
		e := p.names.add(name)
		e.variable = &variable{function: f, index: len(f.locals), entry: e, shadows: e.variable}
		f.locals = append(f.locals, e.variable)
	}
}

// leave removes all but the first n locals from scope.
func (p *parser) leave(n int) {
	f := p.function
	for i := len(f.locals) - 1; i >= n; i-- {
		f.locals[i].entry.variable = f.locals[i].shadows
	}
	f.locals = f.locals[:n]
}

// resolve binds name to a local, upvalue or global.
func (p *parser) resolve(name string) *Name {
	v := p.names.find(name)
	switch {
	case v == nil:
		return &Name{Name: name}
	case v.function == p.function:
		return &Name{Name: name, Scope: LocalScope, Index: v.index}
	}
	return &Name{Name: name, Scope: UpvalueScope, Index: p.capture(p.function, v)}
}

// capture returns v's upvalue index in f, adding v to f and the enclosing functions as needed.
func (p *parser) capture(f *function, v *variable) int {
	if i := slices.Index(f.captured, v); i >= 0 {
		return i
	}
	up := Upvalue{Name: v.entry.name, Local: v.function == f.outer, Index: v.index}
	if !up.Local {
		up.Index = p.capture(f.outer, v)
	}
	if len(f.captured) == maxUpvalues {
		inner := p.function
		p.function = f
		p.limitError(maxUpvalues, "upvalues")
		p.function = inner
		return 0
	}
	f.captured = append(f.captured, v)
	f.Upvalues = append(f.Upvalues, up)
	return len(f.captured) - 1
}

// names maps names to variables. It is a crit-bit tree, so lookup time is bounded by the name's
// length even for crafted input.
type names struct{ root *entry }

// entry is a node of the names tree. A leaf holds a name and its variable. A branch holds the index
// of the first bit at which the names below it differ.
type entry struct {
	name     string
	variable *variable // nil if none is in scope

	bit      int
	children [2]*entry // nil in a leaf
}

// find returns the variable with this name, or nil.
func (t *names) find(name string) *variable {
	if e := t.nearest(name); e != nil && e.name == name {
		return e.variable
	}
	return nil
}

func (t *names) nearest(name string) *entry {
	e := t.root
	for e != nil && e.children[0] != nil {
		e = e.children[bitOf(name, e.bit)]
	}
	return e
}

// add returns the entry for name, creating it if necessary.
func (t *names) add(name string) *entry {
	near := t.nearest(name)
	if near == nil {
		t.root = &entry{name: name}
		return t.root
	}
	if near.name == name {
		return near
	}
	i := 0
	for byteOf(name, i) == byteOf(near.name, i) {
		i++
	}
	bit := 8*i + bits.LeadingZeros8(byteOf(name, i)^byteOf(near.name, i))
	at := &t.root
	for (*at).children[0] != nil && (*at).bit < bit {
		at = &(*at).children[bitOf(name, (*at).bit)]
	}
	added, branch := &entry{name: name}, &entry{bit: bit}
	side := bitOf(name, bit)
	branch.children[side], branch.children[1-side] = added, *at
	*at = branch
	return added
}

// byteOf returns name[i], or 0 past the end.
func byteOf(name string, i int) byte {
	if i < len(name) {
		return name[i]
	}
	return 0
}

func bitOf(name string, i int) int { return int(byteOf(name, i/8)>>(7-i%8)) & 1 }
