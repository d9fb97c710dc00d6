package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Outcome is the result of a load.
type Outcome struct {
	Requests int
	Elapsed  time.Duration
	Latency  Latencies // per pipeline, if the load is pipelined
}

// PerSecond returns the throughput.
func (o *Outcome) PerSecond() float64 { return float64(o.Requests) / o.Elapsed.Seconds() }

// replyTimeout is how long a load waits for a single reply.
const replyTimeout = 30 * time.Second

// runCallers runs callers concurrently and merges their measurements.
func runCallers(callers int, start time.Time, call func(caller int) (Outcome, error)) (*Outcome, error) {
	outs, errs := make([]Outcome, callers), make([]error, callers)
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() { outs[i], errs[i] = call(i) })
	}
	wg.Wait()
	sum := &Outcome{Elapsed: time.Since(start)}
	for _, o := range outs {
		sum.Requests += o.Requests
		sum.Latency = append(sum.Latency, o.Latency...)
	}
	return sum, first(errs)
}

// first returns a single error, because concurrent callers usually fail for the same reason.
func first(errs []error) error {
	failed := 0
	var one error
	for _, err := range errs {
		if err != nil {
			failed++
			one = err
		}
	}
	if one == nil {
		return nil
	}
	return fmt.Errorf("%d of %d callers failed, the last with: %w", failed, len(errs), one)
}

func dialAll(ctx context.Context, addr string, count int) (conns []*Conn, err error) {
	for range count {
		c, err := Dial(ctx, addr)
		if err != nil {
			return conns, err
		}
		conns = append(conns, c)
	}
	return conns, nil
}

func closeAll(conns []*Conn) {
	for _, c := range conns {
		c.Close()
	}
}

// Fill stores every key of a keyspace once, in pipelines over several connections.
func Fill(ctx context.Context, addr string, over Keyspace) error {
	const callers, pipeline = 16, 256
	conns, err := dialAll(ctx, addr, callers)
	defer closeAll(conns)
	if err != nil {
		return err
	}
	errs := make([]error, callers)
	var wg sync.WaitGroup
	for i, c := range conns {
		wg.Go(func() {
			value := over.Value()
			var key []byte
			for from := i * pipeline; from < over.Keys && errs[i] == nil; from += callers * pipeline {
				to := min(from+pipeline, over.Keys)
				for number := from; number < to; number++ {
					key = AppendKey(key, number)
					c.Queue(wordSet, key, value)
				}
				errs[i] = errors.Join(ctx.Err(), c.Deadline(time.Now().Add(replyTimeout)), c.Flush())
				for number := from; number < to && errs[i] == nil; number++ {
					errs[i] = c.Skip()
				}
			}
		})
	}
	wg.Wait()
	return first(errs)
}
