package json

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/document/jsonpath"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// Servers differ in their filters, regular expressions, repeated matches, negative indexes and arithmetic. A command
// that uses any of these is unportable: it is propagated as one command for each edit, with a plain path and a
// computed value.

// maxHeldSize is the size of the largest value whose text an effect holds in memory.
const maxHeldSize = 64 << 10

// effect is the command for one edit.
type effect struct {
	name      string
	key, path []byte
	args      command.Args
	long      *document.Value // if set, it takes the place of args
}

// ignoreArgsAfter drops the arguments after position i from the effects. Redis ignores them, but Valkey rejects them.
func (c *write) ignoreArgsAfter(i int) { c.args = c.args[:min(len(c.args), i+1)] }

// recordSet records that the value at a location has become v.
func (c *write) recordSet(d *draft, at []document.PathElement, v document.Value) {
	if !c.unportable {
		return
	}
	e := effect{name: "JSON.SET", key: d.key}
	switch {
	case !c.meter.Spend(v.PrintSteps()) || c.txn.Effects() == nil:
	case v.Size() > maxHeldSize:
		long := v // only this copy is allocated
		e.long = &long
	default: // a small value may be part of a record that the command overwrites
		e.args = command.Args{v.AppendJSON(nil)}
	}
	c.addEffect(e, at)
}

// recordCall records that a command with the given arguments after its path has been applied at a location.
func (c *write) recordCall(d *draft, at []document.PathElement, name string, args command.Args) {
	if !c.unportable {
		return
	}
	for _, arg := range args {
		c.meter.Spend(2 + len(arg)/8)
	}
	c.addEffect(effect{name: name, key: d.key, args: args}, at)
}

// addEffect charges every replica alike, although only some record effects.
func (c *write) addEffect(e effect, at []document.PathElement) {
	steps := 10 + len(e.key)/8
	for _, s := range at {
		steps += 2 + len(s.Name)/2
	}
	if !c.meter.Spend(steps) || c.txn.Effects() == nil {
		return
	}
	var ok bool
	e.path, ok = pathOf(at)
	c.effects, c.unspellable = append(c.effects, e), c.unspellable || !ok
}

// pathOf returns the path of a location. ok is false if that is too long, or if Redis would drop a space in it.
func pathOf(at []document.PathElement) (path []byte, ok bool) {
	path = []byte("$")
	for _, s := range at {
		if s.Index >= 0 {
			path = append(strconv.AppendInt(append(path, '['), int64(s.Index), 10), ']')
			continue
		}
		if len(s.Name) > 0 && s.Name[0] == ' ' {
			return nil, false
		}
		path = append(path, `["`...)
		for _, b := range s.Name {
			if b == '"' || b == '\\' {
				path = append(path, '\\')
			}
			path = append(path, b)
		}
		path = append(path, `"]`...)
	}
	return path, len(path) <= jsonpath.MaxLen
}

// emit emits the effects of the command, after it has stored its drafts.
func (c *write) emit() {
	switch effects := c.txn.Effects(); {
	case effects == nil || !effects.Changed():
	case !c.unportable || c.unspellable || effects.Hidden():
		command.EmitVerbatim(c.txn, c.args)
	default:
		for _, e := range c.effects {
			if c.txn.Effect(e.name, e.key, TypeID).Arg(e.path).Arg(e.args...); e.long != nil {
				appendText(effects, *e.long)
			}
			effects.Flush()
		}
	}
}

// appendText appends the text of v to an effect. The text can be six times the size of v, so a long one is printed
// twice instead of being held: to measure it, and into the backlog.
func appendText(e *keyspace.Effects, v document.Value) {
	if v.Size() <= maxHeldSize {
		e.Arg(v.AppendJSON(nil))
		return
	}
	n := 0
	v.EachChunk(func(chunk []byte) { n += len(chunk) })
	e.Stream(n, v.EachChunk)
}
