package stdlib

import (
	"runtime"
	"testing"

	"github.com/raftkv/raftkv/fsm/lua"
)

// TestConcatReleasesSlack concatenates numbers, whose size is overestimated up front.
func TestConcatReleasesSlack(t *testing.T) {
	m := newMeter()
	concat, digits := Table(m).GetString("concat").Function(), lua.NewTable(m, 1<<17, 0)
	for i := range 100_000 {
		digits.SetInt(i+1, lua.NumberOf(1))
	}
	var kept [20]lua.Value
	before := inUse()
	for i := range kept {
		results, err := lua.Invoke(m, concat, lua.TableOf(digits))
		if err != nil {
			t.Fatal(err)
		}
		kept[i] = results[0]
	}
	if more := inUse() - before; more > 4<<20 {
		t.Errorf("2 MB of text take %d bytes", more)
	}
	runtime.KeepAlive(kept)
}

func inUse() int64 {
	var s runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}
