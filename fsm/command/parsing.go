package command

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

// Verbatim is Command.ParseMemory for a command that only stores or compares its arguments.
func Verbatim(Args) int { return 0 }

// AnyGrammar is the default of Command.ParseMemory. It assumes that each argument becomes a syntax tree.
func AnyGrammar(args Args) (bytes int) {
	for _, arg := range args[1:] {
		bytes += workmem.TreeBytes(arg)
	}
	return bytes
}

// CanParse reports whether v has the memory to parse a call. If not, the command must fail; see MemoryError.
func (c *Command) CanParse(v *keyspace.View, args Args) bool {
	return c.ParseMemory == nil || v.Memory.CanParse(c.ParseMemory(args))
}

// reserveParsing makes the handlers and estimates of c reserve ParseMemory before they see the arguments.
func (c *Command) reserveParsing() {
	if c.ParseMemory == nil && c.From >= feature.ReservedMemory {
		c.ParseMemory = AnyGrammar
	}
	if c.ParseMemory == nil {
		return
	}
	inner := *c
	reserve := func(v *keyspace.View, args Args) bool { return v.Memory.Parsing().Reserve(inner.ParseMemory(args)) }
	if c.Read != nil {
		c.Read = func(v *keyspace.View, args Args, w *resp.Writer) error {
			if !reserve(v, args) {
				return resp.ErrWorkingMemory
			}
			return inner.Read(v, args, w)
		}
	}
	if c.Write != nil {
		c.Write = func(t *keyspace.Txn, args Args, w *resp.Writer) error {
			if !reserve(&t.View, args) {
				return resp.ErrWorkingMemory
			}
			return inner.Write(t, args, w)
		}
	}
	c.Grows, c.Expands = inner.guardEstimate(c.Grows), inner.guardEstimate(c.Expands)
}

// guardEstimate wraps a growth estimate so that it returns 0 if there is no memory to parse the call. If the View has
// no Meter, the wrapper also returns 0 for a call that is costly to parse. That is safe, because such an estimate is
// only a forecast, which Apply checks again.
func (c *Command) guardEstimate(estimate func(*keyspace.View, Args) int64) func(*keyspace.View, Args) int64 {
	if estimate == nil {
		return nil
	}
	return func(v *keyspace.View, args Args) int64 {
		if v.Memory == nil && c.isCostlyToParse(args) || !c.CanParse(v, args) {
			return 0
		}
		return estimate(v, args)
	}
}

// isCostlyToParse reports whether a call may be parsed only with a reservation.
func (c *Command) isCostlyToParse(args Args) bool {
	return c.ParseMemory != nil && c.ParseMemory(args) > workmem.Ordinary
}
