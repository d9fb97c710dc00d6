//go:build nightly

package fsm

import (
	"os"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/rdb"
)

// TestRestoreManyElements: more than can be unpacked at once. RAFTKV_ELEMENTS sets how many.
func TestRestoreManyElements(t *testing.T) {
	n, err := strconv.Atoi(os.Getenv("RAFTKV_ELEMENTS"))
	if err != nil {
		n = 13_000_000
	}
	payload := rdb.ListPayload(nil, -2, func(fn func([]byte) bool) {
		var buf [8]byte
		for i := range n {
			fn(strconv.AppendInt(buf[:0], int64(100_000+i%900_000), 10))
		}
	})
	ours := machineStore(t)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	start := time.Now()
	ours.do("RESTORE", "k", 0, payload)
	runtime.ReadMemStats(&after)
	t.Logf("a payload of %d MB: %v, %d MB more from the system", len(payload)>>20, time.Since(start), (after.Sys-before.Sys)>>20)
	if got, want := ours.do("LINDEX", "k", n-1)[0], strconv.Itoa(100_000+(n-1)%900_000); got != want {
		t.Errorf("the last element is %s, want %s", got, want)
	}
}
