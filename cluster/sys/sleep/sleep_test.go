package sleep

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range []struct {
			d, timeout, wantWait time.Duration
			want                 bool
		}{
			{time.Second, time.Minute, time.Second, true},
			{time.Minute, time.Second, time.Second, false},
			{0, time.Second, 0, true},
			{0, 0, 0, false},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), tt.timeout)
			start := time.Now()
			if got := For(ctx, tt.d); got != tt.want || time.Since(start) != tt.wantWait {
				t.Errorf("For(%s) with a timeout of %s = %v after %s, want %v after %s", tt.d, tt.timeout, got, time.Since(start), tt.want, tt.wantWait)
			}
			cancel()
		}
	})
}

func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBackoff(time.Second, 5*time.Second)
		for range 2 {
			for _, want := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, 5 * time.Second, 5 * time.Second} {
				if start := time.Now(); !b.Wait(t.Context()) || time.Since(start) != want {
					t.Errorf("waited %s, want %s", time.Since(start), want)
				}
			}
			b.Reset()
		}
		ctx, cancel := context.WithCancel(t.Context())
		if cancel(); b.Wait(ctx) {
			t.Error("Wait reports that a canceled context is alive")
		}
	})
}
