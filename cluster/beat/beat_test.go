package beat

import (
	"context"
	"testing"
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

// Those who wait for different periods wake together, and a long wait does not hold up a short one.
func TestBeatsAreShared(t *testing.T) {
	never := Next(1000 * time.Hour)
	for shared := false; !shared; { // a busy machine may miss the beat in between
		long := Next(2 * Shortest)
		short := Next(Shortest)
		<-short
		shared = short == long || Next(Shortest) == long
		<-long
		if time.Since(epoch) > time.Minute {
			t.Fatal("no beat of the long period is one of the short period")
		}
	}
	select {
	case <-never:
		t.Error("a beat came early")
	default:
	}
}

func TestAwaitEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	began := time.Now()
	if Await(ctx, time.Hour); time.Since(began) > time.Minute {
		t.Error("it waited for the beat")
	}
}
