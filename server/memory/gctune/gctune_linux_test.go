package gctune

import (
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"testing"
)

// A SoftLimiter sets a soft limit below the machine's memory.
func TestMemoryLimit(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	l := NewSoftLimiter(os.DirFS("/"), slog.New(slog.DiscardHandler))
	got, total := debug.SetMemoryLimit(-1), machineMemory(t)
	l.Stop()
	if after := debug.SetMemoryLimit(-1); after != before {
		t.Errorf("the limit is %d after Stop, want %d", after, before)
	}
	if got <= 0 || got > total-total/machineReserveDivisor {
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
