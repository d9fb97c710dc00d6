package list

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func commands() []command.Command {
	return []command.Command{
		// commands.go
		declLIndex, declLInsert, declLLen, declLPos, declLRange, declLRem, declLSet, declLTrim,
		// commands_push.go
		declLMPop, declLPop, declLPush, declLPushX, declRPop, declRPush, declRPushX,
		// commands_move.go
		declBLMove, declBLMPop, declBLPop, declBRPop, declBRPopLPush, declLMove, declRPopLPush,
		// commands_movemany.go
		declBLMoveM, declLMoveM,
	}
}

var declLIndex = command.Command{
	Command: spec.Command{
		Name: "LINDEX", Syntax: "key index",
		Group: spec.List, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "1.0.0", Cost: "O(log(N)) with N the length of the list",
		Summary: "Returns the element at an index of a list. A negative index counts from the end.",
	},
	Read:        cmdLIndex,
	CountVisits: command.OneVisit,
}

func cmdLIndex(v *keyspace.View, args command.Args, w *resp.Writer) error {
	l, ok, err := keyspace.Find[*List](v, args[1])
	if err != nil {
		return err
	}
	if !ok {
		w.Null()
		return nil
	}
	i, err := command.ParseInt(args[2])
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

var declLInsert = command.Command{
	Command: spec.Command{
		Name: "LINSERT", Syntax: "key <BEFORE | AFTER> pivot element",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Insert), Flags: spec.DenyOOM,
		Since: "2.2.0", Cost: "O(N) with N the number of elements before the pivot",
		Summary: "Inserts an element into a list, before or after the first occurrence of the pivot.",
	},
	Write: cmdLInsert,
	Preloads: func(v *keyspace.View, args command.Args, _ bool) func(*cold.Hold) {
		return (&search{element: args[3]}).prepare(v, args[1], 1)
	},
	Effects: command.AsVerbatim,
}

func cmdLInsert(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	after := command.Is(args[2], "AFTER")
	if !after && !command.Is(args[2], "BEFORE") {
		return resp.ErrSyntax
	}
	l, ok, err := keyspace.Edit[*List](t, args[1])
	if err != nil {
		return err
	}
	if !ok {
		w.Int(0)
		return nil
	}
	i, found, s := l.Len(), false, search{element: args[3]}
	s.run(l, func(at int) bool {
		i, found = at, true
		return false
	})
	t.Steps += i
	t.Spend(s.steps)
	if !found {
		w.Int(-1)
		return nil
	}
	if after {
		i++
	}
	l.Insert(i, args[4])
	markGrown(t, command.Event{Class: keyspace.Lists, Name: "linsert", Key: args[1]}, true)
	w.Int(int64(l.Len()))
	return nil
}

var declLLen = command.Command{
	Command: spec.Command{
		Name: "LLEN", Syntax: "key",
		Group: spec.List, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns the length of a list.",
	},
	Read: command.Length[*List],
}

var declLPos = command.Command{
	Command: spec.Command{
		Name: "LPOS", Syntax: "key element [RANK rank] [COUNT num-matches] [MAXLEN len]",
		Group: spec.List, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "6.0.6", Cost: "O(N) with N the number of elements that are looked at",
		Summary: "Returns the indexes of matching elements in a list.",
	},
	Read: cmdLPos,
	Preloads: func(v *keyspace.View, args command.Args, _ bool) func(*cold.Hold) {
		o, err := parseLPosOptions(args[3:])
		if err != nil {
			return nil
		}
		s, skip := o.search(args[2])
		if o.count == 0 {
			skip = 0
		}
		return s.prepare(v, args[1], skip+o.count)
	},
}

func cmdLPos(v *keyspace.View, args command.Args, w *resp.Writer) error {
	o, err := parseLPosOptions(args[3:])
	if err != nil {
		return err
	}
	l, ok, err := keyspace.Find[*List](v, args[1])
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
	// unlocated is the number of leading matches whose indexes the caller does not need. They may be -1 in the result.
	unlocated int
}

func parseLPosOptions(args command.Args) (o lposOptions, err error) {
	o.rank, o.count = 1, 1
	for ; len(args) > 0; args = args[2:] {
		switch {
		case len(args) > 1 && command.Is(args[0], "RANK"):
			if o.rank, err = command.ParseInt(args[1]); err != nil {
				return o, err
			}
			switch o.rank {
			case 0:
				return o, errRankZero
			case math.MinInt64: // cannot be negated
				return o, errCountRange
			}
		case len(args) > 1 && command.Is(args[0], "COUNT"):
			o.many = true
			if o.count, err = command.ParseIntMin(args[1], 0, errCountBelow0); err != nil {
				return o, err
			}
		case len(args) > 1 && command.Is(args[0], "MAXLEN"):
			if o.maxLen, err = command.ParseIntMin(args[1], 0, errMaxLenBelow0); err != nil {
				return o, err
			}
		default:
			return o, resp.ErrSyntax
		}
	}
	return o, nil
}

// search returns the search for an element, and how many of its first matches to skip.
func (o *lposOptions) search(element []byte) (s search, skip int64) {
	return search{element: element, last: o.rank < 0, maxLen: int(o.maxLen), unlocated: o.unlocated}, max(o.rank, -o.rank) - 1
}

// find returns the indexes of the matches in search order.
func (o *lposOptions) find(v *keyspace.View, l *List, element []byte) (matches []int) {
	s, skip := o.search(element)
	s.run(l, func(i int) bool {
		if skip--; skip < 0 {
			matches = command.AppendReserved(v, matches, i, command.WordBytes)
		}
		return o.count == 0 || int64(len(matches)) < o.count
	})
	v.Steps += s.examined
	v.Spend(s.steps)
	return matches
}

var declLRange = command.Command{
	Command: spec.Command{
		Name: "LRANGE", Syntax: "key start stop",
		Group: spec.List, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "1.0.0", Cost: "O(log(N)+M) with N the length of the list and M the number of elements returned",
		Summary: "Returns a range of elements from a list.",
	},
	Read:    cmdLRange,
	Selects: selectedElements,
}

func cmdLRange(v *keyspace.View, args command.Args, w *resp.Writer) error {
	r, err := command.ParseRange(args[2], args[3])
	if err != nil {
		return err
	}
	l, ok, err := keyspace.Find[*List](v, args[1])
	if err != nil {
		return err
	}
	if !ok {
		w.Array(0)
		return nil
	}
	from, to := r.Within(l.Len())
	writeElements(w, l, from, to-from)
	return nil
}

// writeElements writes an array of n consecutive list elements, beginning at the given index.
func writeElements(w *resp.Writer, l *List, from, n int) {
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

var declLRem = command.Command{
	Command: spec.Command{
		Name: "LREM", Syntax: "key count element",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Delete),
		Since: "1.0.0", Cost: "O(N) with N the length of the list",
		Summary: "Removes the first, the last or all occurrences of an element from a list.",
	},
	Write: cmdLRem,
	Preloads: func(v *keyspace.View, args command.Args, _ bool) func(*cold.Hold) {
		count, err := command.ParseInt(args[2])
		if err != nil {
			return nil
		}
		return (&search{element: args[3], last: count < 0}).prepare(v, args[1], max(count, -count))
	},
	Effects: command.AsVerbatim,
}

func cmdLRem(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	count, err := command.ParseInt(args[2])
	if err != nil {
		return err
	}
	l, ok, err := keyspace.Edit[*List](t, args[1])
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
			(&lposOptions{rank: rank, count: int64(limit), unlocated: limit - 1}).find(&t.View, l, args[3])
		}
		n = l.Remove(args[3], limit, count < 0)
	}
	command.ReplyChanges(t, command.Event{Class: keyspace.Lists, Name: "lrem", Key: args[1]}, n, w)
	return nil
}

var declLSet = command.Command{
	Command: spec.Command{
		Name: "LSET", Syntax: "key index element",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: "O(log(N)) with N the length of the list",
		Summary: "Replaces the element at an index of a list.",
	},
	Write:   cmdLSet,
	Effects: command.AsVerbatim,
}

func cmdLSet(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	l, ok, err := keyspace.Edit[*List](t, args[1])
	if err != nil {
		return err
	}
	if !ok {
		return resp.ErrNoSuchKey
	}
	i, err := command.ParseInt(args[2])
	if err != nil {
		return err
	}
	if i < 0 {
		i += int64(l.Len())
	}
	if i < 0 || i >= int64(l.Len()) {
		return errOutOfRange
	}
	t.Spend(min(int(i), l.Len()-int(i), 500) / 4) // a page is searched from the nearer end
	l.Set(int(i), args[3])
	command.MarkChanged(t, command.Event{Class: keyspace.Lists, Name: "lset", Key: args[1]})
	w.OK()
	return nil
}

var declLTrim = command.Command{
	Command: spec.Command{
		Name: "LTRIM", Syntax: "key start stop",
		Group: spec.List, Keys: spec.OneKey(spec.RW | spec.Delete),
		Since: "1.0.0", Cost: "O(log(N)) with N the length of the list",
		Summary: "Trims a list to a range of indexes.",
	},
	Write:   cmdLTrim,
	Effects: command.AsVerbatim,
}

func cmdLTrim(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	r, err := command.ParseRange(args[2], args[3])
	if err != nil {
		return err
	}
	l, ok, err := keyspace.Edit[*List](t, args[1])
	if err != nil {
		return err
	}
	if ok {
		from, to := r.Within(l.Len())
		removed := l.Len() - (to - from)
		t.Spend(removed / 100)
		l.Delete(to, l.Len())
		l.Delete(0, from)
		command.MarkChanged(t, command.Event{Class: keyspace.Lists, Name: "ltrim", Key: args[1]})
		if removed == 0 { // Redis notifies and aborts a WATCH, but counts no change
			t.IgnoreChanges()
		}
	}
	w.OK()
	return nil
}

// selectedElements implements Command.Selects for LRANGE.
func selectedElements(_ *command.Command, _ *keyspace.View, e keyspace.Entry, args command.Args) int {
	if l, ok := e.Value().(*List); ok {
		return command.RangeLen(args[2], args[3], l.Len())
	}
	return 0
}
