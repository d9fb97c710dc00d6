// Package parallel runs independent jobs on all cores and collects their results in order, so the
// outcome does not depend on scheduling. It is the only package below fsm that starts goroutines,
// and it knows nothing about the jobs.
package parallel

import "runtime"

// maxCores limits the cores that a Queue keeps busy, and so the memory of its jobs.
const maxCores = 8

// Queue runs jobs concurrently. The zero value is ready for use by one goroutine.
type Queue struct {
	running []job // oldest first
}

type job struct {
	done    chan struct{}
	collect func()
}

// Add starts work on another goroutine. Once work has returned, a later Add or Wait calls collect,
// after the collect functions of all earlier jobs. Add blocks while two jobs per core are in flight.
func (q *Queue) Add(work, collect func()) {
	for len(q.running) >= 2*min(runtime.GOMAXPROCS(0), maxCores) { // GOMAXPROCS changes with the load
		q.collectOldest()
	}
	done := make(chan struct{})
	q.running = append(q.running, job{done, collect})
	go func() {
		work()
		close(done)
	}()
}

// Wait collects all jobs.
func (q *Queue) Wait() {
	for len(q.running) > 0 {
		q.collectOldest()
	}
}

func (q *Queue) collectOldest() {
	oldest := q.running[0]
	q.running[0], q.running = job{}, q.running[1:]
	<-oldest.done
	oldest.collect()
}
