package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declZRandMember = Command{
	Command: spec.Command{
		Name: "ZRANDMEMBER", Syntax: "key [count [WITHSCORES]]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "6.2.0", Cost: "O(M log N) with N the size of the sorted set and M the number of members returned",
		Summary:    "Returns random members of a sorted set. A negative count allows repeats.",
		BlockNames: [][2]string{{"count_withscores", "options"}},
	},
	Read: cmdZRandMember,
}

func cmdZRandMember(v *keyspace.View, args Args, w *resp.Writer) error {
	if len(args) == 2 {
		z, err := zsetOrEmpty(v, args[1])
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
	count, err := parseInt(args[2])
	withScores := len(args) == 4
	switch {
	case err != nil:
		return err
	case count == math.MinInt64:
		return resp.ErrLongRange
	case len(args) > 4, withScores && !is(args[3], "WITHSCORES"):
		return resp.ErrSyntax
	case withScores && (count < -math.MaxInt64/2 || count > math.MaxInt64/2):
		return resp.ErrValueRange
	}
	z, err := zsetOrEmpty(v, args[1])
	switch {
	case err != nil:
		return err
	case z.Len() == 0 || count == 0:
		w.Array(0)
		return nil
	case count < 0 && -count > int64(maxReply/minBulkLen):
		return resp.ErrReplyTooLong
	}
	write := func(rank int) {
		member, score, _ := z.At(rank)
		writeMember(w, member, score, withScores)
	}
	if count < 0 {
		if err := prepay(v, int(-count)*(zsetLookupSteps(z)+lookupSteps)); err != nil {
			return err
		}
		writeMembersHeader(w, int(-count), withScores)
		rnd := v.Rand()
		return writeSamples(v, w, -count, func() { write(int(rnd.Below(uint64(z.Len())))) })
	}
	n := int(min(count, int64(z.Len())))
	if !v.Memory.Reserve(n * pickBytes) {
		return resp.ErrWorkingMemory
	}
	picks := v.Rand().Distinct(n, z.Len())
	v.Spend(len(picks) * (zsetLookupSteps(z) + rankSteps))
	writeMembersHeader(w, len(picks), withScores)
	for _, rank := range picks {
		write(rank)
	}
	return nil
}

// writeSamples calls pick count times, failing if the reply exceeds maxReply.
func writeSamples(v *keyspace.View, w *resp.Writer, count int64, pick func()) error {
	start := w.Mark()
	for range count {
		if pick(); w.Over() || w.Mark()-start > maxReply {
			return replyOverflow(v, w)
		}
	}
	return nil
}

func writeMembersHeader(w *resp.Writer, n int, withScores bool) {
	if withScores {
		writePairsHeader(w, n)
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
