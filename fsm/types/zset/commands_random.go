package zset

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declZRandMember = command.Command{
	Command: spec.Command{
		Name: "ZRANDMEMBER", Syntax: "key [count [WITHSCORES]]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "6.2.0", Cost: "O(M log N) with N the size of the sorted set and M the number of members returned",
		Summary:    "Returns random members of a sorted set. A negative count allows repeats.",
		BlockNames: [][2]string{{"count_withscores", "options"}},
	},
	Read:        cmdZRandMember,
	CountVisits: command.RandomVisits,
}

func cmdZRandMember(v *keyspace.View, args command.Args, w *resp.Writer) error {
	if len(args) == 2 {
		z, err := orEmpty(v, args[1])
		switch {
		case err != nil:
			return err
		case z.Len() == 0:
			w.Null()
			return nil
		}
		member, _, _ := z.At(int(v.Rand().Below(uint64(z.Len()))))
		w.Bulk(member)
		return nil
	}
	count, err := command.ParseInt(args[2])
	withScores := len(args) == 4
	switch {
	case err != nil:
		return err
	case count == math.MinInt64:
		return resp.ErrLongRange
	case len(args) > 4, withScores && !command.Is(args[3], "WITHSCORES"):
		return resp.ErrSyntax
	case withScores && (count < -math.MaxInt64/2 || count > math.MaxInt64/2):
		return resp.ErrValueRange
	}
	z, err := orEmpty(v, args[1])
	switch {
	case err != nil:
		return err
	case z.Len() == 0 || count == 0:
		w.Array(0)
		return nil
	case count < 0 && -count > int64(command.MaxReply/command.MinBulkLen):
		return resp.ErrReplyTooLong
	}
	write := func(rank int) {
		member, score, _ := z.At(rank)
		writeMember(w, member, score, withScores)
	}
	if count < 0 {
		if err := command.Prepay(v, int(-count)*(LookupSteps(z)+command.LookupSteps)); err != nil {
			return err
		}
		writeMembersHeader(w, int(-count), withScores)
		rnd := v.Rand()
		return writeSamples(v, w, -count, func() { write(int(rnd.Below(uint64(z.Len())))) })
	}
	n := int(min(count, int64(z.Len())))
	if !v.Memory.Reserve(n * command.PickBytes) {
		return resp.ErrWorkingMemory
	}
	picks := v.Rand().Distinct(n, z.Len())
	v.Spend(len(picks) * (LookupSteps(z) + command.RankSteps))
	writeMembersHeader(w, len(picks), withScores)
	for _, rank := range picks {
		write(rank)
	}
	return nil
}

// writeSamples calls pick count times, failing if the reply exceeds command.MaxReply.
func writeSamples(v *keyspace.View, w *resp.Writer, count int64, pick func()) error {
	start := w.Mark()
	for range count {
		if pick(); w.Over() || w.Mark()-start > command.MaxReply {
			return command.ReplyOverflow(v, w)
		}
	}
	return nil
}

func writeMembersHeader(w *resp.Writer, n int, withScores bool) {
	if withScores {
		command.WritePairsHeader(w, n)
	} else {
		w.Array(n)
	}
}

func writeMember(w *resp.Writer, member []byte, score float64, withScore bool) {
	if withScore {
		writePair(w, member, score)
	} else {
		w.Bulk(member)
	}
}
