package fsm

import "testing"

// Common writes allocate nothing per command.
func TestCommonWritesDoNotAllocate(t *testing.T) {
	for _, line := range []string{"SET key:%k %v", "INCR i:%k", "HSET h f:%k %v", "ZADD z %k m:%k"} {
		r, g := newRig(t), newLoadGenerator(line)
		r.m.EnableBacklog(1 << 20)
		allocs := testing.AllocsPerRun(20, func() { g.apply(r, func(command, _ int) int { return command }) })
		if limit := loadEntrySize / 25.0; allocs > limit {
			t.Errorf("%s: %v allocations in an entry of %d commands, want at most %v", line, allocs, loadEntrySize, limit)
		}
	}
}
