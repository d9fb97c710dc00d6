package tiering

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchHangs(t *testing.T) {
	for _, tt := range []struct {
		name string
		hung []float64 // seconds, at each check
		want []bool
	}{
		{"a read hangs and returns", []float64{27.5, 28.5, 29.5, 30.5, 0}, []bool{false, false, true, true, false}},
		{"the process was paused", []float64{0, 60, 0}, []bool{false, false, false}},
		{"every read is slow", []float64{3, 4, 3, 4}, []bool{false, false, false, false}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var got []bool
			WatchHangs(ctx, func() time.Duration { return time.Duration(tt.hung[len(got)] * float64(time.Second)) }, func(stuck bool) {
				if got = append(got, stuck); len(got) == len(tt.hung) {
					cancel()
				}
			})
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
			}
		})
	}
}
