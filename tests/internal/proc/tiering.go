package proc

import (
	"fmt"
	"strings"
	"sync/atomic"
)

// tieringBudgets holds values for --data-tiering-memory, and "" for no tiering. Its length is prime and exceeds the usual
// size of a group, so that nodes that restart together get other values each time.
var tieringBudgets = []string{"1", "1mb", "", "1", "64kb"}

// TieringRotation gives each start of a node another small budget for data tiering, or turns tiering off. A nil
// *TieringRotation means no tiering.
type TieringRotation struct {
	// Always keeps tiering on. Nodes with a memory limit need that, because the data may not fit into memory.
	Always bool

	next atomic.Uint64
}

// Flags returns the flags for the next start.
func (r *TieringRotation) Flags() []string {
	if r == nil {
		return nil
	}
	if budget := tieringBudgets[(r.next.Add(1)-1)%uint64(len(tieringBudgets))]; budget != "" {
		return []string{"--data-tiering", "yes", "--data-tiering-memory", budget}
	}
	if r.Always {
		return r.Flags()
	}
	return nil
}

// ColdUse holds the highest figures that any node has reported about its cold values.
type ColdUse struct{ Keys, Bytes, DiskReads int64 }

// Add notes a reply to INFO memory. It ignores that of a node without tiering.
func (u *ColdUse) Add(info any) {
	for name, highest := range map[string]*int64{"cold_keys": &u.Keys, "cold_data": &u.Bytes, "cold_disk_reads": &u.DiskReads} {
		var n int64
		if _, rest, found := strings.Cut(text(info), "\n"+name+":"); found {
			_, _ = fmt.Sscan(rest, &n) // Check reports a figure that stays 0
		}
		*highest = max(*highest, n)
	}
}

// Check returns an error unless values were cold, and were read from disk.
func (u ColdUse) Check() error {
	if u.Keys == 0 || u.DiskReads == 0 {
		return fmt.Errorf("data tiering was not tested: %s", u)
	}
	return nil
}

func (u ColdUse) String() string {
	return fmt.Sprintf("a node had up to %d cold keys and %d KiB of cold data, and read up to %d values from disk", u.Keys, u.Bytes>>10, u.DiskReads)
}
