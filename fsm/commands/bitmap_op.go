package commands

import (
	"github.com/raftkv/raftkv/fsm/internal/bits"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declBitOp = Command{
	Command: spec.Command{
		Name: "BITOP", Syntax: "operation destkey key [key ...]",
		Group: spec.Bitmap, Flags: spec.DenyOOM,
		Keys:  []spec.KeySpec{spec.KeyAt(2, spec.OW|spec.Update), {Flags: spec.RO | spec.Access, Index: 3, Last: -1, Step: 1}},
		Since: "2.6.0", Cost: "O(N) with N the length of all strings together",
		Summary: "Stores the result of a bitwise AND, OR, XOR or NOT of strings.",
	},
	Write: cmdBitOp,
	Grows: func(v *keyspace.View, args Args) int64 {
		longest := 0
		for _, key := range args[3:] {
			if e, ok := v.Peek(key); ok {
				text, _ := e.Text()
				longest = max(longest, text.Len())
			}
		}
		return stringCost(int64(longest))
	},
	Effects:     asVerbatim,
	LegacySteps: legacyTotal,
}

func cmdBitOp(t *keyspace.Txn, args Args, w *resp.Writer) error {
	op, err := parseBitOp(args)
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
	if err := prepay(&t.View, copySteps(longest)*len(texts)); err != nil {
		return err
	}
	if longest == 0 {
		remove(t, args[2])
	} else {
		t.SetLong(args[2], combine(op, texts, longest))
		t.Notify(keyspace.Strings, "set", args[2])
	}
	w.Int(int64(longest))
	return nil
}

func parseBitOp(args Args) (bits.Op, error) {
	for op, word := range []string{bits.And: "AND", bits.Or: "OR", bits.Xor: "XOR", bits.Not: "NOT"} {
		switch {
		case !is(args[1], word):
		case bits.Op(op) == bits.Not && len(args) != 4:
			return 0, resp.ErrBitOpNot
		default:
			return bits.Op(op), nil
		}
	}
	return 0, resp.ErrSyntax
}

// combine applies op to texts chunk by chunk. Shorter texts are zero-padded to size.
func combine(op bits.Op, texts []keyspace.Text, size int) *keyspace.LongString {
	const chunkSize = 64 << 10
	result := keyspace.NewLongString(size)
	sum, next := make([]byte, min(size, chunkSize)), make([]byte, min(size, chunkSize))
	for at := 0; at < size; at += chunkSize {
		sum = sum[:min(chunkSize, size-at)]
		next = next[:len(sum)]
		copyPadded(sum, texts[0], at)
		if op == bits.Not {
			bits.Combine(op, sum, sum)
		}
		for _, text := range texts[1:] {
			copyPadded(next, text, at)
			bits.Combine(op, sum, next)
		}
		result.Append(sum)
	}
	return result
}

// copyPadded fills dst from text, starting at offset at, and zeroes the remainder.
func copyPadded(dst []byte, text keyspace.Text, at int) {
	n := 0
	for chunk := text.Chunk(at); n < len(dst) && len(chunk) > 0; chunk = text.Chunk(at + n) {
		n += copy(dst[n:], chunk)
	}
	clear(dst[n:])
}
