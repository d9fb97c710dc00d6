package gctune

import (
	"testing"
	"testing/fstest"
)

func TestSpare(t *testing.T) {
	const meminfo = "MemTotal:       16777216 kB\nMemAvailable:    8388608 kB\nBuffers:          1 kB\n"
	for _, tt := range []struct {
		name, meminfo, limit string
		want                 int64
	}{
		{"a machine", meminfo, "max", 1 << 30},
		{"a container", meminfo, "2500000000", 100_000_000},
		{"an unreadable limit", meminfo, "much", 0},
		{"no meminfo", "", "max", 0},
	} {
		root := fstest.MapFS{
			"proc/meminfo":             {Data: []byte(tt.meminfo)},
			"proc/self/cgroup":         {Data: []byte("0::/\n")},
			"proc/self/mountinfo":      {Data: []byte("1 1 0:1 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n")},
			"sys/fs/cgroup/memory.max": {Data: []byte(tt.limit)},
		}
		if got := Spare(root); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}
