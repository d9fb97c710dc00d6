package zset

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declZCount = command.Command{
	Command: spec.Command{
		Name: "ZCOUNT", Syntax: "key min max",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "2.0.0", Cost: "O(log N) with N the size of the sorted set",
		Summary: "Counts the members of a sorted set with scores in a range.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error { return zcount(v, args, w, byScore) },
}

// zcount implements ZCOUNT and ZLEXCOUNT.
func zcount(v *keyspace.View, args command.Args, w *resp.Writer, by rangeKind) error {
	r := zrange{by: by}
	if err := r.parseBounds(args[2], args[3]); err != nil {
		return err
	}
	z, err := orEmpty(v, args[1])
	if err != nil {
		return err
	}
	v.Spend(r.searchSteps(z, 0))
	if by == byLex && v.ClusterVersion >= feature.Redis72 {
		w.Int(int64(z.CountLex(&r.lexLow, &r.lexHigh)))
		return nil
	}
	from, to := r.within(z)
	w.Int(int64(to - from))
	return nil
}

var declZLexCount = command.Command{
	Command: spec.Command{
		Name: "ZLEXCOUNT", Syntax: "key min max",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "2.8.9", Cost: "O(log N) with N the size of the sorted set",
		Summary: "Counts the members of a sorted set between two values in lexicographic order. All scores must be the same.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error { return zcount(v, args, w, byLex) },
}

var declZRange = command.Command{
	Command: spec.Command{
		Name: "ZRANGE", Syntax: "key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "1.2.0", Cost: rangeCost,
		Summary: "Returns a range of a sorted set's members: by rank, by score or in lexicographic order.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readRange(v, args, w, zrange{generic: true})
	},
	Selects: selectedRange,
}

const rangeCost = "O(log N + M) with N the size of the sorted set and M the number of members returned"

var declZRangeByLex = command.Command{
	Command: spec.Command{
		Name: "ZRANGEBYLEX", Syntax: "key min max [LIMIT offset count]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "2.8.9", Cost: rangeCost,
		Summary:    "Returns the members of a sorted set between two values in lexicographic order. All scores must be the same.",
		Deprecated: "6.2.0; `ZRANGE` with the `BYLEX` argument",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readRange(v, args, w, zrange{by: byLex})
	},
	Selects: selectedRange,
}

var declZRangeByScore = command.Command{
	Command: spec.Command{
		Name: "ZRANGEBYSCORE", Syntax: "key min max [WITHSCORES] [LIMIT offset count]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "1.0.5", Cost: rangeCost,
		Summary:    "Returns the members of a sorted set with scores in a range.",
		Deprecated: "6.2.0; `ZRANGE` with the `BYSCORE` argument",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readRange(v, args, w, zrange{by: byScore})
	},
	Selects: selectedRange,
}

var declZRangeStore = command.Command{
	Command: spec.Command{
		Name: "ZRANGESTORE", Syntax: "dst src min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]",
		Group: spec.SortedSet, Flags: spec.DenyOOM,
		Keys:  []spec.KeySpec{spec.KeyAt(1, spec.OW|spec.Update), spec.KeyAt(2, spec.RO|spec.Access)},
		Since: "6.2.0", Cost: "O(log N + M) with N the size of the sorted set and M the number of members stored",
		Summary: "Stores a range of a sorted set's members under another key.",
	},
	Write:   cmdZRangeStore,
	Grows:   zRangeGrowth,
	Effects: command.AsValues,
}

func cmdZRangeStore(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	r := zrange{generic: true, store: true, legacy: t.ClusterVersion < feature.Redis72}
	if err := r.parse(args[3:]); err != nil {
		return err
	}
	z, err := orEmpty(&t.View, args[2])
	if err != nil {
		return err
	}
	from, to := r.limited(z)
	b := NewBuilder(t.Workspace())
	t.Spend(r.searchSteps(z, to-from))
	z.Ascend(from, to, func(member []byte, score float64) bool { return collectScore(&t.View, b, member, score) })
	command.Store(t, command.Event{Class: keyspace.ZSets, Name: "zrangestore", Key: args[1]}, finishZSet(&t.View, b, LimitsAt(&t.View)), w)
	return nil
}

var declZRevRange = command.Command{
	Command: spec.Command{
		Name: "ZREVRANGE", Syntax: "key start stop [WITHSCORES]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "1.2.0", Cost: rangeCost,
		Summary:    "Returns a range of a sorted set's members by rank, the highest score first.",
		Deprecated: "6.2.0; `ZRANGE` with the `REV` argument",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readRange(v, args, w, zrange{reverse: true})
	},
	Selects: selectedRange,
}

var declZRevRangeByLex = command.Command{
	Command: spec.Command{
		Name: "ZREVRANGEBYLEX", Syntax: "key max min [LIMIT offset count]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "2.8.9", Cost: rangeCost,
		Summary:    "Returns the members of a sorted set between two values in reverse lexicographic order. All scores must be the same.",
		Deprecated: "6.2.0; `ZRANGE` with the `REV` and `BYLEX` arguments",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readRange(v, args, w, zrange{by: byLex, reverse: true})
	},
	Selects: selectedRange,
}

var declZRevRangeByScore = command.Command{
	Command: spec.Command{
		Name: "ZREVRANGEBYSCORE", Syntax: "key max min [WITHSCORES] [LIMIT offset count]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "2.2.0", Cost: rangeCost,
		Summary:    "Returns the members of a sorted set with scores in a range, the highest score first.",
		Deprecated: "6.2.0; `ZRANGE` with the `REV` and `BYSCORE` arguments",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return readRange(v, args, w, zrange{by: byScore, reverse: true})
	},
	Selects: selectedRange,
}

// readRange replies with a range. r is preset with the options that the command name implies.
func readRange(v *keyspace.View, args command.Args, w *resp.Writer, r zrange) error {
	if err := r.parse(args[2:]); err != nil {
		return err
	}
	r.legacy = v.ClusterVersion < feature.Redis72
	z, err := orEmpty(v, args[1])
	if err != nil {
		return err
	}
	from, to := r.limited(z)
	v.Spend(r.searchSteps(z, to-from))
	writeMembersHeader(w, to-from, r.withScores)
	walk := z.Ascend
	if r.reverse {
		walk = z.Descend
	}
	walk(from, to, func(member []byte, score float64) bool {
		writeMember(w, member, score, r.withScores)
		return true
	})
	return nil
}

// rangeKind is the type of a range's bounds.
type rangeKind uint8

const (
	byRank rangeKind = iota
	byScore
	byLex
)

// zrange is a parsed range of a sorted set.
type zrange struct {
	by      rangeKind
	reverse bool
	// generic allows the BYSCORE, BYLEX and REV options. Older commands such as ZREVRANGE imply
	// these options instead.
	generic    bool
	store      bool // the result is stored; WITHSCORES is not allowed
	legacy     bool // use the lexicographic search of cluster versions before feature.Redis72
	withScores bool

	start, stop   int64 // ranks; negative values count from the end
	low, high     Bound
	lexLow        LexBound
	lexHigh       LexBound
	offset, count int64 // LIMIT; a negative count means no limit
	parseSteps    int   // cost of parsing low and high
}

// parse parses the bounds and the options that follow. Source:
// redis/src/t_zset.c:zrangeGenericCommand.
func (r *zrange) parse(args command.Args) error {
	r.count = -1
	for i := 2; i < len(args); i++ {
		switch left := len(args) - 1 - i; {
		case !r.store && command.Is(args[i], "WITHSCORES"):
			r.withScores = true
		case command.Is(args[i], "LIMIT") && left >= 2:
			var err error
			if r.offset, err = command.ParseInt(args[i+1]); err == nil {
				r.count, err = command.ParseInt(args[i+2])
			}
			if err != nil {
				return err
			}
			i += 2
		case r.generic && !r.reverse && command.Is(args[i], "REV"):
			r.reverse = true
		case r.generic && r.by == byRank && command.Is(args[i], "BYLEX"):
			r.by = byLex
		case r.generic && r.by == byRank && command.Is(args[i], "BYSCORE"):
			r.by = byScore
		default:
			return resp.ErrSyntax
		}
	}
	switch {
	case r.count != -1 && r.by == byRank:
		return errRangeLimit
	case r.withScores && r.by == byLex:
		return errLexScores
	case r.reverse && r.by != byRank:
		return r.parseBounds(args[1], args[0])
	}
	return r.parseBounds(args[0], args[1])
}

func (r *zrange) parseBounds(low, high []byte) (err error) {
	switch r.by {
	case byRank:
		if r.start, err = command.ParseInt(low); err == nil {
			r.stop, err = command.ParseInt(high)
		}
	case byScore:
		r.parseSteps = command.ParseDoubleSteps(low) + command.ParseDoubleSteps(high)
		if r.low, err = parseBound(low); err == nil {
			r.high, err = parseBound(high)
		}
	default:
		if r.lexLow, err = parseLexBound(low); err == nil {
			r.lexHigh, err = parseLexBound(high)
		}
	}
	return err
}

// parseBound parses a score bound. A "(" prefix makes it exclusive. Unlike a score, a bound may be
// empty, have leading spaces or end at a NUL. Source: redis/src/t_zset.c:zslParseRange.
func parseBound(arg []byte) (b Bound, err error) {
	if len(arg) > 0 && arg[0] == '(' {
		b.Open, arg = true, arg[1:]
	}
	f, n, _ := cfloat.Strtod(string(arg))
	if n < len(arg) && arg[n] != 0 || math.IsNaN(f) {
		return b, errScoreRange
	}
	b.Score = f
	return b, nil
}

// parseLexBound parses a lexicographic bound: "-" or "+" for the extremes, "[member" for inclusive
// or "(member" for exclusive.
func parseLexBound(arg []byte) (b LexBound, err error) {
	switch {
	case len(arg) == 0:
	case (arg[0] == '-' || arg[0] == '+') && (len(arg) == 1 || arg[1] == 0):
		b.Edge, b.Open = 1, true
		if arg[0] == '-' {
			b.Edge = -1
		}
		return b, nil
	case arg[0] == '(' || arg[0] == '[':
		return LexBound{Member: arg[1:], Open: arg[0] == '('}, nil
	}
	return b, errLexRange
}

// searchSteps returns the cost of locating a range of n members, excluding the one lookup that is
// already charged.
func (r *zrange) searchSteps(z *Set, n int) int {
	switch r.by {
	case byScore:
		return r.parseSteps + 2*LookupSteps(z)
	case byLex:
		return 4*LookupSteps(z) + n
	}
	return 0
}

// within returns the half-open rank range [from, to) that r selects.
func (r *zrange) within(z *Set) (from, to int) {
	switch r.by {
	case byScore:
		return z.Between(r.low, r.high)
	case byLex:
		return z.BetweenLexBefore4(&r.lexLow, &r.lexHigh, r.reverse)
	}
	from, to = command.IndexRange{Start: r.start, Stop: r.stop}.Within(z.Len())
	if r.reverse && from < to {
		return z.Len() - to, z.Len() - from
	}
	return from, to
}

// limited is like within but applies LIMIT, which has no effect on rank ranges.
func (r *zrange) limited(z *Set) (from, to int) {
	if r.by == byLex && !r.legacy {
		return z.BetweenLex(&r.lexLow, &r.lexHigh, r.lexWalk())
	}
	if from, to = r.within(z); r.by == byRank {
		return from, to
	}
	n := int64(to - from)
	if r.offset < 0 || r.offset >= n {
		return from, from
	}
	skip, count := int(r.offset), n-r.offset
	if r.count >= 0 {
		count = min(count, r.count)
	}
	if r.reverse {
		return to - skip - int(count), to - skip
	}
	return from + skip, from + skip + int(count)
}

// lexWalk returns the LIMIT and REV options in the form that a lexicographic search takes.
func (r *zrange) lexWalk() LexWalk {
	clamp := func(n int64) int { return int(max(min(n, math.MaxInt32), -1)) }
	return LexWalk{Reverse: r.reverse, Skip: clamp(r.offset), Limit: clamp(r.count)}
}
