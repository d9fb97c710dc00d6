package commands

import (
	"github.com/raftkv/raftkv/fsm/internal/zset"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func zsetCommands() []Command {
	return []Command{
		// zset.go
		declZCard, declZMScore, declZRank, declZRem, declZRevRank, declZScore,
		// zset_scan.go
		declZScan,
		// zset_add.go
		declZAdd, declZIncrBy,
		// zset_pop.go
		declBZMPop, declBZPopMax, declBZPopMin, declZMPop, declZPopMax, declZPopMin,
		// zset_random.go
		declZRandMember,
		// zset_range.go
		declZCount, declZLexCount, declZRange, declZRangeByLex, declZRangeByScore,
		declZRangeStore, declZRevRange, declZRevRangeByLex, declZRevRangeByScore,
		// zset_remrange.go
		declZRemRangeByLex, declZRemRangeByRank, declZRemRangeByScore,
		// zset_combine.go
		declZDiff, declZDiffStore, declZInter, declZInterCard, declZInterStore, declZUnion,
		declZUnionStore,
	}
}

var declZCard = Command{
	Command: spec.Command{
		Name: "ZCARD", Syntax: "key",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "1.2.0", Cost: "O(1)",
		Summary: "Returns the number of members of a sorted set.",
	},
	Read: length[keyspace.ZSetValue],
}

var declZMScore = Command{
	Command: spec.Command{
		Name: "ZMSCORE", Syntax: "key member [member ...]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "6.2.0", Cost: "O(N) with N the number of members asked for",
		Summary: "Returns the scores of members of a sorted set.",
	},
	Read: cmdZMScore,
}

func cmdZMScore(v *keyspace.View, args Args, w *resp.Writer) error {
	return eachScore(v, args, w, func(score float64, ok bool) { writeScore(w, score, ok) })
}

// eachScore replies with an array that has one element per requested member, written by the write
// callback. ok is false for a missing member.
func eachScore(v *keyspace.View, args Args, w *resp.Writer, write func(score float64, ok bool)) error {
	z, err := zsetOrEmpty(v, args[1])
	if err != nil {
		return err
	}
	v.Spend((len(args) - 2) * zsetLookupSteps(z))
	w.Array(len(args) - 2)
	for _, member := range args[2:] {
		write(z.Score(member))
	}
	return nil
}

var declZRank = Command{
	Command: spec.Command{
		Name: "ZRANK", Syntax: "key member [WITHSCORE]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "2.0.0", Cost: "O(log N) with N the size of the sorted set",
		Summary: "Returns a member's rank in a sorted set: how many members have a lower score.",
	},
	Read: func(v *keyspace.View, args Args, w *resp.Writer) error { return zrank(v, args, w, false) },
}

// zrank implements ZRANK and ZREVRANK.
func zrank(v *keyspace.View, args Args, w *resp.Writer, reverse bool) error {
	withScore := len(args) == 4
	switch {
	case len(args) > 4:
		return resp.WrongArity(string(args[0]))
	case withScore && !is(args[3], "WITHSCORE"):
		return resp.ErrSyntax
	}
	z, err := zsetOrEmpty(v, args[1])
	if err != nil {
		return err
	}
	rank, score, ok := z.Rank(args[2])
	if reverse {
		rank = z.Len() - 1 - rank
	}
	switch {
	case ok && withScore:
		w.Array(2)
		w.Int(int64(rank))
		w.Double(score)
	case ok:
		w.Int(int64(rank))
	case withScore:
		w.NullArray()
	default:
		w.Null()
	}
	return nil
}

var declZRem = Command{
	Command: spec.Command{
		Name: "ZREM", Syntax: "key member [member ...]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RW | spec.Delete), Flags: spec.Fast,
		Since: "1.2.0", Cost: "O(M log N) with N the size of the sorted set and M the number of members to remove",
		Summary: "Removes members of a sorted set. Deletes the key if no members remain.",
	},
	Write: deleteMembers(event{class: keyspace.ZSets, name: "zrem"},
		func(z keyspace.ZSetValue) int { return zsetLookupSteps(z.Set) },
		func(z keyspace.ZSetValue) int { return zsetChangeSteps(z.Set) }),
	Effects: asVerbatim,
}

var declZRevRank = Command{
	Command: spec.Command{
		Name: "ZREVRANK", Syntax: "key member [WITHSCORE]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "2.0.0", Cost: "O(log N) with N the size of the sorted set",
		Summary: "Returns a member's rank in a sorted set, counted from the highest score.",
	},
	Read: func(v *keyspace.View, args Args, w *resp.Writer) error { return zrank(v, args, w, true) },
}

var declZScore = Command{
	Command: spec.Command{
		Name: "ZSCORE", Syntax: "key member",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "1.2.0", Cost: "O(1)",
		Summary: "Returns the score of a member of a sorted set.",
	},
	Read: cmdZScore,
}

func cmdZScore(v *keyspace.View, args Args, w *resp.Writer) error {
	z, err := zsetOrEmpty(v, args[1])
	if err != nil {
		return err
	}
	score, ok := z.Score(args[2])
	writeScore(w, score, ok)
	return nil
}

func writeScore(w *resp.Writer, score float64, ok bool) {
	if ok {
		w.Double(score)
	} else {
		w.Null()
	}
}

// zsetOrEmpty returns the sorted set at key, or an empty set if the key is missing. It charges for
// one lookup.
func zsetOrEmpty(v *keyspace.View, key []byte) (*zset.Set, error) {
	z, ok, err := keyspace.Find[keyspace.ZSetValue](v, key)
	if !ok {
		return &emptyZSet, err
	}
	v.Spend(zsetLookupSteps(z.Set))
	return z.Set, nil
}

var emptyZSet zset.Set // never modified

// writePairsHeader starts a reply of n pairs: nested arrays in RESP3, a flat array in RESP2.
func writePairsHeader(w *resp.Writer, n int) {
	w.OnlyInProto(3).Array(n)
	w.OnlyInProto(2).Array(2 * n)
}

// writePair writes one pair after writePairsHeader.
func writePair(w *resp.Writer, member []byte, score float64) {
	w.OnlyInProto(3).Array(2)
	w.Bulk(member)
	w.Double(score)
}
