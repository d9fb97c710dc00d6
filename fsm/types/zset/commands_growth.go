package zset

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/decimal"
)

// This file implements Command.Grows for the commands that store a sorted set.

// maxRoughGrowth is the largest estimate that may assume that a range or search selects its whole
// source. A larger one could get a small result rejected for lack of memory.
const maxRoughGrowth = 1 << 20

// sourceGrowth bounds the memory of a sorted set that holds all members at key.
func sourceGrowth(v *keyspace.View, key []byte) int64 {
	if e, ok := v.Peek(key); ok {
		if s, is := sourceOf(e.Value()); is {
			return int64(s.MaxCost())
		}
	}
	return 0
}

// inputGrowths returns the sourceGrowth of each input of a stored union, intersection or
// difference. The result is never empty.
func inputGrowths(v *keyspace.View, args command.Args) []int64 {
	n, ok := decimal.ParseInt(args[2])
	if !ok || n < 1 || n > int64(len(args)-3) {
		return []int64{0}
	}
	growths := make([]int64, n)
	for i := range growths {
		growths[i] = sourceGrowth(v, args[3+i])
	}
	return growths
}

func zUnionGrowth(v *keyspace.View, args command.Args) (sum int64) {
	for _, n := range inputGrowths(v, args) {
		sum += n
	}
	return sum
}

func zInterGrowth(v *keyspace.View, args command.Args) int64 {
	return slices.Min(inputGrowths(v, args))
}

func zDiffGrowth(v *keyspace.View, args command.Args) int64 { return inputGrowths(v, args)[0] }

func zRangeGrowth(v *keyspace.View, args command.Args) int64 {
	whole := sourceGrowth(v, args[2])
	if whole <= maxRoughGrowth {
		return whole
	}
	r := zrange{generic: true, store: true}
	z, err := orEmpty(v, args[2])
	if err != nil || r.parse(args[3:]) != nil {
		return 0
	}
	from, to := r.limited(z)
	members, size := 0, 0
	z.Ascend(from, to, func(member []byte, _ float64) bool {
		members, size = members+1, size+len(member)
		return true
	})
	v.Spend(members * command.MemberSteps)
	return min(whole, int64(Cost(members, size)))
}

// searchGrowth takes the same arguments as writeSearch.
func searchGrowth(v *keyspace.View, args command.Args, s geoSearch) int64 {
	if s.parse(v, args) != nil || s.storeKey == nil {
		return 0
	}
	whole := sourceGrowth(v, args[1])
	if whole <= maxRoughGrowth {
		return whole
	}
	found, size := s.run(v), 0
	for i := range found {
		size += len(found[i].member)
	}
	return int64(Cost(len(found), size))
}
