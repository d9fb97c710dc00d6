// Package cputime measures the CPU time of a function. Unlike wall time, CPU time does not grow
// while other processes run, so a test can use it to catch an algorithm that has become quadratic.
package cputime

import (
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

func used() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err) // only invalid arguments make getrusage fail
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
