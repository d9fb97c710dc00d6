package check

import (
	"errors"
	"fmt"
	"strings"
)

// Aborts summarizes the transactions that tested each of the given limits. CheckTxns verifies that they
// were all or nothing, which proves little unless both outcomes occurred. If not, Aborts returns an error.
func Aborts(ops []Op, limits []string) (summary string, err error) {
	committed, aborted := map[string]int{}, map[string]int{}
	for i := range ops {
		if op := &ops[i]; op.Exceeded {
			aborted[op.Limit]++
		} else if op.Outcome == OK {
			committed[op.Limit]++
		}
	}
	var counts []string
	for _, limit := range limits {
		counts = append(counts, fmt.Sprintf("%s %d+%d", limit, committed[limit], aborted[limit]))
		if committed[limit] == 0 || aborted[limit] == 0 {
			err = errors.Join(err, fmt.Errorf("the limit on %s was not tested: %d transactions committed and %d were aborted", limit, committed[limit], aborted[limit]))
		}
	}
	return "transactions near a limit (committed+aborted): " + strings.Join(counts, ", ") + "\n", err
}
