package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/spec"
)

func listCommands() []Command {
	return []Command{
		// list.go
		declLIndex, declLInsert, declLLen, declLPos, declLRange, declLRem, declLSet, declLTrim,
		// list_push.go
		declLMPop, declLPop, declLPush, declLPushX, declRPop, declRPush, declRPushX,
		// list_move.go
		declBLMove, declBLMPop, declBLPop, declBRPop, declBRPopLPush, declLMove, declRPopLPush,
	}
}

var declLIndex = Command{
	Command: spec.Command{
		Name: "LINDEX", Syntax: "key index",
		Group: spec.List, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "1.0.0", Cost: "O(log(N)) with N the length of the list",
		Summary: "Returns the element at an index of a list. A negative index counts from the end.",
	},
	Read: cmdLIndex,
}

func cmdLIndex(v *keyspace.View, args Args, w *resp.Writer) error {
	l, ok, err := keyspace.Find[keyspace.ListValue](v, args[1])
	if err != nil {
		return err
	}
	if !ok {
		w.Null()
		return nil
	}
	i, err := parseInt(args[2])
	if err != nil {
		return err
	}
	if i < 0 {
		i += int64(l.Len())
	}
	if i < 0 || i >= int64(l.Len()) {
		w.Null()
	} else {
		w.Bulk(l.At(int(i)))
	}
	return nil
}

var declLInsert = Command{
	Command: spec.Command{
		Name: "LINSERT", Syntax: "key <BEFORE | AFTER> pivot element",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Insert), Flags: spec.DenyOOM,
		Since: "2.2.0", Cost: "O(N) with N the number of elements before the pivot",
		Summary: "Inserts an element into a list, before or after the first occurrence of the pivot.",
	},
	Write:   cmdLInsert,
	Effects: asVerbatim,
}

func cmdLInsert(t *keyspace.Txn, args Args, w *resp.Writer) error {
	after := is(args[2], "AFTER")
	if !after && !is(args[2], "BEFORE") {
		return resp.ErrSyntax
	}
	l, ok, err := keyspace.Edit[keyspace.ListValue](t, args[1])
	if err != nil {
		return err
	}
	if !ok {
		w.Int(0)
		return nil
	}
	i, found := 0, false
	l.Ascend(0, func(element []byte) bool {
		if found = sameElement(&t.View, element, args[3]); !found {
			i++
		}
		return !found
	})
	t.Steps += i
	if !found {
		w.Int(-1)
		return nil
	}
	if after {
		i++
	}
	l.Insert(i, args[4])
	markChanged(t, event{keyspace.Lists, "linsert", args[1]})
	w.Int(int64(l.Len()))
	return nil
}

// longElement is the minimum element length at which a comparison can cost more than one step.
const longElement = 512

// sameElement reports whether a equals b, charging for long comparisons.
func sameElement(v *keyspace.View, a, b []byte) bool {
	if len(a) >= longElement && len(a) == len(b) {
		v.Spend(2 * compareSteps(a, b))
	}
	return bigcopy.Equal(a, b)
}

var declLLen = Command{
	Command: spec.Command{
		Name: "LLEN", Syntax: "key",
		Group: spec.List, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns the length of a list.",
	},
	Read: length[keyspace.ListValue],
}

var declLPos = Command{
	Command: spec.Command{
		Name: "LPOS", Syntax: "key element [RANK rank] [COUNT num-matches] [MAXLEN len]",
		Group: spec.List, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "6.0.6", Cost: "O(N) with N the number of elements that are looked at",
		Summary: "Returns the indexes of matching elements in a list.",
	},
	Read: cmdLPos,
}

func cmdLPos(v *keyspace.View, args Args, w *resp.Writer) error {
	o, err := parseLPosOptions(args[3:])
	if err != nil {
		return err
	}
	l, ok, err := keyspace.Find[keyspace.ListValue](v, args[1])
	if err != nil {
		return err
	}
	var matches []int
	if ok {
		matches = o.find(v, l, args[2])
	}
	switch {
	case o.many:
		w.Array(len(matches))
		for _, i := range matches {
			w.Int(int64(i))
		}
	case len(matches) > 0:
		w.Int(int64(matches[0]))
	default:
		w.Null()
	}
	return nil
}

type lposOptions struct {
	rank   int64 // ordinal of the first match to return; if negative, search from the tail
	many   bool  // COUNT was given
	count  int64 // 0 means no limit
	maxLen int64 // maximum number of comparisons; 0 means no limit
}

func parseLPosOptions(args Args) (o lposOptions, err error) {
	o.rank, o.count = 1, 1
	for ; len(args) > 0; args = args[2:] {
		switch {
		case len(args) > 1 && is(args[0], "RANK"):
			if o.rank, err = parseInt(args[1]); err != nil {
				return o, err
			}
			switch o.rank {
			case 0:
				return o, resp.ErrRankZero
			case math.MinInt64: // cannot be negated
				return o, resp.ErrCountRange
			}
		case len(args) > 1 && is(args[0], "COUNT"):
			o.many = true
			if o.count, err = parseIntMin(args[1], 0, resp.ErrCountBelow0); err != nil {
				return o, err
			}
		case len(args) > 1 && is(args[0], "MAXLEN"):
			if o.maxLen, err = parseIntMin(args[1], 0, resp.ErrMaxLenBelow0); err != nil {
				return o, err
			}
		default:
			return o, resp.ErrSyntax
		}
	}
	return o, nil
}

// find returns the indexes of the matches in search order.
func (o *lposOptions) find(v *keyspace.View, l keyspace.ListValue, element []byte) (matches []int) {
	i, step := 0, 1
	skip := o.rank - 1
	if o.rank < 0 {
		i, step = l.Len()-1, -1
		skip = -1 - o.rank
		if o.rank == math.MinInt64 { // negation overflows in Redis, so no match is skipped
			skip = 0
		}
	}
	examined := int64(0)
	visit := func(have []byte) bool {
		if sameElement(v, have, element) {
			if skip--; skip < 0 {
				matches = appendReserved(v, matches, i, wordBytes)
			}
		}
		i += step
		examined++
		return examined != o.maxLen && (o.count == 0 || int64(len(matches)) < o.count)
	}
	if step > 0 {
		l.Ascend(i, visit)
	} else {
		l.Descend(i, visit)
	}
	v.Steps += int(examined)
	return matches
}

var declLRange = Command{
	Command: spec.Command{
		Name: "LRANGE", Syntax: "key start stop",
		Group: spec.List, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "1.0.0", Cost: "O(log(N)+M) with N the length of the list and M the number of elements returned",
		Summary: "Returns a range of elements from a list.",
	},
	Read: cmdLRange,
}

func cmdLRange(v *keyspace.View, args Args, w *resp.Writer) error {
	r, err := parseRange(args[2], args[3])
	if err != nil {
		return err
	}
	l, ok, err := keyspace.Find[keyspace.ListValue](v, args[1])
	if err != nil {
		return err
	}
	if !ok {
		w.Array(0)
		return nil
	}
	from, to := r.within(l.Len())
	writeElements(w, l, from, to-from)
	return nil
}

// writeElements writes an array of n consecutive list elements, beginning at the given index.
func writeElements(w *resp.Writer, l keyspace.ListValue, from, n int) {
	w.Array(n)
	if n == 0 || w == nil {
		return
	}
	l.Ascend(from, func(element []byte) bool {
		w.Bulk(element)
		n--
		return n > 0
	})
}

var declLRem = Command{
	Command: spec.Command{
		Name: "LREM", Syntax: "key count element",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Delete),
		Since: "1.0.0", Cost: "O(N) with N the length of the list",
		Summary: "Removes the first, the last or all occurrences of an element from a list.",
	},
	Write:   cmdLRem,
	Effects: asVerbatim,
}

func cmdLRem(t *keyspace.Txn, args Args, w *resp.Writer) error {
	count, err := parseInt(args[2])
	if err != nil {
		return err
	}
	l, ok, err := keyspace.Edit[keyspace.ListValue](t, args[1])
	if err != nil {
		return err
	}
	n := 0
	if ok {
		limit, rank := l.Len(), int64(1)
		if count > 0 {
			limit = int(min(count, int64(limit)))
		} else if count < 0 {
			limit, rank = int(min(uint64(-count), uint64(limit))), -1
		}
		measured := t.ClusterVersion >= feature.FullStepCosts
		if limit == l.Len() && (len(args[3]) < longElement || !measured) {
			t.Steps += limit
		} else if t.Scripted || measured { // charge by element: Remove works by page, and page layout differs between replicas
			(&lposOptions{rank: rank, count: int64(limit)}).find(&t.View, l, args[3])
		}
		n = l.Remove(args[3], limit, count < 0)
	}
	replyChanges(t, event{keyspace.Lists, "lrem", args[1]}, n, w)
	return nil
}

var declLSet = Command{
	Command: spec.Command{
		Name: "LSET", Syntax: "key index element",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: "O(log(N)) with N the length of the list",
		Summary: "Replaces the element at an index of a list.",
	},
	Write:   cmdLSet,
	Effects: asVerbatim,
}

func cmdLSet(t *keyspace.Txn, args Args, w *resp.Writer) error {
	l, ok, err := keyspace.Edit[keyspace.ListValue](t, args[1])
	if err != nil {
		return err
	}
	if !ok {
		return resp.ErrNoSuchKey
	}
	i, err := parseInt(args[2])
	if err != nil {
		return err
	}
	if i < 0 {
		i += int64(l.Len())
	}
	if i < 0 || i >= int64(l.Len()) {
		return resp.ErrOutOfRange
	}
	t.Spend(min(int(i), l.Len()-int(i), 500) / 4) // a page is searched from the nearer end
	l.Set(int(i), args[3])
	markChanged(t, event{keyspace.Lists, "lset", args[1]})
	w.OK()
	return nil
}

var declLTrim = Command{
	Command: spec.Command{
		Name: "LTRIM", Syntax: "key start stop",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Delete),
		Since: "1.0.0", Cost: "O(log(N)) with N the length of the list",
		Summary: "Trims a list to a range of indexes.",
	},
	Write:   cmdLTrim,
	Effects: asVerbatim,
}

func cmdLTrim(t *keyspace.Txn, args Args, w *resp.Writer) error {
	r, err := parseRange(args[2], args[3])
	if err != nil {
		return err
	}
	l, ok, err := keyspace.Edit[keyspace.ListValue](t, args[1])
	if err != nil {
		return err
	}
	if ok {
		from, to := r.within(l.Len())
		t.Spend((l.Len() - (to - from)) / 100)
		l.Delete(to, l.Len())
		l.Delete(0, from)
		markChanged(t, event{keyspace.Lists, "ltrim", args[1]})
	}
	w.OK()
	return nil
}

// indexRange is an inclusive range of indexes as given by a client. Negative indexes count from the
// end.
type indexRange struct{ start, stop int64 }

func parseRange(start, stop []byte) (r indexRange, err error) {
	if r.start, err = parseInt(start); err == nil {
		r.stop, err = parseInt(stop)
	}
	return r, err
}

// within resolves r to the half-open range [from, to) in a list of n elements. It returns (0, 0) if
// the range is empty.
func (r indexRange) within(n int) (from, to int) {
	size := int64(n)
	if r.start < 0 {
		r.start = max(0, r.start+size)
	}
	if r.stop < 0 {
		r.stop += size
	}
	if r.start > r.stop || r.start >= size {
		return 0, 0
	}
	return int(r.start), int(min(r.stop, size-1)) + 1
}
