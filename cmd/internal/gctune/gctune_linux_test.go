package gctune

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"testing"
)

// The soft limit is a fraction of the cgroup's or machine's memory, and is left unchanged if
// neither is known.
func TestMemoryLimit(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	for _, tt := range []struct {
		bytes uint64
		err   error
		want  int64
	}{
		{10 << 30, nil, 9 << 30},
		{0, errors.New("unknown"), before},
	} {
		debug.SetMemoryLimit(before)
		if was := limitMemory(func() (uint64, error) { return tt.bytes, tt.err }, log); was != before {
			t.Errorf("the limit was %d, not %d", before, was)
		}
		if got := debug.SetMemoryLimit(-1); got != tt.want {
			t.Errorf("%d bytes: the limit is %d, want %d", tt.bytes, got, tt.want)
		}
	}
	debug.SetMemoryLimit(before)
	stop := Start(nil, log)
	got, total := debug.SetMemoryLimit(-1), machineMemory(t)
	stop()
	if got <= 0 || got > int64(float64(total)*memoryLimitRatio) {
		t.Errorf("machine has %d bytes, but the limit is %d", total, got)
	}
}

// machineMemory returns MemTotal from /proc/meminfo.
func machineMemory(t *testing.T) (bytes int64) {
	t.Helper()
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Sscanf(string(text), "MemTotal: %d kB", &bytes); err != nil {
		t.Fatal(err)
	}
	return bytes << 10
}
