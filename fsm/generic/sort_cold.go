package generic

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// maxColdSortSteps limits what a SORT in the log may read from disk: under 200,000 values, and 800 MB. Changing it
// requires a new cluster version.
const maxColdSortSteps = 200_000_000

const errColdLookups resp.LimitError = "ERR BY and GET name too many values that may be on disk; use SORT_RO outside a transaction or script"

// chargeCold charges for the value of a key that a pattern names, if some replica may have it on disk.
func (s *sortResult) chargeCold(key []byte) {
	if !s.view.ChargesForCold() {
		return
	}
	if size, may := s.view.ColdCost(key); may {
		s.coldSteps += command.ColdSteps(size)
		s.view.Spend(command.ColdSteps(size))
	}
}

func (s *sortResult) usesTooManyColdValues() bool {
	return s.coldSteps > maxColdSortSteps && !s.view.Concurrent
}

// lookUpForSort implements Command.LooksUp. It does not sort, so it leaves out the GET patterns of a call with LIMIT.
func lookUpForSort(v *keyspace.View, args command.Args) {
	o, err := parseSort(args, false)
	if err != nil || o.patternAt == 0 {
		return
	}
	var patterns [][]byte
	if o.count < 0 {
		patterns = o.get
	}
	if o.by != nil && !o.noSort {
		patterns = append(patterns, o.by)
	}
	src, ok := sortable(command.PeekValue(v, args[1]))
	if !ok || len(patterns) == 0 {
		return
	}
	s, left := sortResult{view: v}, maxColdSortSteps/command.ColdSteps(0)
	src.each(0, false, func(member []byte) bool {
		for i := 0; i < len(patterns) && left > 0 && !s.usesTooManyColdValues(); i++ {
			s.lookUp(patterns[i], member)
			left--
		}
		return left > 0 && !s.usesTooManyColdValues()
	})
}
