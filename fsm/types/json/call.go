package json

import (
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/document/jsonpath"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// A command may take baseSteps, and stepsPerByte for each byte of the values that it is given and of the documents
// that it opens. Linear work thus always fits, but a path that multiplies it fails.
const (
	baseSteps    = 50_000_000
	stepsPerByte = 2
	maxSteps     = baseSteps + stepsPerByte*MaxSize

	matchSteps = 8  // to keep a match and reply about it
	valueBytes = 32 // of a document.Value or document.PathElement
)

// call is the state of a running command.
type call struct {
	view *keyspace.View
	args command.Args
	w    *resp.Writer

	meter     document.WorkMeter
	allowance int   // the limit on steps, unless a script has fewer left
	replied   int   // about how many bytes of values are in the reply
	given     int64 // bounds the Size of the values that have been parsed
}

func newCall(v *keyspace.View, args command.Args, w *resp.Writer) call {
	c := call{view: v, args: args, w: w, meter: document.WorkMeter{Memory: v.Memory}, allowance: baseSteps}
	if v.Imported || v.Offline() { // the source has accepted the work
		c.allowance = math.MaxInt / 2
	}
	c.allow(0)
	return c
}

// reader returns the handler of a read-only command.
func reader(run func(*call) error) func(*keyspace.View, command.Args, *resp.Writer) error {
	return func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		c := newCall(v, args, w)
		return c.finish(run(&c))
	}
}

// allow raises the limit on steps for input of the given size.
func (c *call) allow(bytes int) {
	c.allowance = max(c.allowance, min(c.allowance+stepsPerByte*bytes, maxSteps))
	if c.meter.MaxSteps = c.allowance; c.view.Scripted {
		c.meter.MaxSteps = min(c.allowance, c.view.StepsLeft-c.view.Steps)
	}
}

// finish charges for the command, and replaces its result if it has run out of steps or memory.
func (c *call) finish(err error) error {
	c.view.Spend(max(min(c.meter.Steps, c.meter.MaxSteps+1), 0))
	switch {
	case !c.meter.Exhausted():
		return err
	case c.view.Memory.Exceeded():
		return resp.ErrWorkingMemory
	case c.view.Exhausted():
		return command.ErrOutOfSteps
	}
	return errTooMuchWork
}

// find returns the document at key, which is valid until the next call.
func (c *call) find(key []byte) (root document.Value, exists bool, err error) {
	d, exists, err := keyspace.Find[*Document](c.view, key)
	if err != nil {
		return root, false, errWrongType
	}
	if exists {
		root = d.root
		c.allow(root.Size())
	}
	return root, exists, nil
}

var legacyRoot = []byte(".")

// pathAt returns an optional path argument.
func (c *call) pathAt(i int) []byte {
	if i < len(c.args) {
		return c.args[i]
	}
	return legacyRoot
}

// follows810 reports whether the commands follow RedisJSON 8.10 rather than 8.8.
func follows810(v *keyspace.View) bool { return v.ClusterVersion >= feature.JSON810 }

func dialectOf(v *keyspace.View) jsonpath.Dialect { return jsonpath.Dialect(follows810(v)) }

func (c *call) isLegacy(path []byte) bool { return dialectOf(c.view).IsLegacy(path) }

// compile parses a path that must select values of the document.
func (c *call) compile(text []byte) (*jsonpath.Path, error) {
	p, err := c.compileQuery(text)
	if err == nil && !p.Selects() {
		return nil, errProjection
	}
	return p, err
}

// compileQuery is like compile, but also accepts a projection.
func (c *call) compileQuery(text []byte) (*jsonpath.Path, error) {
	d := dialectOf(c.view)
	if !c.meter.Spend(d.CompileSteps(text)) {
		return nil, errTooMuchWork
	}
	p, err := d.Compile(text)
	return p, replyError("", err)
}

// parse decodes a value to store.
func (c *call) parse(text []byte, precision document.Precision) (document.Parsed, error) {
	c.allow(len(text))
	c.given += maxSizeOf(text)
	parsed, err := document.ParseRounded(text, precision, &c.meter)
	return parsed, replyError("", err)
}

// parseOperand decodes a value that is not stored as it is. Only such a value's errors have a code in Redis.
func (c *call) parseOperand(text []byte) (document.Value, error) {
	c.allow(len(text))
	c.given += maxSizeOf(text)
	parsed, err := document.Parse(text, &c.meter)
	return parsed.Value, replyError("ERR ", err)
}

// replyError converts the error of a parser, which may be nil.
func replyError(code string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, document.ErrNotUTF8):
		return errNotUTF8
	case errors.Is(err, jsonpath.ErrTooComplex):
		return errPathLimit
	}
	return resp.Error(code + err.Error())
}

// isLimit reports whether err is one of our own limits, which must reach the client even where Redis hides errors.
func isLimit(err error) bool {
	_, is := errors.AsType[resp.LimitError](err)
	return is
}

// isReported reports whether err reaches the client of a command that replies with null for an invalid path.
func isReported(err error) bool { return isLimit(err) || err == errProjection }

// first returns the first match of a path. The error is errNoPath if there is none.
func (c *call) first(root document.Value, path []byte) (match document.Value, err error) {
	p, err := c.compile(path)
	if err != nil {
		return match, err
	}
	match, ok := p.First(root, &c.meter)
	if !ok {
		return match, errNoPath
	}
	return match, nil
}

// all returns the matches of a path.
func (c *call) all(root document.Value, path []byte) ([]document.Value, error) {
	p, err := c.compile(path)
	if err != nil {
		return nil, err
	}
	return c.matches(root, p), nil
}

// results returns the values that p computes, or else its matches.
func (c *call) results(root document.Value, p *jsonpath.Path) []document.Value {
	if values, computed := p.Project(root, &c.meter); computed {
		return values
	}
	return c.matches(root, p)
}

func (c *call) matches(root document.Value, p *jsonpath.Path) (matches []document.Value) {
	p.Each(root, &c.meter, func(match document.Value) bool {
		matches = command.AppendReserved(c.view, matches, match, valueBytes)
		return c.meter.Spend(matchSteps)
	})
	return matches
}

// parseInts parses as many of args as there are variables.
func parseInts(args command.Args, into ...*int) error {
	for i, arg := range args[:min(len(args), len(into))] {
		n, ok := decimal.ParseInt(arg)
		if !ok {
			return errNotInteger
		}
		*into[i] = int(n)
	}
	return nil
}

// wrongArity returns the error for arguments that the declared arity allows.
func (c *call) wrongArity() error { return resp.WrongArity(string(c.args[0])) }
