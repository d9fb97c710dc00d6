package json

import (
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/resp/spec"
)

// onArrays returns an operation on arrays.
func onArrays(shifts bool, apply func(array document.Value, depth int) (result, error)) operation {
	return operation{accepts: is(document.Array), mismatch: errNoArray, shifts: shifts, apply: apply}
}

var declArrAppend = command.Command{
	Command: spec.Command{
		Name: "JSON.ARRAPPEND", Syntax: "key path json [json ...]", Arity: -3,
		Group: spec.JSON, Keys: writesKey, Flags: spec.DenyOOM, Since: "1.0.0", Cost: costOfValue,
		Summary: "Appends values to the arrays at a path.",
	},
	ParseMemory: pathBeforeValues,
	Write:       writer(cmdArrAppend), Grows: growsBy(3), Effects: command.ByHandler,
}

func cmdArrAppend(c *write) error {
	if len(c.args) == 3 {
		return c.wrongArity()
	}
	in, err := c.parseInsertion(c.args[3:])
	if err != nil {
		return err
	}
	return c.runForLengths(c.args[2], "json.arrappend", onArrays(false, func(array document.Value, depth int) (result, error) {
		return c.insert(array, depth, array.Len(), in)
	}))
}

var declArrInsert = command.Command{
	Command: spec.Command{
		Name: "JSON.ARRINSERT", Syntax: "key path index json [json ...]",
		Group: spec.JSON, Keys: writesKey, Flags: spec.DenyOOM, Since: "1.0.0", Cost: costOfValue,
		Summary: "Inserts values before an index of the arrays at a path.",
	},
	ParseMemory: pathBeforeValues,
	Write:       writer(cmdArrInsert), Grows: growsBy(4), Effects: command.ByHandler,
}

func cmdArrInsert(c *write) error {
	var index int
	if err := parseInts(c.args[3:], &index); err != nil {
		return err
	}
	in, err := c.parseInsertion(c.args[4:])
	if err != nil {
		return err
	}
	return c.runForLengths(c.args[2], "json.arrinsert", onArrays(true, func(array document.Value, depth int) (result, error) {
		at := index
		if at < 0 {
			at += array.Len()
		}
		if at < 0 || at > array.Len() {
			return result{}, errIndexBounds
		}
		return c.insert(array, depth, at, in)
	}))
}

// insertion holds the new elements of an array.
type insertion struct {
	values []document.Value
	depth  int // of the deepest value
	steps  int // to copy them
}

func (c *write) parseInsertion(texts command.Args) (in insertion, err error) {
	for _, text := range texts {
		parsed, err := c.parse(text, document.Precision{})
		if err != nil {
			return in, err
		}
		in.values, in.depth = append(in.values, parsed.Value), max(in.depth, parsed.Depth)
		in.steps += 3 + command.CopySteps(parsed.Size())
	}
	return in, nil
}

func (c *write) insert(array document.Value, depth, index int, in insertion) (result, error) {
	if err := checkDepth(depth+1, in.depth); err != nil || !c.meter.Spend(array.EditSteps()+in.steps) {
		return result{}, err
	}
	array = array.Splice(index, index, in.values...)
	return withLength(array, array.Len()), nil
}

var declArrTrim = command.Command{
	Command: spec.Command{
		Name: "JSON.ARRTRIM", Syntax: "key path start stop",
		Group: spec.JSON, Keys: writesKey, Since: "1.0.0", Cost: costOfPath,
		Summary: "Keeps only a range of the arrays at a path.",
	},
	Write: writer(cmdArrTrim), Effects: command.ByHandler,
}

func cmdArrTrim(c *write) error {
	var start, stop int
	if err := parseInts(c.args[3:], &start, &stop); err != nil {
		return err
	}
	c.unportable = start < 0 || stop < 0 // Valkey does not count from the end
	return c.runForLengths(c.args[2], "json.arrtrim", onArrays(true, func(array document.Value, _ int) (result, error) {
		n := array.Len()
		from, last := clampIndex(start, n), clampIndex(stop, n)
		if start >= n || from > last || n == 0 {
			return c.trimmed(document.NewArray(), 1, 0), nil
		}
		c.meter.Spend(2 * array.EditSteps())
		return c.trimmed(array.Splice(last+1, n).Splice(0, from), from, last), nil
	}))
}

// trimmed returns the result of keeping the elements in [from, last].
func (c *write) trimmed(array document.Value, from, last int) result {
	r := withLength(array, array.Len())
	if c.unportable {
		r.args = command.Args{strconv.AppendInt(nil, int64(from), 10), strconv.AppendInt(nil, int64(last), 10)}
	}
	return r
}

var declArrPop = command.Command{
	Command: spec.Command{
		Name: "JSON.ARRPOP", Syntax: "key [FORMAT STRINGS | EXPAND1 | EXPAND] [path [index]]", Arity: -2,
		Group: spec.JSON, Keys: writesKey, Since: "1.0.0", Cost: costOfValue,
		Summary: "Removes and returns an element of the arrays at a path.",
	},
	Write: writer(cmdArrPop), Effects: command.ByHandler,
}

// cmdArrPop accepts FORMAT in RESP2 too, because the log does not record the client's protocol.
func cmdArrPop(c *write) (err error) {
	format, index := asStrings, -1
	if len(c.args) > 3 && command.Is(c.args[2], "FORMAT") {
		if format, err = parseReplyFormat(c.args[3]); err != nil || format == asString {
			return errReplyFormat
		}
		c.args = slices.Concat(c.args[:2], c.args[4:]) // also for the effects
	}
	if c.ignoreArgsAfter(3); len(c.args) > 3 && parseInts(c.args[3:], &index) != nil {
		c.ignoreArgsAfter(2) // as Redis does
	}
	if format != asStrings && c.isLegacy(c.pathAt(2)) {
		return errLegacyFormat
	}
	r, err := c.run(c.pathAt(2), onArrays(true, func(array document.Value, _ int) (result, error) {
		i := clampIndex(index, array.Len())
		element, ok := array.Index(i)
		if !ok || !c.meter.Spend(array.EditSteps()) {
			return result{}, nil
		}
		return result{value: array.Splice(i, i+1), reply: element, done: true}, nil
	}))
	if err == nil {
		err = c.reply(&r, func(element document.Value) error { return c.writeAs(format, document.Format{}, element) })
	}
	if err != nil {
		return err
	}
	command.ReserveReply(c.view, c.replied) // commit notices a refusal
	return c.commit(&r.draft, "json.arrpop")
}
