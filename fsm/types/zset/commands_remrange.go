package zset

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

const remRangeCost = "O(M log N) with N the size of the sorted set and M the number of members removed"

var declZRemRangeByLex = command.Command{
	Command: spec.Command{
		Name: "ZREMRANGEBYLEX", Syntax: "key min max",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RW | spec.Delete),
		Since: "2.8.9", Cost: remRangeCost,
		Summary: "Removes the members of a sorted set between two values in lexicographic order. All scores must be the same.",
	},
	Write:       func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return zremRange(t, args, w, byLex) },
	Effects:     command.ByHandler,
	OnlyDeletes: true,
}

var declZRemRangeByRank = command.Command{
	Command: spec.Command{
		Name: "ZREMRANGEBYRANK", Syntax: "key start stop",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RW | spec.Delete),
		Since: "2.0.0", Cost: remRangeCost,
		Summary: "Removes a range of a sorted set's members by rank.",
	},
	Write:       func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return zremRange(t, args, w, byRank) },
	Effects:     command.AsVerbatim,
	OnlyDeletes: true,
}

var declZRemRangeByScore = command.Command{
	Command: spec.Command{
		Name: "ZREMRANGEBYSCORE", Syntax: "key min max",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RW | spec.Delete),
		Since: "1.2.0", Cost: remRangeCost,
		Summary: "Removes the members of a sorted set with scores in a range.",
	},
	Write:       func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return zremRange(t, args, w, byScore) },
	Effects:     command.AsVerbatim,
	OnlyDeletes: true,
}

// deleteRanks removes the members with ranks in [from, to) and charges for it.
func deleteRanks(t *keyspace.Txn, z *Set, from, to int) {
	size := z.Size()
	z.DeleteRange(from, to)
	switch {
	case z.Small():
		t.Spend(to/2 + size/1024)
	case z.Len() > 0: // clearing the whole set takes constant time
		t.Spend((to-from)*scoreSteps + (size-z.Size())/32)
	}
}

// zremRange implements ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX.
func zremRange(t *keyspace.Txn, args command.Args, w *resp.Writer, by rangeKind) error {
	r := zrange{by: by}
	if err := r.parseBounds(args[2], args[3]); err != nil {
		return err
	}
	z, ok, err := keyspace.Edit[*Set](t, args[1])
	if err != nil {
		return err
	}
	from, to := 0, 0
	switch {
	case ok && by == byLex && t.ClusterVersion >= feature.Redis72:
		from, to = z.RemovedByLex(&r.lexLow, &r.lexHigh)
	case ok:
		from, to = r.within(z)
	}
	if ok {
		t.Spend(LookupSteps(z) + r.searchSteps(z, to-from))
	}
	if from < to {
		deleteRanks(t, z, from, to)
		if by == byLex { // with unequal scores, the range depends on the Redis version and encoding
			t.Effect("ZREMRANGEBYRANK", args[1], TypeID).Int(int64(from)).Int(int64(to - 1))
		}
	}
	names := [...]string{byRank: "zremrangebyrank", byScore: "zremrangebyscore", byLex: "zremrangebylex"}
	command.ReplyChanges(t, command.Event{Class: keyspace.ZSets, Name: names[by], Key: args[1]}, to-from, w)
	return nil
}
