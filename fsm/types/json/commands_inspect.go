package json

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// inspect replies with describe's reply for the first match of a legacy path, or else with an array of its replies
// for all matches.
func (c *call) inspect(root document.Value, path []byte, describe func(document.Value) error) error {
	if c.isLegacy(path) {
		match, err := c.first(root, path)
		if err != nil {
			return err
		}
		return describe(match)
	}
	matches, err := c.all(root, path)
	c.w.Array(len(matches))
	for i := 0; i < len(matches) && err == nil; i++ {
		err = describe(matches[i])
	}
	return err
}

// inspection is a command of the form "key [path]" that describes values of one kind. With a JSONPath, its reply has
// null for other kinds. With a legacy path, its reply is null if the key is absent.
type inspection struct {
	kind     document.Kind
	describe func(*call, document.Value) error
	noKey    resp.Error // with a JSONPath
	mismatch resp.Error // with a legacy path
	// lenient replies with null if a legacy path is invalid or has no match.
	lenient bool
}

func (in inspection) run(c *call) error {
	path := c.pathAt(2)
	legacy, matched := c.isLegacy(path), false
	root, exists, err := c.find(c.args[1])
	if err == nil && !exists && !legacy {
		return in.noKey
	}
	if !exists {
		c.w.Null()
		return err
	}
	err = c.inspect(root, path, func(v document.Value) error {
		switch matched = true; {
		case v.Kind() == in.kind:
			return in.describe(c, v)
		case legacy:
			return in.mismatch
		}
		c.w.Null()
		return nil
	})
	if legacy && in.lenient && !matched && !isReported(err) {
		c.w.Null()
		return nil
	}
	return err
}

func writeLen(c *call, v document.Value) error {
	c.w.Int(int64(v.Len() + len(v.Text())))
	return nil
}

var declArrLen = command.Command{
	Command: spec.Command{
		Name: "JSON.ARRLEN", Syntax: "key [path]", Arity: -2,
		Group: spec.JSON, Keys: readsKey, Since: "1.0.0", Cost: costOfPath,
		Summary: "Returns the length of the arrays at a path.",
	},
	Read:        reader(inspection{kind: document.Array, describe: writeLen, noKey: errNoKey, mismatch: errNoArray}.run),
	CountVisits: visits(1, false),
}

var declStrLen = command.Command{
	Command: spec.Command{
		Name: "JSON.STRLEN", Syntax: "key [path]", Arity: -2,
		Group: spec.JSON, Keys: readsKey, Since: "1.0.0", Cost: costOfPath,
		Summary: "Returns the length in bytes of the strings at a path.",
	},
	Read:        reader(inspection{kind: document.String, describe: writeLen, noKey: errNoKey, mismatch: errWantString}.run),
	CountVisits: visits(1, false),
}

var declObjLen = command.Command{
	Command: spec.Command{
		Name: "JSON.OBJLEN", Syntax: "key [path]", Arity: -2,
		Group: spec.JSON, Keys: readsKey, Since: "1.0.0", Cost: costOfPath,
		Summary: "Returns the number of members of the objects at a path.",
	},
	Read: reader(inspection{
		kind: document.Object, describe: writeLen, noKey: errNoObject, mismatch: errWantObject, lenient: true,
	}.run),
	CountVisits: visits(1, false),
}

var declObjKeys = command.Command{
	Command: spec.Command{
		Name: "JSON.OBJKEYS", Syntax: "key [path]", Arity: -2,
		Group: spec.JSON, Keys: readsKey, Since: "1.0.0", Cost: "O(N*log(N)) with N the number of members, plus the cost of the path",
		Summary: "Returns the member names of the objects at a path.",
	},
	Read: reader(inspection{
		kind: document.Object, describe: writeNames, noKey: errNoKey, mismatch: errNoObject, lenient: true,
	}.run),
	CountVisits: visits(1, true), Unbounded: mayRepeat,
}

func writeNames(c *call, object document.Value) error {
	if !c.meter.Spend(object.ScanSteps() + command.VisitSteps*object.Len()) {
		return errTooMuchWork
	}
	c.w.Array(object.Len())
	for name := range object.Members() {
		if err := c.countReply(len(name)); err != nil {
			return err
		}
		c.w.Bulk(name)
	}
	return nil
}

var declType = command.Command{
	Command: spec.Command{
		Name: "JSON.TYPE", Syntax: "key [path]", Arity: -2,
		Group: spec.JSON, Keys: readsKey, Since: "1.0.0", Cost: costOfPath,
		Summary: "Returns the types of the values at a path.",
	},
	Read: reader(cmdType), CountVisits: visits(1, false),
}

var kindNames = [...]string{
	document.Null: "null", document.Bool: "boolean", document.Integer: "integer", document.Float: "number",
	document.String: "string", document.Array: "array", document.Object: "object",
}

func cmdType(c *call) error {
	root, exists, err := c.find(c.args[1])
	if c.w.OnlyInProto(3).Array(1); !exists {
		c.w.Null()
		return err
	}
	err = c.inspect(root, c.pathAt(2), func(v document.Value) error {
		c.w.BulkString(kindNames[v.Kind()])
		return nil
	})
	if err != nil && c.isLegacy(c.pathAt(2)) && !isReported(err) {
		c.w.Null()
		return nil
	}
	return err
}

var declArrIndex = command.Command{
	Command: spec.Command{
		Name: "JSON.ARRINDEX", Syntax: "key path json [start [stop]]", Arity: -4,
		Group: spec.JSON, Keys: readsKey, Since: "1.0.0", Cost: "O(N) with N the size of the arrays, plus the cost of the path",
		Summary: "Returns the first index of a value in the arrays at a path.",
	},
	ParseMemory: pathBeforeValues,
	Read:        reader(cmdArrIndex), CountVisits: visits(1, true),
}

func cmdArrIndex(c *call) error {
	var start, stop int
	if err := parseInts(c.args[4:], &start, &stop); err != nil {
		return err
	}
	if len(c.args) > 6 {
		return c.wrongArity()
	}
	wanted, err := c.parseOperand(c.args[3])
	if err != nil {
		return err
	}
	root, exists, err := c.find(c.args[1])
	switch {
	case err != nil:
		return err
	case !exists:
		return errNoPath
	}
	return c.inspect(root, c.args[2], func(v document.Value) error {
		switch {
		case v.Kind() == document.Array:
			c.w.Int(int64(c.indexOf(v, wanted, start, stop)))
		case c.isLegacy(c.args[2]):
			return errWantArray
		default:
			c.w.Null()
		}
		return nil
	})
}

// indexOf searches [start, stop) for a value. A stop of 0 means the end.
func (c *call) indexOf(array, wanted document.Value, start, stop int) int {
	i := clampIndex(start, array.Len())
	if stop <= 0 {
		stop += array.Len()
	}
	c.meter.Spend(array.LookupSteps())
	for e := range array.ElementsFrom(i) {
		if i >= stop || c.meter.Exhausted() {
			break
		}
		if document.Strict.Equal(e, wanted, &c.meter) {
			return i
		}
		i++
	}
	return -1
}

// clampIndex returns the nearest valid index among n elements, or 0. A negative index counts from the end.
func clampIndex(index, n int) int {
	if index < 0 {
		index += n
	}
	return max(min(index, n-1), 0)
}

var declDebug = command.Command{
	Command: spec.Command{
		Name: "JSON.DEBUG", Group: spec.JSON, Since: "1.0.0", Cost: "Depends on subcommand.",
		Summary: "Inspects documents.",
	},
	Sub: []command.Command{
		{
			Command: spec.Command{
				Name: "MEMORY", Syntax: "key [path]", Arity: -3, Group: spec.JSON,
				Keys:  []spec.KeySpec{{Flags: spec.RO, Index: 2, Step: 1}},
				Since: "1.0.0", Cost: costOfPath, Summary: "Returns the memory of the values at a path in bytes.",
			},
			Read: reader(cmdDebugMemory), CountVisits: visits(2, false),
		},
		command.HelpSubcommand(spec.JSON, "1.0.0"),
	},
}

func cmdDebugMemory(c *call) error {
	root, exists, err := c.find(c.args[2])
	switch {
	case exists:
		return c.inspect(root, c.pathAt(3), func(v document.Value) error {
			c.w.Int(int64(v.Size()))
			return nil
		})
	case c.isLegacy(c.pathAt(3)):
		c.w.Int(0)
	default:
		c.w.Array(0)
	}
	return err
}
