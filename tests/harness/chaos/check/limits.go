package check

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// checkLimits checks limiters that count the requests of a window of time, which begins with the
// first one. Each request that is admitted gets its number:
//
//   - Two windows never begin within the length of one, and no number comes three times within it.
//     So no window admits more than the limit.
//   - No request is refused while there were certainly fewer.
func checkLimits(s *scene) DeliveryReport {
	byLimiter := map[string][]*Op{}
	for i := range s.ops {
		if op := &s.ops[i]; op.Outcome != Failed {
			byLimiter[op.Key] = append(byLimiter[op.Key], op)
		}
	}
	admitted, refused := 0, 0
	for _, key := range sortedKeys(byLimiter) {
		var sure, possible []*Op
		for _, op := range byLimiter[key] {
			if op.Outcome == Unknown || op.Result.Int > 0 {
				possible = append(possible, op)
			}
			if op.Outcome == OK && op.Result.Int > 0 {
				sure = append(sure, op)
			}
		}
		s.tooMany(sure)
		for _, op := range byLimiter[key] {
			if op.Outcome == OK && op.Result.Int == 0 {
				s.tooFew(op, possible)
				refused++
			}
		}
		admitted += len(sure)
	}
	return s.report("%d requests admitted, %d refused", admitted, refused)
}

func (o *Op) limit() int {
	n, _ := strconv.Atoi(o.Arg)
	return n
}

// tooMany looks for a window that is too short, or that gives a number twice.
func (s *scene) tooMany(admitted []*Op) {
	byNumber := map[int64][]*Op{}
	for _, op := range admitted {
		byNumber[op.Result.Int] = append(byNumber[op.Result.Int], op)
	}
	for _, n := range slices.Sorted(maps.Keys(byNumber)) {
		windows := 2 // that may overlap with the length of one
		if n == 1 {
			windows = 1 // that may begin in it
		}
		for _, last := range byNumber[n] {
			begin := last.Return - s.bounds.shortest(last.TTL)
			within := slices.DeleteFunc(slices.Clone(byNumber[n]), func(op *Op) bool { return op.Call <= begin || op.Return > last.Return })
			if len(within) > windows {
				s.find("too many", last.Key, fmt.Sprintf("the number %d came again too soon", n), within...)
				break
			}
		}
	}
}

// tooFew checks a request that was refused.
func (s *scene) tooFew(refused *Op, possible []*Op) {
	begin := refused.Call - s.bounds.longest(refused.TTL)
	count := 0
	for _, op := range possible {
		if op.Call <= refused.Return && op.end() >= begin {
			count++
		}
	}
	if count < refused.limit() {
		s.find("refused", refused.Key, fmt.Sprintf("at most %d requests were in the window", count), refused)
	}
}
