package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// checkCached checks values that clients read from their own memory: none is older than the
// operation allows. A value was certainly old if another write was acknowledged before the time
// that counts, and called after the value had been written, or after it had been fetched.
func checkCached(s *scene) DeliveryReport {
	writes := map[string][]*Op{} // by key, the acknowledged ones by their returns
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
		// The first write that certainly replaced the value.
		for _, w := range writes[op.Key] {
			if w.Call <= known || w.Arg == op.Result.Text {
				continue
			}
			age := time.Duration(op.Call - w.Return)
			oldest = max(oldest, age)
			if age > op.TTL {
				s.find("too old", op.Key, fmt.Sprintf("replaced %s ago", age.Round(time.Millisecond)), w, op)
			}
			break
		}
	}
	return s.report("%d reads from clients' memory, the oldest value replaced %s ago", recalls, oldest.Round(100*time.Microsecond))
}
