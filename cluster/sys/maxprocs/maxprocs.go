// Package maxprocs gives the process as many of Go's processors (GOMAXPROCS) as its load needs: one, or
// all. A request passes through a dozen goroutines. While a processor is idle, each of those steps
// wakes a thread for it, which mostly finds nothing to do. With one processor, one thread does all
// steps in a row, like an event loop.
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
	// The time between two looks at the load, and the same while there is next to none.
	look, restingLook = 25 * time.Millisecond, time.Second
	resting           = 0.02 // of a core
	// If a look comes this late, something has held the only processor.
	late = 8 * time.Millisecond
	// linger is how long all processors stay after the last reason for them.
	linger = 150 * time.Millisecond
)

// governor decides. There is one, because there is one scheduler.
var governor struct {
	narrow atomic.Bool // the process has one processor, and could have more
	needed atomic.Bool // there was a reason for more since the last look
	mu     sync.Mutex  // held while narrow changes
}

// urgent has the governor look at once.
var urgent = make(chan struct{}, 1)

// Blocks says that the caller is about to wait in a system call. That would hold up the only
// processor until the scheduler notices, for up to 20 ms.
func Blocks() {
	governor.needed.Store(true)
	if governor.narrow.Load() {
		select {
		case urgent <- struct{}{}:
		default:
		}
		runtime.Gosched() // the change itself may have to wait for a collection, and the caller must not
	}
}

func set(narrow bool) {
	governor.mu.Lock()
	defer governor.mu.Unlock()
	if narrow && governor.needed.Load() || governor.narrow.Swap(narrow) == narrow {
		return
	}
	if narrow {
		runtime.GOMAXPROCS(1)
	} else {
		runtime.SetDefaultGOMAXPROCS()
	}
}

// Govern follows the load until ctx ends. It does nothing if the operator has set GOMAXPROCS.
func Govern(ctx context.Context) {
	cores := runtime.GOMAXPROCS(0)
	if _, can := cpuTime(); !can || cores == 1 || os.Getenv("GOMAXPROCS") != "" {
		return
	}
	defer set(false)
	p := newPolicy(cores)
	pause := look
	timer := time.NewTimer(pause)
	defer timer.Stop()
	then := time.Now()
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
		s := sample{took: now.Sub(then), used: total - used, needed: governor.needed.Swap(false)}
		s.needed = s.needed || governor.narrow.Load() && s.took > pause+late
		narrow := p.next(s)
		set(narrow)
		if then, used, pause = time.Now(), total, look; narrow && s.load() < resting {
			pause = restingLook
		}
		timer.Reset(pause)
	}
}

// sample is what happened between two looks.
type sample struct {
	took, used time.Duration // by the clock, and in CPU time
	needed     bool          // something blocked or was held up
}

func (s sample) load() float64 { return float64(s.used) / float64(s.took) }

// policy says from samples whether one processor is enough.
type policy struct {
	busy float64       // the share of a core above which it is not
	calm time.Duration // since when it would have been
}

func newPolicy(cores int) *policy {
	if cores == 2 { // the kernel's work for network and disk has good use for the other one
		return &policy{busy: 0.9}
	}
	return &policy{busy: 0.6}
}

func (p *policy) next(s sample) (narrow bool) {
	if p.calm += s.took; s.needed || s.load() > p.busy {
		p.calm = 0
	}
	return p.calm >= linger
}
