package load

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// Handover is a closed loop of connection pairs: one blocks in BRPOP, then the other pushes an
// element. Latency runs from the push to the element's arrival.
type Handover struct {
	Addr  string
	Pairs int
}

// Run loads the server for the given duration.
func (l Handover) Run(ctx context.Context, duration time.Duration) (*Outcome, error) {
	conns, err := dialFor(ctx, duration, l.Addr, 2*l.Pairs)
	defer closeAll(conns)
	if err != nil {
		return nil, err
	}
	start := time.Now()
	return runCallers(l.Pairs, start, func(pair int) (out Outcome, err error) {
		taker, pusher := conns[2*pair], conns[2*pair+1]
		queue := []byte("queue:" + strconv.Itoa(pair))
		for end := start.Add(duration); time.Now().Before(end) && ctx.Err() == nil; out.Requests++ {
			taker.Queue([]byte("BRPOP"), queue, []byte("0"))
			pusher.Queue([]byte("LPUSH"), queue, []byte("element"))
			if err := taker.Flush(); err != nil {
				return out, err
			}
			pushed := time.Now()
			if err := pusher.Flush(); err != nil {
				return out, err
			}
			if err := taker.Skip(); err != nil {
				return out, err
			}
			out.Latency = append(out.Latency, time.Since(pushed))
			if err := pusher.Skip(); err != nil {
				return out, err
			}
		}
		return out, ctx.Err()
	})
}

// Interleave alternates a SET and a handover, so both see the same disk conditions. The consumer
// gets time to block before each push.
func Interleave(ctx context.Context, addr string, duration time.Duration) (sets, handovers *Outcome, err error) {
	const ahead = time.Millisecond
	conns, err := dialFor(ctx, duration, addr, 2)
	defer closeAll(conns)
	if err != nil {
		return nil, nil, err
	}
	taker, pusher := conns[0], conns[1]
	timed := func(into *Outcome, arrives *Conn, words ...string) error {
		args := make([][]byte, len(words))
		for i, word := range words {
			args[i] = []byte(word)
		}
		time.Sleep(ahead)
		pusher.Queue(args...)
		start := time.Now()
		if err := pusher.Flush(); err != nil {
			return err
		}
		err := arrives.Skip()
		took := time.Since(start)
		into.Requests++
		into.Elapsed += took
		into.Latency = append(into.Latency, took)
		return err
	}
	sets, handovers = &Outcome{}, &Outcome{}
	for end := time.Now().Add(duration); time.Now().Before(end) && err == nil; {
		taker.Queue([]byte("BRPOP"), []byte("queue"), []byte("0"))
		err = errors.Join(ctx.Err(), taker.Flush())
		if err == nil {
			err = timed(sets, pusher, "SET", "key", "element")
		}
		if err == nil {
			err = timed(handovers, taker, "LPUSH", "queue", "element")
		}
		if err == nil {
			err = pusher.Skip()
		}
	}
	return sets, handovers, err
}

// Publish is a single publisher that sends the next burst once all subscribers have received the
// previous one. Latency runs from the burst to its last delivery.
type Publish struct {
	Addr        string
	Subscribers int
	Burst       int // messages at a time, in one pipeline
}

// Run loads the server for the given duration.
func (l Publish) Run(ctx context.Context, duration time.Duration) (*Outcome, error) {
	conns, err := dialFor(ctx, duration, l.Addr, l.Subscribers+1)
	defer closeAll(conns)
	if err != nil {
		return nil, err
	}
	subscribers, publisher := conns[1:], conns[0]
	for _, c := range subscribers {
		if err := c.Do([]byte("SUBSCRIBE"), []byte("news")); err != nil {
			return nil, err
		}
	}
	got := make(chan error, l.Subscribers)
	burst := make([]chan struct{}, l.Subscribers)
	for i, c := range subscribers {
		burst[i] = make(chan struct{}, 1)
		go func() {
			for range burst[i] {
				var err error
				for n := 0; n < l.Burst && err == nil; n++ {
					err = c.Skip()
				}
				got <- err
			}
		}()
		defer close(burst[i])
	}
	message := make([]byte, 64)
	out := &Outcome{}
	start := time.Now()
	for end := start.Add(duration); time.Now().Before(end); out.Requests += l.Burst {
		sent := time.Now()
		for range l.Burst {
			publisher.Queue([]byte("PUBLISH"), []byte("news"), message)
		}
		if err := publisher.Flush(); err != nil {
			return nil, err
		}
		for _, next := range burst {
			next <- struct{}{}
		}
		for range l.Burst {
			if err := publisher.Skip(); err != nil {
				return nil, err
			}
		}
		for range subscribers {
			if err := <-got; err != nil {
				return nil, err
			}
		}
		out.Latency = append(out.Latency, time.Since(sent))
	}
	out.Elapsed = time.Since(start)
	return out, ctx.Err()
}

// Listen opens connections that stay blocked or subscribed until done is called. each sends a
// connection's blocking or subscribing command.
func Listen(ctx context.Context, addr string, count int, each func(c *Conn, number int) error) (done func(), err error) {
	conns, err := dialAll(ctx, addr, count)
	done = func() { closeAll(conns) }
	for i, c := range conns {
		if err != nil {
			break
		}
		err = each(c, i)
	}
	if err != nil {
		done()
		return nil, fmt.Errorf("%d blocked clients: %w", count, err)
	}
	return done, nil
}
