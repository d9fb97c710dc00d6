//go:build linux

package load

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// Sample records when an open-loop request was due and its latency from that time.
type Sample struct {
	Due     time.Time
	Latency time.Duration
}

// Open is an open loop of SETs. Requests are due at a fixed rate, whether or not earlier ones
// were answered, so a stall of the server counts for all requests that had to wait.
type Open struct {
	Addr  string
	Conns int
	Rate  int // requests a second
	Over  Keyspace
}

// Run sends requests until ctx is done and returns a sample for each reply. It stops at the first
// error reply.
func (l Open) Run(ctx context.Context) ([]Sample, error) {
	conns, err := dialAll(ctx, l.Addr, l.Conns)
	defer closeAll(conns)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Buffer every request that can become due within replyTimeout, because pace must never block.
	due := make(chan time.Time, l.Rate*int(replyTimeout/time.Second))
	samples, errs := make([][]Sample, l.Conns), make([]error, l.Conns)
	var callers sync.WaitGroup
	for i, c := range conns {
		callers.Go(func() {
			if samples[i], errs[i] = l.call(c, i, due); errs[i] != nil {
				cancel()
			}
		})
	}
	err = pace(ctx, l.Rate, due)
	callers.Wait()
	var all []Sample
	for _, s := range samples {
		all = append(all, s...)
	}
	return all, errors.Join(first(errs), err)
}

func (l Open) call(c *Conn, caller int, due <-chan time.Time) (samples []Sample, err error) {
	var key []byte
	value, random := l.Over.Value(), l.Over.random(caller)
	for at := range due {
		if err := c.Deadline(time.Now().Add(replyTimeout)); err != nil {
			return samples, err
		}
		key = AppendKey(key, random.IntN(l.Over.Keys))
		if err := c.Do(wordSet, key, value); err != nil {
			return samples, err
		}
		samples = append(samples, Sample{at, time.Since(at)})
	}
	return samples, nil
}

// pace sends each request's due time until ctx is done, then closes due. It calls nanosleep on a
// dedicated thread, because Go's timers round up to a millisecond, which would dominate the
// measurement.
func pace(ctx context.Context, rate int, due chan<- time.Time) error {
	defer close(due)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	interval := time.Second / time.Duration(rate)
	for next := time.Now(); ctx.Err() == nil; next = next.Add(interval) {
		for wait := time.Until(next); wait > 0; wait = time.Until(next) {
			sleep := syscall.NsecToTimespec(int64(wait))
			_ = syscall.Nanosleep(&sleep, nil) // runtime signals may interrupt the sleep
		}
		select {
		case due <- next:
		default:
			return fmt.Errorf("no reply for %s", replyTimeout)
		}
	}
	return nil
}
