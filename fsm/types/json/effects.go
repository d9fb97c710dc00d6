package json

import (
	"bytes"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
)

// Servers differ in their filters, regular expressions, repeated matches and arithmetic. A command that uses any of
// these is therefore propagated as a JSON.SET of the innermost value that contains all its changes.

// noteEdit narrows d.edited to what it has in common with another edit's location.
func (d *draft) noteEdit(at []document.Step) {
	if !d.changed {
		for _, s := range at {
			d.edited = append(d.edited, document.Step{Name: bytes.Clone(s.Name), Index: s.Index})
		}
		return
	}
	n := 0
	for n < min(len(at), len(d.edited)) && compareSteps(at[n], d.edited[n]) == 0 {
		n++
	}
	d.edited = d.edited[:n]
}

// emit emits the effects of the command, after it has stored its drafts.
func (c *write) emit(drafts ...draft) {
	switch effects := c.txn.Effects(); {
	case effects == nil || !effects.Changed():
	case !c.unportable || effects.Hidden():
		command.EmitVerbatim(c.txn, c.args)
	default:
		for _, d := range drafts {
			if d.changed {
				path, value := portablePath(d.root, d.edited)
				c.txn.Effect("JSON.SET", d.key, TypeID).Arg(path, value.AppendJSON(nil))
			}
		}
	}
}

// portablePath follows a location as far as every server reads its names alike.
func portablePath(root document.Value, at []document.Step) (path []byte, value document.Value) {
	const maxName = 256
	needsCare := func(r rune) bool { return r <= ' ' || r == '"' || r == '\'' || r == '\\' }
	path, value = []byte("$"), root
	for _, s := range at {
		child, exists := value.Child(s)
		switch {
		case exists && s.Index >= 0:
			path = append(strconv.AppendInt(append(path, '['), int64(s.Index), 10), ']')
		case !exists || len(s.Name) == 0 || len(s.Name) > maxName || bytes.ContainsFunc(s.Name, needsCare):
			return path, value
		default:
			path = append(append(append(path, `["`...), s.Name...), `"]`...)
		}
		value = child
	}
	return path, value
}
