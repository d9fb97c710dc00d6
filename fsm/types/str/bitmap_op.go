package str

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/bits"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declBitOp = command.Command{
	Command: spec.Command{
		Name: "BITOP", Syntax: "<AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE> destkey key [key ...]",
		Group: spec.Bitmap, Flags: spec.DenyOOM,
		Keys:  []spec.KeySpec{spec.KeyAt(2, spec.OW|spec.Update), {Flags: spec.RO | spec.Access, Index: 3, Last: -1, Step: 1}},
		Since: "2.6.0", Cost: "O(N) with N the length of all strings together",
		Summary: "Stores the result of a bitwise operation on strings.",
	},
	Write:    cmdBitOp,
	Repeats:  command.RedundantKeys,
	Bytewise: true,
	Grows: func(v *keyspace.View, args command.Args) int64 {
		longest := 0
		for _, key := range args[3:] {
			if e, ok := v.Peek(key); ok {
				text, _ := e.Text()
				longest = max(longest, text.Len())
			}
		}
		return command.StringCost(int64(longest))
	},
	Effects:     command.Effect{Emit: emitBitOp},
	LegacySteps: command.LegacyTotal,
}

func cmdBitOp(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	op, err := parseBitOp(args, t.ClusterVersion)
	if err != nil {
		return err
	}
	texts := make([]keyspace.Text, len(args)-3)
	longest := 0
	for i, key := range args[3:] {
		if texts[i], _, err = t.View.String(key); err != nil {
			return err
		}
		longest = max(longest, texts[i].Len())
	}
	if err := command.Prepay(&t.View, command.CopySteps(longest)*len(texts)*op.cost); err != nil {
		return err
	}
	if !t.Memory.Reserve(longest) {
		return resp.ErrWorkingMemory
	}
	if longest == 0 {
		command.Remove(t, args[2])
	} else {
		t.SetLong(args[2], combine(op, texts, longest))
		t.NotifyOverwrite(args[2])
		t.Notify(keyspace.Strings, "set", args[2])
	}
	w.Int(int64(longest))
	return nil
}

// bitOperator is an operator of BITOP.
type bitOperator struct {
	name       string
	minSources int
	cost       int    // per source, relative to a copy
	from       uint64 // the cluster version that added it
	// apply computes a chunk of the result in c.sum.
	apply func(c *bitChunk, sources []keyspace.Text)
}

var bitOperators = [...]bitOperator{
	{"AND", 1, 1, 0, func(c *bitChunk, sources []keyspace.Text) { c.fold(bits.And, sources) }},
	{"OR", 1, 1, 0, func(c *bitChunk, sources []keyspace.Text) { c.fold(bits.Or, sources) }},
	{"XOR", 1, 1, 0, func(c *bitChunk, sources []keyspace.Text) { c.fold(bits.Xor, sources) }},
	{"NOT", 1, 1, 0, func(c *bitChunk, sources []keyspace.Text) { bits.Combine(bits.Not, c.sum, c.load(sources[0])) }},
	{"DIFF", 2, 1, feature.Redis88, func(c *bitChunk, sources []keyspace.Text) { c.fold(bits.AndNot, sources) }},
	{"DIFF1", 2, 1, feature.Redis88, func(c *bitChunk, sources []keyspace.Text) { c.unionWithFirst(bits.AndNot, sources) }},
	{"ANDOR", 2, 1, feature.Redis88, func(c *bitChunk, sources []keyspace.Text) { c.unionWithFirst(bits.And, sources) }},
	{"ONE", 1, 3, feature.Redis88, (*bitChunk).exactlyOne},
}

func parseBitOp(args command.Args, version uint64) (*bitOperator, error) {
	for i := range bitOperators {
		switch op, sources := &bitOperators[i], len(args)-3; {
		case !command.Is(args[1], op.name) || version < op.from:
		case op.name == "NOT" && sources != 1:
			return nil, errBitOpNot
		case sources < op.minSources:
			return nil, errBitOpSources(op.name)
		default:
			return op, nil
		}
	}
	return nil, resp.ErrSyntax
}

// emitBitOp repeats the call if every Redis version has its operator, and emits the result
// otherwise.
func emitBitOp(t *keyspace.Txn, args command.Args) {
	if _, err := parseBitOp(args, feature.First); err != nil {
		command.EmitValues(t, args)
	} else {
		command.EmitVerbatim(t, args)
	}
}

// combine applies op to texts chunk by chunk. Shorter texts are zero-padded to size.
func combine(op *bitOperator, texts []keyspace.Text, size int) *keyspace.LongString {
	const chunkSize = 64 << 10
	result := keyspace.NewLongString(size)
	c := bitChunk{sum: make([]byte, min(size, chunkSize)), next: make([]byte, min(size, chunkSize))}
	for ; c.at < size; c.at += chunkSize {
		c.sum = c.sum[:min(chunkSize, size-c.at)]
		c.next = c.next[:len(c.sum)]
		op.apply(&c, texts)
		result.Append(c.sum)
	}
	return result
}

// bitChunk holds the buffers for the chunk of a BITOP that starts at offset at.
type bitChunk struct {
	at        int
	sum, next []byte // of equal length
	seen      []byte // used only by exactlyOne
}

// load returns the chunk of a source. It is valid until the next call.
func (c *bitChunk) load(source keyspace.Text) []byte {
	copyPadded(c.next, source, c.at)
	return c.next
}

// fold combines the sources from left to right.
func (c *bitChunk) fold(op bits.Op, sources []keyspace.Text) {
	copyPadded(c.sum, sources[0], c.at)
	for _, source := range sources[1:] {
		bits.Combine(op, c.sum, c.load(source))
	}
}

// unionWithFirst combines the union of the later sources with the first.
func (c *bitChunk) unionWithFirst(op bits.Op, sources []keyspace.Text) {
	c.fold(bits.Or, sources[1:])
	bits.Combine(op, c.sum, c.load(sources[0]))
}

// exactlyOne keeps the bits that are set in exactly one source.
func (c *bitChunk) exactlyOne(sources []keyspace.Text) {
	copyPadded(c.sum, sources[0], c.at)
	c.seen = append(c.seen[:0], c.sum...)
	for _, source := range sources[1:] {
		next := c.load(source)
		bits.Combine(bits.AndNot, c.sum, next)
		bits.Combine(bits.AndNot, next, c.seen) // only the bits that are new
		bits.Combine(bits.Or, c.sum, next)
		bits.Combine(bits.Or, c.seen, next)
	}
}

// copyPadded fills dst from text, starting at offset at, and zeroes the remainder.
func copyPadded(dst []byte, text keyspace.Text, at int) {
	n := 0
	for chunk := text.Chunk(at); n < len(dst) && len(chunk) > 0; chunk = text.Chunk(at + n) {
		n += copy(dst[n:], chunk)
	}
	clear(dst[n:])
}
