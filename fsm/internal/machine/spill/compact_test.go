package spill

import (
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
)

func TestCompactionFitsTheRoom(t *testing.T) {
	const mb = 1 << 20
	stored := cold.Usage{1: 10 * mb, 2: 10 * mb, 3: 10 * mb, 4: 10 * mb}
	halfEmpty, nearlyFull := cold.Usage{1: 4 * mb, 2: 2 * mb, 3: 3 * mb, 4: 10 * mb}, cold.Usage{1: 10 * mb, 2: 3 * mb, 3: 10 * mb, 4: 10 * mb}
	for _, tt := range []struct {
		live cold.Usage
		room int64
		want []uint32
	}{
		{halfEmpty, math.MaxInt64, []uint32{1, 2, 3}},
		{halfEmpty, 8 * mb, []uint32{2, 3}},
		{halfEmpty, mb, nil},
		{nearlyFull, math.MaxInt64, nil},
		{nearlyFull, 5 * mb, []uint32{2}},
	} {
		if got := slices.Sorted(maps.Keys(sparsest(stored, tt.live, diskSpace{room: tt.room}, false))); !slices.Equal(got, tt.want) {
			t.Errorf("%v with room for %d bytes: got files %v, want %v", tt.live, tt.room, got, tt.want)
		}
	}
}

// Writes are refused while the reserve is still free, so the room can exceed the garbage that keeps the disk low.
func TestLowDiskCompactsDespiteRoom(t *testing.T) {
	const mb = 1 << 20
	stored, live := cold.Usage{1: 20 * mb, 2: 20 * mb}, cold.Usage{1: 20 * mb, 2: 10 * mb}
	for diskLow, want := range map[bool][]uint32{false: nil, true: {2}} {
		if got := slices.Sorted(maps.Keys(sparsest(stored, live, diskSpace{room: 14 * mb, low: diskLow}, false))); !slices.Equal(got, want) {
			t.Errorf("disk low %v: got files %v, want %v", diskLow, got, want)
		}
	}
}

// Under uniform overwrites, no pass may copy much more than the writes since the previous one.
func TestSteadyOverwritesCompactEvenly(t *testing.T) {
	const files, fileSize, written = 100, 100 << 20, 50 << 20
	var stored, live cold.Usage
	next := uint32(0)
	add := func(bytes int64) {
		stored.Add(next, bytes)
		live.Add(next, bytes)
		next++
	}
	for range files {
		add(fileSize)
	}
	for pass := range 1000 {
		for file, bytes := range live {
			live[file] -= bytes / (files * fileSize / written)
		}
		var copied, total int64
		for file, bytes := range sparsest(stored, live, diskSpace{room: math.MaxInt64}, true) {
			copied += bytes
			delete(stored, file)
			delete(live, file)
		}
		add(written + copied)
		for _, bytes := range stored {
			total += bytes
		}
		if copied > 4*written || total > 2*files*fileSize {
			t.Fatalf("pass %d copies %d MiB, and leaves %d MiB of files", pass, copied>>20, total>>20)
		}
	}
}
