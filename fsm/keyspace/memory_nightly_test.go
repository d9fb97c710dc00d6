//go:build nightly

package keyspace

import (
	"fmt"
	"runtime"
	"testing"
)

// The overhead per key must not exceed 64 bytes.
func TestMemoryPerKey(t *testing.T) {
	heap := func() int64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	s := newSpace()
	value := make([]byte, 64)
	before := heap()
	for i := range benchKeys {
		s.Txn(0, 1, 0).SetString(fmt.Appendf(nil, "key:%012d", i), value, 0)
	}
	used := heap() - before
	over := float64(used)/benchKeys - 16 - 64
	t.Logf("%.1f bytes over key and value; Bytes says %.1f", over, float64(s.Bytes())/benchKeys-80)
	if over > 64 {
		t.Errorf("%.1f bytes over key and value", over)
	}
	if est := float64(s.Bytes()) / float64(used); est < 0.85 || est > 1.15 {
		t.Errorf("Bytes estimates %.2f of what is used", est)
	}
	runtime.KeepAlive(s)
}
