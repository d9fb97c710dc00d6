package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Closed is a closed loop. Each connection sends a pipeline, waits for all replies, and sends
// the next one.
type Closed struct {
	Addr     string
	Others   []string // further nodes, over which the connections are spread
	First    []string // a command that each connection begins with, if any
	Conns    int
	Pipeline int
	Reads    float64 // share of GETs, from 0 to 1; the rest are SETs
	Over     Keyspace
}

// Outcome is what a load measured.
type Outcome struct {
	Requests int
	Elapsed  time.Duration
	Latency  Latencies // of pipelines, where there are any
}

// PerSecond is the throughput.
func (o *Outcome) PerSecond() float64 { return float64(o.Requests) / o.Elapsed.Seconds() }

// Run loads the server for this long. Any error reply ends it, because errors are fast and
// would count as throughput.
func (l Closed) Run(ctx context.Context, long time.Duration) (*Outcome, error) {
	conns, err := l.dial(ctx, long)
	defer closeAll(conns)
	if err != nil {
		return nil, err
	}
	start := time.Now()
	return together(l.Conns, start, func(caller int) (Outcome, error) {
		return l.call(ctx, conns[caller], caller, start.Add(long))
	})
}

// dial returns the connections that it has opened, with an error too.
func (l Closed) dial(ctx context.Context, long time.Duration) (conns []*Conn, err error) {
	addrs := append([]string{l.Addr}, l.Others...)
	for i, addr := range addrs {
		some, err := dialFor(ctx, long, addr, (l.Conns+i)/len(addrs))
		if conns = append(conns, some...); err != nil {
			return conns, err
		}
	}
	var first [][]byte
	for _, word := range l.First {
		first = append(first, []byte(word))
	}
	for i := 0; i < len(conns) && first != nil && err == nil; i++ {
		err = conns[i].Do(first...)
	}
	return conns, err
}

// replyLimit is how long a load waits for a single reply.
const replyLimit = 30 * time.Second

func (l Closed) call(ctx context.Context, c *Conn, caller int, end time.Time) (out Outcome, err error) {
	var key []byte
	value, random := l.Over.value(), l.Over.random(caller)
	for now := time.Now(); now.Before(end); {
		if err := ctx.Err(); err != nil {
			return out, err
		}
		for range l.Pipeline {
			key = AppendKey(key, random.IntN(l.Over.Keys))
			if random.Float64() < l.Reads {
				c.Queue(wordGet, key)
			} else {
				c.Queue(wordSet, key, value)
			}
		}
		if err := c.Flush(); err != nil {
			return out, err
		}
		for range l.Pipeline {
			if err := c.Skip(); err != nil {
				return out, err
			}
		}
		after := time.Now()
		out.Requests += l.Pipeline
		out.Latency = append(out.Latency, after.Sub(now))
		now = after
	}
	return out, nil
}

// together runs callers at the same time and combines their measurements.
func together(callers int, start time.Time, call func(caller int) (Outcome, error)) (*Outcome, error) {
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

// first returns one of many errors, because a thousand callers usually fail for the same reason.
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

// dialFor opens connections for a load that lasts so long.
func dialFor(ctx context.Context, long time.Duration, addr string, count int) ([]*Conn, error) {
	conns, err := dialAll(ctx, addr, count)
	for _, c := range conns {
		err = errors.Join(err, c.Deadline(time.Now().Add(long+replyLimit)))
	}
	return conns, err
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
			value := over.value()
			var key []byte
			for from := i * pipeline; from < over.Keys && errs[i] == nil; from += callers * pipeline {
				to := min(from+pipeline, over.Keys)
				for number := from; number < to; number++ {
					key = AppendKey(key, number)
					c.Queue(wordSet, key, value)
				}
				errs[i] = errors.Join(ctx.Err(), c.Deadline(time.Now().Add(replyLimit)), c.Flush())
				for number := from; number < to && errs[i] == nil; number++ {
					errs[i] = c.Skip()
				}
			}
		})
	}
	wg.Wait()
	return first(errs)
}
