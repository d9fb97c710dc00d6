// Package maxprocs switches GOMAXPROCS between 1 and its default according to load. A request
// passes through a dozen goroutines, and with idle Ps each handoff wakes a thread that usually
// finds no work. With a single P, one thread runs all the steps in sequence, like an event loop.
// See cluster/sys/DESIGN.md.
package maxprocs

import (
	"context"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Sampling intervals under load and when idle.
	sampleInterval, idleSampleInterval = 25 * time.Millisecond, time.Second
	idleLoad                           = 0.02 // load, in cores, below which the process counts as idle
	// maxLateness is how late a sample may be before we assume that a goroutine was hogging the
	// only P.
	maxLateness = 8 * time.Millisecond
)

// governor is the state shared by Govern and WillBlock. It is global because GOMAXPROCS is
// process-wide.
var governor struct {
	single atomic.Bool  // GOMAXPROCS is lowered to 1
	needed atomic.Bool  // WillBlock was called since the last sample
	holds  atomic.Int32 // calls of Hold without a Release
	mu     sync.Mutex   // serializes changes to single
}

// urgent triggers an immediate sample.
var urgent = make(chan struct{}, 1)

// WillBlock announces that the caller is about to block in a system call. It enables all Ps,
// because the call could otherwise hold the only P for up to 20 ms.
func WillBlock() {
	governor.needed.Store(true)
	if governor.single.Load() {
		select {
		case urgent <- struct{}{}:
		default:
		}
		runtime.Gosched() // let Govern raise GOMAXPROCS, because doing so may have to wait for a GC
	}
}

// Hold enables all Ps until Release, and returns once they are enabled. GOMAXPROCS cannot change during a GC cycle, so
// that may take until the cycle ends. Long work that began meanwhile would share the only P with the collector and
// with every request.
func Hold() {
	governor.holds.Add(1)
	WillBlock()
	setSingleP(false)
}

// Release undoes one call of Hold.
func Release() { governor.holds.Add(-1) }

func setSingleP(single bool) {
	governor.mu.Lock()
	defer governor.mu.Unlock()
	if single && governor.needed.Load() || governor.single.Swap(single) == single {
		return
	}
	if single {
		runtime.GOMAXPROCS(1)
	} else {
		runtime.SetDefaultGOMAXPROCS()
	}
}

// Govern adjusts GOMAXPROCS until ctx is done. It does nothing if the GOMAXPROCS environment
// variable is set.
func Govern(ctx context.Context) {
	cores := runtime.GOMAXPROCS(0)
	if _, ok := cpuTime(); !ok || cores == 1 || os.Getenv("GOMAXPROCS") != "" {
		return
	}
	defer setSingleP(false)
	p := newPolicy(cores)
	interval := sampleInterval
	timer := time.NewTimer(interval)
	defer timer.Stop()
	last := time.Now()
	used, _ := cpuTime()
	for {
		select {
		case <-timer.C:
		case <-urgent:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		total, _ := cpuTime()
		s := sample{took: now.Sub(last), used: total - used, needed: governor.needed.Swap(false)}
		s.needed = s.needed || governor.holds.Load() > 0 || governor.single.Load() && s.took > interval+maxLateness
		single := p.next(s)
		setSingleP(single)
		if last, used, interval = time.Now(), total, sampleInterval; single && s.load() < idleLoad {
			interval = idleSampleInterval
		}
		timer.Reset(interval)
	}
}
