package write

import (
	"testing"
	"time"
)

func TestNextScale(t *testing.T) {
	const ms = time.Millisecond
	data := make([]byte, 8<<20)
	for _, tt := range []struct {
		name            string
		scale           int32
		mib             int
		took, roundTrip time.Duration
		cut             bool
		want            int32
	}{
		{"near followers", 0, 1, 5 * ms, ms / 10, false, 0},
		{"unknown distance", 2, 4, 5 * ms, 0, false, 1},
		{"mostly waiting", 0, 1, 30 * ms, 20 * ms, false, 1},
		{"not full", 2, 1, 30 * ms, 20 * ms, false, 2},
		{"at the limit", 3, 8, 30 * ms, 20 * ms, false, 3},
		{"long enough", 2, 4, 150 * ms, 20 * ms, false, 2},
		{"slow link", 2, 4, 400 * ms, 20 * ms, false, 1},
		{"cut short", 2, 4, 30 * ms, 20 * ms, true, 1},
	} {
		f := &Inflight{data: data[:tt.mib<<20], cut: tt.cut}
		f.committed = f.proposed.Add(tt.took)
		if got := nextScale(tt.scale, f, tt.roundTrip); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestAffordableScale(t *testing.T) {
	const plenty = 1 << 40
	for _, tt := range []struct {
		memory, disk int64
		want         int32
	}{
		{plenty, plenty, 3},
		{2 << 30, 256 << 20, 3},
		{1 << 30, plenty, 2},
		{400 << 20, plenty, 0},
		{plenty, 100 << 20, 1},
		{-1, plenty, 0},
		{plenty, -1, 0},
	} {
		if got := affordableScale(tt.memory, tt.disk); got != tt.want {
			t.Errorf("%d bytes of memory and %d of disk: got %d, want %d", tt.memory, tt.disk, got, tt.want)
		}
	}
}
