package ticker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestPeriod(t *testing.T) {
	const ms = time.Millisecond
	for d, want := range map[time.Duration]time.Duration{
		0: 60 * ms, 119 * ms: 60 * ms, 120 * ms: 120 * ms, 250 * ms: 240 * ms, time.Second: 960 * ms, 5 * time.Second: 3840 * ms,
	} {
		if got := Period(d); got != want {
			t.Errorf("Period(%s) = %s, want %s", d, got, want)
		}
	}
}

// Waiters for different periods wake together, and a long wait does not delay a short wait.
func TestTicksAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ticker, start := NewTicker(), time.Now()
		never, long := ticker.Next(1000*time.Hour), ticker.Next(2*MinPeriod)
		time.Sleep(MinPeriod / 3)
		<-ticker.Next(MinPeriod)
		if got := time.Since(start); got != MinPeriod {
			t.Errorf("the first short tick came after %s, want %s", got, MinPeriod)
		}
		if ticker.Next(MinPeriod) != long {
			t.Error("the second short tick is not the first long tick")
		}
		<-long
		if got := time.Since(start); got != 2*MinPeriod {
			t.Errorf("the long tick came after %s, want %s", got, 2*MinPeriod)
		}
		select {
		case <-never:
			t.Error("a tick came early")
		default:
		}
	})
}

func TestAwaitEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		start := time.Now()
		if NewTicker().Await(ctx, time.Hour); time.Since(start) != 0 {
			t.Error("Await waited for the tick")
		}
	})
}

func TestNilTickerIsTheProcessTicker(t *testing.T) {
	var ticker *Ticker
	if ticker.Next(1000*time.Hour) != Next(1000*time.Hour) {
		t.Error("a nil Ticker and the process-wide ticker have different ticks")
	}
	Await(t.Context(), MinPeriod)
}

// Simulated tests share the process-wide ticker with tests that run in real time.
func TestSimulatedTimeDoesNotStopRealTicks(t *testing.T) {
	ticker := NewTicker()
	<-ticker.Next(MinPeriod)
	synctest.Test(t, func(t *testing.T) { ticker.Next(MinPeriod) })
	select {
	case <-ticker.Next(MinPeriod):
	case <-time.After(10 * time.Second):
		t.Error("no tick after a call in simulated time")
	}
}
