package gctune

import (
	"slices"
	"testing"
)

func TestIdleDetector(t *testing.T) {
	for _, tt := range []struct {
		name      string
		data      int64
		allocated []uint64 // in MiB
		want      []int
	}{
		{"once after each load", 0, []uint64{20, 40, 40, 40, 40, 40, 40, 60, 60, 60, 60, 61, 61}, []int{5, 11}},
		{"busy", 0, []uint64{20, 21, 22, 23, 24, 25, 26}, nil},
		{"few writes", 0, []uint64{15, 15, 15, 15, 15, 15}, nil},
		{"few writes for this much data", 1 << 30, []uint64{200, 200, 200, 200, 200, 200}, nil},
	} {
		var d idleDetector
		var got []int
		for i, mib := range tt.allocated {
			if d.due(mib<<20, tt.data, tt.data) == compaction {
				got, d.compacted = append(got, i), mib<<20
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: due at checks %v, want %v", tt.name, got, tt.want)
		}
	}
}

// Garbage that accumulates too slowly for a GC cycle is released, at most once a minute, and less often from a large heap.
func TestIdleDetectorReleasesSlowGarbage(t *testing.T) {
	for live, want := range map[int64]int{0: 2, 640 << 20: 1, 1 << 30: 0} {
		var d idleDetector
		got := 0
		for total := uint64(0); total < minChurn; total += minChurn / uint64(2*releaseChecks) {
			if d.due(total, 0, live) == release {
				got, d.released = got+1, total
			}
		}
		if got != want {
			t.Errorf("with a heap of %d bytes: %d releases, want %d", live, got, want)
		}
	}
}

// Dropping every tenth page frees hardly any span, so the rest must move.
func TestCompactReleasesMemory(t *testing.T) {
	const count, size = 30_000, 2048
	pages := make([][]byte, count)
	for i := range pages {
		pages[i] = make([]byte, size)
	}
	Release()
	before, next := Resident(), 0
	compact(t.Context(), Data{
		Compact: func() func() (int, bool) {
			return func() (int, bool) {
				pages[next], next = nil, next+10
				return size, next < count
			}
		},
		Relocate: func(move func([]byte) []byte) func() bool {
			return func() bool {
				for i, page := range pages {
					if page != nil {
						pages[i] = move(page)
					}
				}
				return false
			}
		},
	})
	if got, want := before-Resident(), int64(count*size/10/3); got < want || len(pages[1]) != size {
		t.Errorf("released %d bytes, want at least %d", got, want)
	}
}
