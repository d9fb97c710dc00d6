package check

import (
	"fmt"
	"slices"
)

// checkCensus checks that every read of a whole database finds each of its keys. Only SCAN may repeat a key.
func checkCensus(s *subhistory) DeliveryReport {
	counts := map[Kind]int{}
	for i := range s.ops {
		op := &s.ops[i]
		if op.Outcome != OK {
			continue
		}
		counts[op.Kind]++
		found := slices.Sorted(slices.Values(op.Result.List))
		if op.Kind == Scan {
			found = slices.Compact(found)
		}
		switch {
		case op.Kind == DBSize && op.Result.Int != int64(len(op.Keys)):
			s.addAnomaly("miscounted", "", fmt.Sprintf("there are %d keys", len(op.Keys)), op)
		case op.Kind != DBSize && !slices.Equal(found, slices.Sorted(slices.Values(op.Keys))):
			s.addAnomaly("wrong keys", "", fmt.Sprintf("it found %d, and there are %d", len(found), len(op.Keys)), op)
		}
	}
	return s.report("%d full scans, %d KEYS, %d DBSIZE", counts[Scan], counts[AllKeys], counts[DBSize])
}
