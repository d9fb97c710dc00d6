package generic

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/list"
	"github.com/raftkv/raftkv/resp/spec"
)

// freeSortGets is how many GET options SORT may have without them counting as repeated. Changing it requires a
// new cluster version.
const freeSortGets = 64

// repeatedGets is Repeats.Size for SORT, which visits every element once per GET.
func repeatedGets(_ *spec.Command, v *keyspace.View, args command.Args) int {
	gets := 0
	for _, arg := range args[2:] {
		gets += command.BoolInt(command.Is(arg, "GET"))
	}
	if gets <= freeSortGets {
		return 0
	}
	return int(min(int64(gets-freeSortGets)*int64(command.RepeatSize(v, args[1])), command.MaxRepeated+1))
}

// repeatedGetSteps is for SORT, which resolves each GET for the members within its LIMIT.
func repeatedGetSteps(_ *spec.Command, v *keyspace.View, args command.Args) (steps int64) {
	o, err := parseSort(args, false)
	src, ok := sortable(command.PeekValue(v, args[1]))
	if err != nil || !ok {
		return 0
	}
	var members command.SizeBound
	src.each(0, false, func(member []byte) bool {
		v.Spend(command.VisitSteps + src.copySteps(member))
		members.Add(len(member))
		return true
	})
	from, to := o.limits(src.len)
	n := int64(to - from)
	for _, pattern := range o.get[min(freeSortGets, len(o.get)):] {
		steps += n*int64(command.ChangeSteps+command.VisitSteps+5*command.HashSteps(pattern)) + 3*members.Of(n)/16
	}
	return steps
}

// sortRepeatsTooMuch reports whether a SORT exceeds the limit on repeated work.
func sortRepeatsTooMuch(v *keyspace.View, args command.Args) bool {
	return repeatedGets(nil, v, args) > command.MaxRepeated &&
		(v.ClusterVersion < feature.ExactLimits || repeatedGetSteps(nil, v, args) > command.MaxRepeatedSteps)
}

// expandsBySort implements Command.Expands for SORT. It returns 0 unless the call has a GET option,
// which may store one large value many times.
func expandsBySort(v *keyspace.View, args command.Args) int64 {
	if !slices.ContainsFunc(args[2:], func(arg []byte) bool { return command.Is(arg, "GET") }) {
		return 0
	}
	return sortGrowth(v, args)
}

// sortGrowth runs the sort to measure what it would store.
func sortGrowth(v *keyspace.View, args command.Args) (n int64) {
	o, err := parseSort(args, false)
	if err != nil || o.storeAt == 0 {
		return 0
	}
	cost := list.Cost
	if v.ClusterVersion >= feature.Capacity {
		if !v.Scripted && sortRepeatsTooMuch(v, args) { // the call will be rejected
			return 0
		}
		cost = list.TightCost
	}
	s, err := o.sort(v, args[1])
	if err != nil {
		return 0
	}
	_ = s.each(func(value []byte, _ bool) { n += int64(cost(len(value))) })
	return n
}

// legacySort charges for the comparisons, plus one lookup per option.
func legacySort(_ *command.Command, v *keyspace.View, args command.Args) int {
	_, weight := command.Measure(v, args[1])
	return command.MemberSteps * weight * (2 + len(args)/2)
}
