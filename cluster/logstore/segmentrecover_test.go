package logstore

import (
	"path/filepath"
	"runtime"
	"testing"
)

// A new node would keep the garbage until its first GC cycle.
func TestNewLogAllocatesLittle(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s, err := CreateSegments(filepath.Join(t.TempDir(), "log"), "uuid")
	if err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if got := after.TotalAlloc - before.TotalAlloc; got > segmentSize/2 {
		t.Errorf("opening a new log allocates %d bytes, want at most half a segment", got)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}
