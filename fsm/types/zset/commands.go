package zset

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func commands() []command.Command {
	return []command.Command{
		// commands.go
		declZCard, declZMScore, declZRank, declZRem, declZRevRank, declZScore,
		// commands_scan.go
		declZScan,
		// commands_add.go
		declZAdd, declZIncrBy,
		// commands_pop.go
		declBZMPop, declBZPopMax, declBZPopMin, declZMPop, declZPopMax, declZPopMin,
		// commands_random.go
		declZRandMember,
		// commands_range.go
		declZCount, declZLexCount, declZRange, declZRangeByLex, declZRangeByScore,
		declZRangeStore, declZRevRange, declZRevRangeByLex, declZRevRangeByScore,
		// commands_remrange.go
		declZRemRangeByLex, declZRemRangeByRank, declZRemRangeByScore,
		// commands_combine.go
		declZDiff, declZDiffStore, declZInter, declZInterCard, declZInterStore, declZUnion,
		declZUnionStore,
	}
}

var declZCard = command.Command{
	Command: spec.Command{
		Name: "ZCARD", Syntax: "key",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "1.2.0", Cost: "O(1)",
		Summary: "Returns the number of members of a sorted set.",
	},
	Read: command.Length[*Set],
}

var declZMScore = command.Command{
	Command: spec.Command{
		Name: "ZMSCORE", Syntax: "key member [member ...]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "6.2.0", Cost: "O(N) with N the number of members asked for",
		Summary: "Returns the scores of members of a sorted set.",
	},
	Read: cmdZMScore,
}

func cmdZMScore(v *keyspace.View, args command.Args, w *resp.Writer) error {
	return eachScore(v, args, w, func(score float64, ok bool) { writeScore(w, score, ok) })
}

// eachScore replies with an array that has one element per requested member, written by the write
// callback. ok is false for a missing member.
func eachScore(v *keyspace.View, args command.Args, w *resp.Writer, write func(score float64, ok bool)) error {
	z, err := orEmpty(v, args[1])
	if err != nil {
		return err
	}
	v.Spend((len(args) - 2) * LookupSteps(z))
	w.Array(len(args) - 2)
	for _, member := range args[2:] {
		write(z.Score(member))
	}
	return nil
}

var declZRank = command.Command{
	Command: spec.Command{
		Name: "ZRANK", Syntax: "key member [WITHSCORE]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "2.0.0", Cost: "O(log N) with N the size of the sorted set",
		Summary: "Returns a member's rank in a sorted set: how many members have a lower score.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error { return zrank(v, args, w, false) },
	Use:  keyspace.InIndex,
}

// zrank implements ZRANK and ZREVRANK.
func zrank(v *keyspace.View, args command.Args, w *resp.Writer, reverse bool) error {
	withScore := len(args) == 4
	switch {
	case len(args) > 4:
		return resp.WrongArity(string(args[0]))
	case withScore && !command.Is(args[3], "WITHSCORE"):
		return resp.ErrSyntax
	}
	z, err := orEmpty(v, args[1])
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

var declZRem = command.Command{
	Command: spec.Command{
		Name: "ZREM", Syntax: "key member [member ...]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RW | spec.Delete), Flags: spec.Fast,
		Since: "1.2.0", Cost: "O(M log N) with N the size of the sorted set and M the number of members to remove",
		Summary: "Removes members of a sorted set. Deletes the key if no members remain.",
	},
	Write: command.DeleteMembers(command.Event{Class: keyspace.ZSets, Name: "zrem"},
		func(z *Set) int { return LookupSteps(z) },
		func(z *Set) int { return changeSteps(z) }),
	Effects:     command.AsVerbatim,
	Use:         keyspace.InIndex,
	OnlyDeletes: true,
}

var declZRevRank = command.Command{
	Command: spec.Command{
		Name: "ZREVRANK", Syntax: "key member [WITHSCORE]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "2.0.0", Cost: "O(log N) with N the size of the sorted set",
		Summary: "Returns a member's rank in a sorted set, counted from the highest score.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error { return zrank(v, args, w, true) },
	Use:  keyspace.InIndex,
}

var declZScore = command.Command{
	Command: spec.Command{
		Name: "ZSCORE", Syntax: "key member",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "1.2.0", Cost: "O(1)",
		Summary: "Returns the score of a member of a sorted set.",
	},
	Read: cmdZScore,
}

func cmdZScore(v *keyspace.View, args command.Args, w *resp.Writer) error {
	z, err := orEmpty(v, args[1])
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

// orEmpty returns the sorted set at key, or an empty set if the key is missing. It charges for
// one lookup.
func orEmpty(v *keyspace.View, key []byte) (*Set, error) {
	z, ok, err := keyspace.Find[*Set](v, key)
	if !ok {
		return &emptyZSet, err
	}
	v.Spend(LookupSteps(z))
	return z, nil
}

var emptyZSet Set // never modified

// writePair writes one pair after command.WritePairsHeader.
func writePair(w *resp.Writer, member []byte, score float64) {
	w.OnlyInProto(3).Array(2)
	w.Bulk(member)
	w.Double(score)
}
