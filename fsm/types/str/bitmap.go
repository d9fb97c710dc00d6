package str

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/bits"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

func bitmapCommands() []command.Command {
	return []command.Command{
		// bitmap.go
		declBitCount, declBitPos, declGetBit, declSetBit,
		// bitmap_op.go
		declBitOp,
		// bitmap_field.go
		declBitField, declBitFieldRO,
	}
}

var declBitCount = command.Command{
	Command: spec.Command{
		Name: "BITCOUNT", Syntax: "key [start [end [BYTE | BIT]]]",
		Group: spec.Bitmap, Keys: spec.OneKey(spec.RO | spec.Access),
		BlockNames: [][2]string{{"start_end_byte_or_bit", "index"}, {"end_byte_or_bit", "end_index"}},
		Since:      "2.6.0", Cost: "O(N) with N the length of the string, or of the part that is looked at",
		Summary: "Counts the bits that are set in a string or in a part of it.",
	},
	Read:    cmdBitCount,
	Selects: selectedBytes,
}

func cmdBitCount(v *keyspace.View, args command.Args, w *resp.Writer) error {
	if v.ClusterVersion >= feature.Redis88 {
		if len(args) == 3 { // Valkey allows a start alone
			args = command.Args{args[0], args[1], args[2], []byte("-1")}
		}
		if err := checkBitRange(args[2:]); err != nil {
			return err
		}
	}
	text, ok, err := v.String(args[1])
	if err != nil {
		return err
	}
	if !ok {
		w.Int(0)
		return nil
	}
	r := bitRange{end: int64(text.Len()) * 8}
	switch len(args) {
	case 2:
	case 4, 5:
		if r, err = parseBitRange(args[2:], text.Len(), true); err != nil {
			return err
		}
	default:
		return resp.ErrSyntax
	}
	v.Steps += r.steps()
	w.Int(countBits(text, r))
	return nil
}

// checkBitRange validates the range of BITCOUNT or BITPOS. Since 7.4, Redis does so before it looks
// up the key.
func checkBitRange(args command.Args) (err error) {
	if len(args) > 3 {
		return resp.ErrSyntax
	}
	if len(args) > 0 {
		_, err = parseBitPosRange(args, 0)
	}
	return err
}

var declBitPos = command.Command{
	Command: spec.Command{
		Name: "BITPOS", Syntax: "key bit [start [end [BYTE | BIT]]]",
		Group: spec.Bitmap, Keys: spec.OneKey(spec.RO | spec.Access),
		BlockNames: [][2]string{{"start_end_byte_or_bit", "index"}, {"end_byte_or_bit", "end_index"}},
		Since:      "2.8.7", Cost: "O(N) with N the length of the string, or of the part that is looked at",
		Summary: "Finds the first set or clear bit in a string.",
	},
	Read: cmdBitPos,
}

func cmdBitPos(v *keyspace.View, args command.Args, w *resp.Writer) error {
	bit, err := command.ParseInt(args[2])
	if err != nil {
		return err
	}
	if bit != 0 && bit != 1 {
		return errBitArgument
	}
	if v.ClusterVersion >= feature.Redis88 {
		if err := checkBitRange(args[3:]); err != nil {
			return err
		}
	}
	text, ok, err := v.String(args[1])
	switch {
	case err != nil:
		return err
	case !ok: // a missing key is an infinite run of zeros; the range is ignored
		w.Int(-bit)
		return nil
	case len(args) > 6:
		return resp.ErrSyntax
	}
	r := bitRange{end: int64(text.Len()) * 8}
	if len(args) > 3 {
		if r, err = parseBitPosRange(args[3:], text.Len()); err != nil {
			return err
		}
	}
	at, searched := findBit(text, r, bit == 1), r
	if at >= 0 {
		searched.end = at
	}
	v.Steps += searched.steps()
	if at < 0 && bit == 0 && len(args) < 5 && r.start < r.end {
		at = r.end // with no end given, the string is padded with zeros
	}
	w.Int(at)
	return nil
}

// parseBitPosRange parses the start, end and unit of BITPOS, checking them in the same order as
// Redis.
func parseBitPosRange(args command.Args, size int) (bitRange, error) {
	switch len(args) {
	case 1:
		args = command.Args{args[0], []byte("-1")}
	case 3:
		if _, err := command.ParseInt(args[0]); err != nil {
			return bitRange{}, err
		}
		if _, err := unitIsBit(args[2]); err != nil {
			return bitRange{}, err
		}
	}
	return parseBitRange(args, size, false)
}

var declGetBit = command.Command{
	Command: spec.Command{
		Name: "GETBIT", Syntax: "key offset",
		Group: spec.Bitmap, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "2.2.0", Cost: "O(1)",
		Summary: "Returns the bit at an offset in a string.",
	},
	Read: cmdGetBit,
}

func cmdGetBit(v *keyspace.View, args command.Args, w *resp.Writer) error {
	offset, err := parseBitOffset(args[2], 0)
	if err != nil {
		return err
	}
	text, _, err := v.String(args[1])
	if err != nil {
		return err
	}
	command.WriteBool(w, bitAt(text, offset))
	return nil
}

var declSetBit = command.Command{
	Command: spec.Command{
		Name: "SETBIT", Syntax: "key offset value",
		Group: spec.Bitmap, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.DenyOOM,
		Since: "2.2.0", Cost: "O(1), and O(N) for the zeros that fill a gap before the offset",
		Summary: "Sets or clears the bit at an offset in a string, and returns its old value.",
	},
	Write:   cmdSetBit,
	Grows:   setBitGrowth,
	Expands: setBitGrowth,
	Effects: command.AsVerbatim,
}

func setBitGrowth(v *keyspace.View, args command.Args) int64 {
	offset, err := parseBitOffset(args[2], 0)
	if err != nil {
		return 0 // the command will fail
	}
	return growsTo(v, args[1], offset/8+1)
}

func cmdSetBit(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	offset, err := parseBitOffset(args[2], 0)
	if err != nil {
		return err
	}
	on, ok := decimal.ParseInt(args[3])
	if !ok || on != 0 && on != 1 {
		return errBitValue
	}
	text, _, err := t.String(args[1])
	if err != nil {
		return err
	}
	at := int(offset / 8)
	old := bitAt(text, offset)
	if at >= text.Len() || old != (on == 1) { // a no-op must not bump the key's version
		var b [1]byte
		copy(b[:], text.Chunk(at))
		bits.Field{Width: 1}.Put(b[:], int(offset%8), on)
		if _, err := t.WriteString(args[1], at, b[:]); err != nil {
			return err
		}
		t.Notify(keyspace.Strings, "setbit", args[1])
	}
	command.WriteBool(w, old)
	return nil
}

// parseBitOffset parses a bit offset. If width is positive, "#n" means n*width.
func parseBitOffset(arg []byte, width int) (int64, error) {
	scale := int64(1)
	if width > 0 && len(arg) > 0 && arg[0] == '#' {
		scale, arg = int64(width), arg[1:]
	}
	n, ok := decimal.ParseInt(arg)
	if !ok || n < 0 || n >= keyspace.MaxString*8/scale+1 || n*scale >= keyspace.MaxString*8 {
		return 0, resp.ErrBitOffset
	}
	return n * scale, nil
}

func bitAt(text keyspace.Text, offset int64) bool {
	at := int(offset / 8)
	return at < text.Len() && text.Chunk(at)[0]>>(7-offset%8)&1 == 1
}

// bitRange is the half-open range of bits [start, end). It is empty if start >= end.
type bitRange struct{ start, end int64 }

// parseBitRange parses "start end [BYTE | BIT]" for a string of size bytes. Negative indexes count
// from the end. If strict is set and both indexes are negative with start > end, it returns an
// empty range without clamping them or validating the unit.
func parseBitRange(args command.Args, size int, strict bool) (r bitRange, err error) {
	start, err := command.ParseInt(args[0])
	if err != nil {
		return r, err
	}
	end, err := command.ParseInt(args[1])
	if err != nil {
		return r, err
	}
	if strict && start < 0 && end < 0 && start > end {
		return r, nil
	}
	total, unit := int64(size), int64(8)
	if len(args) == 3 {
		bit, err := unitIsBit(args[2])
		if err != nil {
			return r, err
		}
		if bit {
			total, unit = total*8, 1
		}
	}
	if start < 0 {
		start = max(0, total+start)
	}
	if end < 0 {
		end = max(0, total+end)
	}
	end = min(end, total-1)
	if start > end {
		return r, nil
	}
	return bitRange{start * unit, (end + 1) * unit}, nil
}

func unitIsBit(arg []byte) (bool, error) {
	switch {
	case command.Is(arg, "BIT"):
		return true, nil
	case command.Is(arg, "BYTE"):
		return false, nil
	}
	return false, resp.ErrSyntax
}

// eachChunk calls fn for successive chunks of the range until fn returns false. In the first and
// last byte, bits outside the range take the value of padBit. fn also receives the index of the
// chunk's first bit.
func eachChunk(text keyspace.Text, r bitRange, padBit bool, fn func(at int64, chunk []byte) bool) {
	fill := byte(0)
	if padBit {
		fill = 0xff
	}
	edge := func(at int64) []byte { // a byte that straddles a range boundary
		var in byte = 0xff
		if at < r.start {
			in >>= r.start - at
		}
		if at+8 > r.end {
			in &= 0xff << (at + 8 - r.end)
		}
		return []byte{text.Chunk(int(at / 8))[0]&in | fill&^in}
	}
	at := r.start &^ 7
	if at < r.end && (at < r.start || at+8 > r.end) {
		if !fn(at, edge(at)) {
			return
		}
		at += 8
	}
	for whole := r.end &^ 7; at < whole; {
		chunk := text.Chunk(int(at / 8))
		chunk = chunk[:min(int64(len(chunk)), (whole-at)/8)]
		if !fn(at, chunk) {
			return
		}
		at += int64(len(chunk)) * 8
	}
	if at < r.end {
		fn(at, edge(at))
	}
}

func countBits(text keyspace.Text, r bitRange) (n int64) {
	eachChunk(text, r, false, func(_ int64, chunk []byte) bool {
		n += int64(bits.Count(chunk))
		return true
	})
	return n
}

// findBit returns the index of the first 1 bit in r (or 0 bit, if set is false), or -1 if there is
// none.
func findBit(text keyspace.Text, r bitRange, set bool) int64 {
	found := int64(-1)
	eachChunk(text, r, !set, func(at int64, chunk []byte) bool {
		if i := bits.Find(chunk, set); i >= 0 {
			found = at + int64(i)
		}
		return found < 0
	})
	return found
}

// steps returns the cost of scanning the range.
func (r bitRange) steps() int { return int(max(0, r.end-r.start) / 512) }
