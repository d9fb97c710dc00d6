package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// checkCached checks that no client-side cache hit is staler than its operation allows. A value is
// definitely stale if another write was acknowledged before the staleness bound, and started after
// the value was written or fetched.
func checkCached(s *subhistory) DeliveryReport {
	writes := map[string][]*Op{} // acknowledged writes by key, sorted by return time
	writer := map[string]*Op{}   // by value
	for i := range s.ops {
		op := &s.ops[i]
		if op.Kind == Set {
			writer[op.Arg] = op
		}
		if (op.Kind == Set || op.Kind == Del) && op.Outcome == OK {
			writes[op.Key] = append(writes[op.Key], op)
		}
	}
	for _, list := range writes {
		slices.SortFunc(list, func(a, b *Op) int { return cmp.Compare(a.Return, b.Return) })
	}
	recalls, oldest := 0, time.Duration(0)
	for i := range s.ops {
		op := &s.ops[i]
		if op.Kind != Recall {
			continue
		}
		recalls++
		known := op.Ready
		if w := writer[op.Result.Text]; w != nil {
			known = min(known, w.end())
		}
		// Find the first write that definitely replaced the value.
		for _, w := range writes[op.Key] {
			if w.Call <= known || w.Arg == op.Result.Text {
				continue
			}
			age := time.Duration(op.Call - w.Return)
			oldest = max(oldest, age)
			if age > op.TTL {
				s.addAnomaly("too old", op.Key, fmt.Sprintf("replaced %s ago", age.Round(time.Millisecond)), w, op)
			}
			break
		}
	}
	return s.report("%d cache hits, at most %s stale", recalls, oldest.Round(100*time.Microsecond))
}
