package check

import (
	"fmt"
	"slices"
)

// checkBloom checks that every read of a Bloom filter has the tokens that were acknowledged before it. The filters' error
// rate is so low that Audit treats a false positive as a phantom.
func checkBloom(s *subhistory) DeliveryReport {
	added := map[string][]*Op{} // by key
	reads := 0
	for i := range s.ops {
		op := &s.ops[i]
		if op.Outcome != OK {
			continue
		}
		if op.Kind == Append {
			added[op.Key] = append(added[op.Key], op)
			continue
		}
		reads++
		for _, add := range added[op.Key] {
			if add.Return < op.Call && !slices.Contains(op.Result.List, add.Arg) {
				s.addAnomaly("false negative", op.Key, fmt.Sprintf("it lacks %q", add.Arg), add, op)
				break
			}
		}
	}
	return s.report("%d reads of %d filters", reads, len(added))
}
