package commands

import (
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm/internal/hash"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declHRandField = Command{
	Command: spec.Command{
		Name: "HRANDFIELD", Syntax: "key [count [WITHVALUES]]",
		Group: spec.Hash, BlockNames: [][2]string{{"count_withvalues", "options"}}, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "6.2.0", Cost: "O(N log M) with N the number of fields returned and M that of the hash's",
		Summary: "Returns random fields of a hash.",
	},
	Read: cmdHRandField,
}

func cmdHRandField(v *keyspace.View, args Args, w *resp.Writer) error {
	if len(args) == 2 {
		h, err := keyspace.FindHash(v, args[1])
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
	count, err := parseInt(args[2])
	if err != nil {
		return err
	}
	if count == math.MinInt64 {
		return resp.ErrLongRange
	}
	values := len(args) == 4 && is(args[3], "WITHVALUES")
	switch {
	case len(args) > 3 && !values:
		return resp.ErrSyntax
	case values && (count < -math.MaxInt64/2 || count > math.MaxInt64/2):
		return resp.ErrValueRange
	}
	h, err := keyspace.FindHash(v, args[1])
	if err != nil {
		return err
	}
	return randomFields(v, h, count, fieldWriter{w, values, maxReply})
}

// randomFields writes count distinct random fields. If count is negative, it writes -count fields,
// possibly with repeats.
func randomFields(v *keyspace.View, h keyspace.HashView, count int64, w fieldWriter) error {
	switch {
	case !h.Exists() || count == 0:
		w.begin(0)
	case count >= int64(h.Len()):
		w.begin(int64(h.Len()))
		h.Each(w.write)
	case count > 0:
		if !v.Memory.Reserve(int(count) * pickBytes) {
			return resp.ErrWorkingMemory
		}
		v.Spend(int(count) * 2 * rankSteps)
		w.begin(count)
		fields := h.Pick()
		for _, i := range v.Rand().Distinct(int(count), fields.Len()) {
			w.write(fields.At(i))
		}
	case -count > int64(w.maxBytes/minBulkLen):
		return resp.ErrReplyTooLong
	default:
		fields, rnd := h.Pick(), v.Rand()
		if err := prepay(v, int(-count)*rankSteps); err != nil || w.Writer == nil { // skip the work if the reply is discarded
			return err
		}
		mark := w.Mark()
		w.begin(-count)
		for range -count {
			w.write(fields.At(int(rnd.Below(uint64(fields.Len())))))
			if w.Over() || w.Mark()-mark > w.maxBytes {
				return replyOverflow(v, w.Writer)
			}
		}
	}
	return nil
}

// replyOverflow returns the error for a reply that turned out too long while it was written to w. That
// is a resp.LimitError only in a script, because elsewhere not every replica writes the reply. If w's own
// limit was reached, its owner reports that.
func replyOverflow(v *keyspace.View, w *resp.Writer) error {
	if v.Scripted && !w.Over() {
		return resp.ErrReplyTooLong
	}
	return resp.Error(resp.ErrReplyTooLong)
}

// maxReply limits the size in bytes of replies that can be huge even for small values, such as
// random picks with repeats. Redis has no such limit and can run out of memory.
const maxReply = keyspace.MaxString

// minBulkLen is the encoded length of an empty bulk string.
const minBulkLen = 6

// fieldWriter writes fields, optionally with values. RESP3 nests each field and value as a pair.
type fieldWriter struct {
	*resp.Writer
	values   bool
	maxBytes int
}

func (w fieldWriter) begin(n int64) {
	if w.values {
		writePairsHeader(w.Writer, int(n))
	} else {
		w.Array(int(n))
	}
}

func (w fieldWriter) write(f hash.Field) {
	if w.values {
		w.OnlyInProto(3).Array(2)
	}
	w.Bulk(f.Name)
	if w.values {
		w.Bulk(f.Value)
	}
}

var declHScan = Command{
	Command: spec.Command{
		Name: "HSCAN", Syntax: "key cursor [MATCH pattern] [COUNT count] [NOVALUES]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "2.8.0", Cost: "O(log N + COUNT) for every call with N the number of fields",
		Summary: "Iterates over the fields and values of a hash.",
	},
	Read:        cmdHScan,
	LegacySteps: legacyMemberScan,
}

func cmdHScan(v *keyspace.View, args Args, w *resp.Writer) error {
	cursor, ok := parseCursor(args[2])
	if !ok {
		return resp.ErrInvalidCursor
	}
	h, err := keyspace.FindHash(v, args[1])
	if err != nil {
		return err
	}
	var o scanOptions
	if h.Exists() { // like Redis, check the options only if the hash exists
		if o, err = parseScanOptions(v, args); err != nil {
			return err
		}
	}
	var found []hash.Field
	next := h.Scan(cursor, int(o.count), func(f hash.Field) {
		v.Spend(scanSteps)
		if !o.hasPattern || matches(v, o.pattern, f.Name) {
			found = appendReserved(v, found, f, 2*sliceBytes+wordBytes)
		}
	})
	w.Array(2)
	w.BulkString(strconv.FormatUint(next, 10))
	w.Array(o.width() * len(found))
	for _, f := range found {
		w.Bulk(f.Name)
		if !o.namesOnly {
			w.Bulk(f.Value)
		}
	}
	return nil
}
