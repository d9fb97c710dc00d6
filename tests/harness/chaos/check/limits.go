package check

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// checkLimits checks fixed-window rate limiters. A window starts with its first request, and each
// admitted request gets a sequence number.
//
//   - Within one window length, two windows never start and no number is issued three times, so no
//     window exceeds the limit.
//   - No request is rejected while the window is definitely below the limit.
func checkLimits(s *subhistory) DeliveryReport {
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

// tooMany looks for a window that is too short or issues a number twice.
func (s *subhistory) tooMany(admitted []*Op) {
	byNumber := map[int64][]*Op{}
	for _, op := range admitted {
		byNumber[op.Result.Int] = append(byNumber[op.Result.Int], op)
	}
	for _, n := range slices.Sorted(maps.Keys(byNumber)) {
		windows := 2 // windows that can overlap one window length
		if n == 1 {
			windows = 1 // windows that can start within it
		}
		for _, last := range byNumber[n] {
			begin := last.Return - s.bounds.shortest(last.TTL)
			within := slices.DeleteFunc(slices.Clone(byNumber[n]), func(op *Op) bool { return op.Call <= begin || op.Return > last.Return })
			if len(within) > windows {
				s.addAnomaly("too many", last.Key, fmt.Sprintf("number %d was reissued too soon", n), within...)
				break
			}
		}
	}
}

// tooFew checks a request that was refused.
func (s *subhistory) tooFew(refused *Op, possible []*Op) {
	begin := refused.Call - s.bounds.longest(refused.TTL)
	count := 0
	for _, op := range possible {
		if op.Call <= refused.Return && op.end() >= begin {
			count++
		}
	}
	if count < refused.limit() {
		s.addAnomaly("refused", refused.Key, fmt.Sprintf("at most %d requests were in the window", count), refused)
	}
}
