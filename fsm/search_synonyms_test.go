package fsm

import (
	"fmt"
	"runtime"
	"testing"
)

// Allocated bytes stand in for CPU time, which a busy machine distorts.
func TestAddingTermsTakesLinearWork(t *testing.T) {
	for _, format := range []string{"FT.SYNUPDATE i g%d a%[1]d b%[1]d", "FT.SYNUPDATE i g a%d", "FT.DICTADD d a%d b%[1]d"} {
		allocated := func(commands int) uint64 {
			r := newRig(t)
			r.do("FT.CREATE i SCHEMA t TEXT")
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for i := range commands {
				if reply := r.do(fmt.Sprintf(format, i)); reply[0] == '-' {
					t.Fatal(reply)
				}
			}
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		if few, many := allocated(200), allocated(2000); many > 20*few {
			t.Errorf("%s: 2,000 commands allocate %d times as much as 200", format, many/few)
		}
	}
}
