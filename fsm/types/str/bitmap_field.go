package str

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/bits"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

var declBitField = command.Command{
	Command: spec.Command{
		Name: "BITFIELD",
		Syntax: "key [GET encoding offset | [OVERFLOW <WRAP | SAT | FAIL>] <SET encoding offset value | INCRBY encoding offset increment> " +
			"[GET encoding offset | [OVERFLOW <WRAP | SAT | FAIL>] <SET encoding offset value | INCRBY encoding offset increment> ...]]",
		Group: spec.Bitmap, Flags: spec.DenyOOM,
		Keys: []spec.KeySpec{{
			Flags: spec.RW | spec.Access | spec.Update | spec.VariableFlags, Index: 1, Step: 1,
			Notes: "This command allows both access and modification of the key",
		}},
		BlockNames: [][2]string{{"wrap_or_sat_or_fail", "write"}},
		CallFlags:  bitFieldFlags,
		Since:      "3.2.0", Cost: "O(1) for each operation",
		Summary: "Reads, sets and increments integers of any width that are stored in a string.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		ops, err := parseFieldOps(args[2:])
		if err != nil {
			return err
		}
		const maxKeyCopies = 128 // an undo log keeps a copy of the key for each write, up to this many
		if t.ClusterVersion >= feature.ReservedMemory && !t.Memory.Reserve(min(len(ops), maxKeyCopies)*len(args[1])) {
			return resp.ErrWorkingMemory
		}
		return runFieldOps(t, args[1], ops, w)
	},
	Grows:   bitFieldGrowth,
	Expands: bitFieldGrowth,
	Effects: command.AsVerbatim,
}

func bitFieldGrowth(v *keyspace.View, args command.Args) int64 {
	ops, err := parseFieldOps(args[2:])
	if err != nil {
		return 0 // the command will fail
	}
	return growsTo(v, args[1], requiredLength(ops))
}

var declBitFieldRO = command.Command{
	Command: spec.Command{
		Name: "BITFIELD_RO", Syntax: "key [GET encoding offset [GET encoding offset ...]]",
		Group: spec.Bitmap, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "6.0.0", Cost: "O(1) for each operation",
		Summary: "Reads integers of any width that are stored in a string.",
	},
	Read: cmdBitFieldRO,
}

func cmdBitFieldRO(v *keyspace.View, args command.Args, w *resp.Writer) error {
	ops, err := parseFieldOps(args[2:])
	if err != nil {
		return err
	}
	if requiredLength(ops) > 0 {
		return errBitfieldRO
	}
	text, _, err := v.String(args[1])
	if err != nil {
		return err
	}
	w.Array(len(ops))
	for _, op := range ops {
		w.Int(op.get(text))
	}
	return nil
}

// bitFieldFlags returns the key flags of a BITFIELD call.
func bitFieldFlags(args [][]byte) spec.KeyFlags {
	for i := 2; i < len(args); {
		switch left := len(args) - 1 - i; {
		case command.Is(args[i], "GET") && left >= 2:
			i += 3
		case (command.Is(args[i], "SET") || command.Is(args[i], "INCRBY")) && left >= 3:
			return spec.RW | spec.Access | spec.Update
		case command.Is(args[i], "OVERFLOW") && left >= 1:
			i += 2
		default: // syntax error: assume a write, as Redis does
			return spec.RW | spec.Access | spec.Update
		}
	}
	return spec.RO | spec.Access
}

// fieldOp is one operation of BITFIELD.
type fieldOp struct {
	name     byte // 'G' for GET, 'S' for SET or 'I' for INCRBY
	field    bits.Field
	offset   int64 // in bits
	value    int64 // operand of SET and INCRBY
	overflow bits.Overflow
}

// requiredLength returns the string length that the writes in ops require, or 0 if there are no
// writes.
func requiredLength(ops []fieldOp) (size int64) {
	for _, op := range ops {
		if op.name != 'G' {
			size = max(size, (op.offset+int64(op.field.Width)+7)/8)
		}
	}
	return size
}

func parseFieldOps(args command.Args) (ops []fieldOp, err error) {
	ops = make([]fieldOp, 0, len(args)/3)
	overflow := bits.Wrap
	for len(args) > 0 {
		op := fieldOp{overflow: overflow}
		words := 3 // arguments consumed, including the operation name
		switch left := len(args) - 1; {
		case command.Is(args[0], "GET") && left >= 2:
			op.name = 'G'
		case command.Is(args[0], "SET") && left >= 3:
			op.name, words = 'S', 4
		case command.Is(args[0], "INCRBY") && left >= 3:
			op.name, words = 'I', 4
		case command.Is(args[0], "OVERFLOW") && left >= 1:
			if overflow, err = parseOverflow(args[1]); err != nil {
				return nil, err
			}
			args = args[2:]
			continue
		default:
			return nil, resp.ErrSyntax
		}
		if err := op.parse(args[1:words]); err != nil {
			return nil, err
		}
		ops, args = append(ops, op), args[words:]
	}
	return ops, nil
}

func parseOverflow(arg []byte) (bits.Overflow, error) {
	switch {
	case command.Is(arg, "WRAP"):
		return bits.Wrap, nil
	case command.Is(arg, "SAT"):
		return bits.Saturate, nil
	case command.Is(arg, "FAIL"):
		return bits.Fail, nil
	}
	return 0, errOverflowType
}

// parse parses the operation's encoding, offset and value.
func (op *fieldOp) parse(args command.Args) (err error) {
	if op.field, err = parseField(args[0]); err != nil {
		return err
	}
	if op.offset, err = parseBitOffset(args[1], op.field.Width); err != nil {
		return err
	}
	if len(args) > 2 {
		op.value, err = command.ParseInt(args[2])
	}
	return err
}

// parseField parses a type such as "i16" or "u8". Like Redis, it stops at a NUL.
func parseField(arg []byte) (f bits.Field, err error) {
	if len(arg) == 0 || arg[0] != 'i' && arg[0] != 'u' {
		return f, errBitfieldType
	}
	f.Signed = arg[0] == 'i'
	maxWidth := int64(63)
	if f.Signed {
		maxWidth = 64
	}
	width, ok := decimal.ParseInt(command.CutNUL(arg[1:]))
	if !ok || width < 1 || width > maxWidth {
		return f, errBitfieldType
	}
	f.Width = int(width)
	return f, nil
}

// window returns a zero-padded copy of the bytes that op may touch, and how many of them came from
// text.
func (op *fieldOp) window(text keyspace.Text) (b [bits.Window]byte, n int) {
	at := int(op.offset / 8)
	for n < len(b) {
		chunk := text.Chunk(at + n)
		if len(chunk) == 0 {
			break
		}
		n += copy(b[n:], chunk)
	}
	return b, n
}

func (op *fieldOp) get(text keyspace.Text) int64 {
	b, _ := op.window(text)
	return op.field.Get(b[:], int(op.offset%8))
}

// runFieldOps executes ops in order. It first extends the string to cover the highest write, even
// if that write later overflows.
func runFieldOps(t *keyspace.Txn, key []byte, ops []fieldOp, w *resp.Writer) error {
	size, lookup := int(requiredLength(ops)), t.String
	if size == 0 { // read-only call
		lookup = t.View.String
	}
	text, _, err := lookup(key)
	if err != nil {
		return err
	}
	grew, wrote := size > text.Len(), false
	if grew {
		if _, err := t.WriteString(key, size-1, []byte{0}); err != nil {
			return err
		}
		text, _, _ = t.String(key)
	}
	w.Array(len(ops))
	for i, op := range ops {
		old := op.get(text)
		if op.name == 'G' {
			w.Int(old)
			continue
		}
		if op.overflow == bits.Saturate && t.ClusterVersion >= feature.Redis72 && op.name == 'S' && op.field.FarBelow(op.value) {
			op.value = math.MaxInt64
		}
		value, ok := op.field.Fit(op.value, op.overflow)
		reply := old
		if op.name == 'I' {
			value, ok = op.field.Add(old, op.value, op.overflow)
			reply = value
		}
		if !ok {
			w.Null()
			continue
		}
		w.Int(reply)
		wrote = wrote || grew || value != old
		if value != old {
			b, n := op.window(text)
			op.field.Put(b[:], int(op.offset%8), value)
			if _, err := t.WriteString(key, int(op.offset/8), b[:n]); err != nil {
				return err
			}
			if i < len(ops)-1 {
				text, _, _ = t.String(key)
			}
		}
	}
	if wrote {
		t.Notify(keyspace.Strings, "setbit", key)
	}
	return nil
}
