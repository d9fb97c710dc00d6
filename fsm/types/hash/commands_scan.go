package hash

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declHRandField = command.Command{
	Command: spec.Command{
		Name: "HRANDFIELD", Syntax: "key [count [WITHVALUES]]",
		Group: spec.Hash, BlockNames: [][2]string{{"count_withvalues", "options"}}, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "6.2.0", Cost: "O(N log M) with N the number of fields returned and M that of the hash's",
		Summary: "Returns random fields of a hash.",
	},
	Read:        cmdHRandField,
	CountVisits: command.RandomVisits,
}

func cmdHRandField(v *keyspace.View, args command.Args, w *resp.Writer) error {
	if len(args) == 2 {
		h, err := Find(v, args[1])
		switch {
		case err != nil:
			return err
		case h.Exists():
			fields := h.Pick()
			w.Bulk(fields.At(int(v.Rand().Below(uint64(fields.Len())))).Name)
		default:
			w.Null()
		}
		return nil
	}
	count, err := command.ParseInt(args[2])
	if err != nil {
		return err
	}
	if count == math.MinInt64 {
		return resp.ErrLongRange
	}
	values := len(args) == 4 && command.Is(args[3], "WITHVALUES")
	switch {
	case len(args) > 3 && !values:
		return resp.ErrSyntax
	case values && (count < -math.MaxInt64/2 || count > math.MaxInt64/2):
		return resp.ErrValueRange
	}
	h, err := Find(v, args[1])
	if err != nil {
		return err
	}
	return randomFields(v, h, count, fieldWriter{w, values, command.MaxReply})
}

// randomFields writes count distinct random fields. If count is negative, it writes -count fields,
// possibly with repeats.
func randomFields(v *keyspace.View, h View, count int64, w fieldWriter) error {
	switch {
	case !h.Exists() || count == 0:
		w.begin(0)
	case count >= int64(h.Len()):
		w.begin(int64(h.Len()))
		h.Each(w.write)
	case count > 0:
		if !v.Memory.Reserve(int(count) * command.PickBytes) {
			return resp.ErrWorkingMemory
		}
		v.Spend(int(count) * 2 * command.RankSteps)
		w.begin(count)
		fields := h.Pick()
		for _, i := range v.Rand().Distinct(int(count), fields.Len()) {
			w.write(fields.At(i))
		}
	case -count > int64(w.maxBytes/command.MinBulkLen):
		return resp.ErrReplyTooLong
	default:
		fields, rnd := h.Pick(), v.Rand()
		if err := command.Prepay(v, int(-count)*command.RankSteps); err != nil || w.Writer == nil { // skip the work if the reply is discarded
			return err
		}
		mark := w.Mark()
		w.begin(-count)
		for range -count {
			w.write(fields.At(int(rnd.Below(uint64(fields.Len())))))
			if w.Over() || w.Mark()-mark > w.maxBytes {
				return command.ReplyOverflow(v, w.Writer)
			}
		}
	}
	return nil
}

// fieldWriter writes fields, optionally with values. RESP3 nests each field and value as a pair.
type fieldWriter struct {
	*resp.Writer
	values   bool
	maxBytes int
}

func (w fieldWriter) begin(n int64) {
	if w.values {
		command.WritePairsHeader(w.Writer, int(n))
	} else {
		w.Array(int(n))
	}
}

func (w fieldWriter) write(f Field) {
	if w.values {
		w.OnlyInProto(3).Array(2)
	}
	w.Bulk(f.Name)
	if w.values {
		w.Bulk(f.Value)
	}
}

var declHScan = command.Command{
	Command: spec.Command{
		Name: "HSCAN", Syntax: "key cursor [MATCH pattern] [COUNT count] [NOVALUES]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "2.8.0", Cost: "O(log N + COUNT) for every call with N the number of fields",
		Summary: "Iterates over the fields and values of a hash.",
	},
	Read:        cmdHScan,
	LegacySteps: command.LegacyMemberScan,
	Selects:     command.ScannedMembers,
}

func cmdHScan(v *keyspace.View, args command.Args, w *resp.Writer) error {
	cursor, ok := command.ParseCursor(v, args[2])
	if !ok {
		return resp.ErrInvalidCursor
	}
	h, err := Find(v, args[1])
	if err != nil {
		return err
	}
	var o command.ScanOptions
	if h.Exists() { // like Redis, check the options only if the hash exists
		if o, err = command.ParseScanOptions(v, args); err != nil {
			return err
		}
	}
	o.Cursor = cursor
	var found []Field
	visit := func(f Field) {
		v.Spend(command.ScanSteps)
		if !o.HasPattern || command.Matches(v, o.Pattern, f.Name) {
			found = command.AppendReserved(v, found, f, 2*command.SliceBytes+command.WordBytes)
		}
	}
	next := command.ScanPage(v, &o, func(from uint64, count int) uint64 { return h.Scan(from, count, visit) })
	w.Array(2)
	w.BulkString(next)
	w.Array(o.Width() * len(found))
	for _, f := range found {
		w.Bulk(f.Name)
		if !o.NamesOnly {
			w.Bulk(f.Value)
		}
	}
	return nil
}
