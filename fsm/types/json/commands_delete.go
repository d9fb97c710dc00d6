package json

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/document/jsonpath"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

var (
	declDel    = declareDel("JSON.DEL", "Deletes the values at a path, and the key if nothing remains.")
	declForget = declareDel("JSON.FORGET", "Same as JSON.DEL.")
)

func declareDel(name, summary string) command.Command {
	return command.Command{
		Command: spec.Command{
			Name: name, Syntax: "key [path]", Arity: -2,
			Group: spec.JSON, Keys: writesKey, Since: "1.0.0", Cost: costOfPath, Summary: summary,
		},
		Write: writer(cmdDel), Effects: command.ByHandler,
	}
}

func cmdDel(c *write) error {
	const event = "json.del"
	c.ignoreArgsAfter(2)
	d, matches, err := c.openExisting(c.pathAt(2))
	switch {
	case err == errNoKey:
		c.w.Int(0)
		return nil
	case err != nil:
		return err
	}
	matches = c.outermost(matches)
	whole := jsonpath.IsRoot(c.pathAt(2))
	for i := 0; i < len(matches) && !whole && err == nil; i++ {
		err = c.remove(&d, matches[i].at)
	}
	if c.w.Int(int64(len(matches))); err != nil {
		return err
	}
	if emptied := d.changed && d.root.Len() == 0; !whole && !emptied || c.check() != nil {
		return c.commit(&d, event)
	}
	if c.txn.Delete(d.key); c.txn.Effects() != nil {
		command.EmitValues(c.txn, c.args) // not every Redis deletes an emptied document
	}
	c.txn.Notify(keyspace.Modules, event, d.key)
	return nil
}

// remove deletes a value other than the root.
func (c *write) remove(d *draft, at []document.PathElement) error {
	last := at[len(at)-1]
	c.recordCall(d, at, "JSON.DEL", nil)
	_, err := c.update(d, at[:len(at)-1], func(parent document.Value) (document.Value, bool) {
		if c.meter.Spend(2*parent.EditSteps() + command.HashSteps(last.Name)); last.Index < 0 {
			return parent.Without(last.Name), true
		}
		return parent.Splice(last.Index, last.Index+1), true
	})
	return err
}

var declClear = command.Command{
	Command: spec.Command{
		Name: "JSON.CLEAR", Syntax: "key [path]", Arity: -2,
		Group: spec.JSON, Keys: writesKey, Since: "2.0.0", Cost: costOfPath,
		Summary: "Empties the arrays and objects at a path, and sets the numbers to 0.",
	},
	Write: writer(cmdClear), Effects: command.ByHandler,
}

func cmdClear(c *write) error {
	if len(c.args) > 3 {
		return c.wrongArity()
	}
	d, matches, err := c.openExisting(c.pathAt(2))
	if err != nil {
		return err
	}
	n := 0
	c.unportable = true // Redis 8.8 cannot clear an element of an array of numbers
	for _, m := range matches {
		changed, err := c.update(&d, m.at, func(v document.Value) (document.Value, bool) {
			empty, differs := cleared(v)
			if differs {
				c.recordSet(&d, m.at, empty)
			}
			return empty, differs
		})
		if err != nil {
			return err
		}
		n += command.BoolInt(changed)
	}
	c.w.Int(int64(n))
	return c.commit(&d, "json.clear")
}

func cleared(v document.Value) (document.Value, bool) {
	switch v.Kind() {
	case document.Array:
		return document.NewArray(), v.Len() > 0
	case document.Object:
		return document.NewObject(), v.Len() > 0
	}
	return document.NewInt(0), v.Float() != 0
}
