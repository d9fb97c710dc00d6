package server

import (
	"strconv"
	"strings"
	"testing"
)

// memoryFields returns the sizes and ratios in INFO memory.
func memoryFields(t *testing.T, s *testServer) map[string]float64 {
	t.Helper()
	numbers := make(map[string]float64)
	for name, text := range infoFields(t, s, "memory") {
		if n, err := strconv.ParseFloat(strings.TrimSuffix(text, "%"), 64); err == nil {
			numbers[name] = n
		}
	}
	return numbers
}

// The values in INFO memory are consistent and track the stored data.
func TestInfoMemory(t *testing.T) {
	s := newTestServer(t)
	before := memoryFields(t, s)
	const size = 8 << 20
	localDo(t, s, "SET", "k", strings.Repeat("x", size))
	m := memoryFields(t, s)
	if got := m["used_memory_dataset"] - before["used_memory_dataset"]; got < size || got > size*1.1 {
		t.Errorf("the dataset grew by %.0f bytes with a value of %d", got, size)
	}
	for _, above := range [][2]string{
		{"allocator_allocated", "used_memory"}, {"used_memory_peak", "used_memory_dataset"},
		{"used_memory_rss", "used_memory_dataset"}, {"allocator_active", "allocator_allocated"}, {"allocator_resident", "allocator_active"},
	} {
		if m[above[1]] <= 0 || m[above[0]] < m[above[1]] {
			t.Errorf("%s:%.0f is below %s:%.0f, or both are nothing", above[0], m[above[0]], above[1], m[above[1]])
		}
	}
	if sum := m["used_memory_dataset"] + m["used_memory_overhead"]; sum != m["used_memory"] {
		t.Errorf("dataset and overhead are %.0f, used_memory %.0f", sum, m["used_memory"])
	}
	if want := float64(s.shared.Machine.Bytes()); m["used_memory"] != want || m["mem_not_counted_for_evict"] != 0 || m["used_memory_dataset_perc"] != 100 {
		t.Errorf("used_memory is not the %.0f bytes that maxmemory limits: %v", want, m)
	}
	if got := m["used_memory_rss"] - m["allocator_allocated"]; got != m["mem_fragmentation_bytes"] {
		t.Errorf("mem_fragmentation_bytes:%.0f, want %.0f", m["mem_fragmentation_bytes"], got)
	}
}
