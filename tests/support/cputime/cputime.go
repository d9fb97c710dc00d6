// Package cputime measures the CPU time of a function. Unlike wall time, CPU time does not grow
// while other processes run, so a test can use it to catch an algorithm that has become quadratic.
package cputime

import (
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Of runs f and returns the CPU time that the whole process used meanwhile, in user and kernel
// mode. A test that calls Of must therefore not be parallel.
func Of(f func()) time.Duration {
	before := used()
	f()
	return used() - before
}

// Best returns the shortest CPU time of n runs of f. Noise, such as a garbage collection, only adds time.
func Best(n int, f func()) time.Duration {
	best := Of(f)
	for range n - 1 {
		best = min(best, Of(f))
	}
	return best
}

// Scale converts a limit on CPU time from a fast machine to this one, by timing a fixed computation. Use it where no
// second size can serve for comparison.
func Scale(limit time.Duration) time.Duration { return time.Duration(float64(limit) * slowdown()) }

var slowdown = sync.OnceValue(func() float64 {
	const onFastMachine = time.Millisecond
	took := Best(3, func() { slices.Sort(rand.New(rand.NewPCG(1, 1)).Perm(16_000)) })
	return max(1, float64(took)/float64(onFastMachine))
})

func used() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err) // only invalid arguments make getrusage fail
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
