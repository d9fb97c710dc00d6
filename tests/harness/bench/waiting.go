//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Loads with waiting clients. Conns counts the handover pairs or the subscribers.
const (
	handover = "LPUSH to BRPOP"
	publish  = "PUBLISH"
)

func (s Shape) waits() bool { return s.Command == handover || s.Command == publish }

func waitingShapes() (all []Shape) {
	all = append(all, Shape{Name: handover + " c=50", Part: "waiting", Command: handover, Conns: 50, Pipeline: 1, Size: defaultValueSize, Keys: 50})
	for _, subscribers := range []int{1, 100, 1000} {
		all = append(all, Shape{Name: fmt.Sprintf("%s to %d", publish, subscribers), Part: "waiting", Command: publish, Conns: subscribers, Pipeline: 16, Size: defaultValueSize, Keys: 1})
	}
	return all
}

// Waiting is the cost of idle blocked clients.
type Waiting struct {
	System  string  `json:"system"`
	Clients int     `json:"clients"`
	Bytes   int64   `json:"bytes"` // resident memory that they added
	Before  float64 `json:"busy_before"`
	Busy    float64 `json:"busy"` // share of one core
}

// PerClient is memory for each client, in bytes.
func (w *Waiting) PerClient() float64 { return float64(w.Bytes) / float64(w.Clients) }

func (r *runner) waiting(ctx context.Context) error {
	if err := throughput("waiting")(r, ctx); err != nil {
		return err
	}
	for _, s := range r.allServers {
		if s.Name() != peers.RaftKV && s.Name() != peers.RedisAlways {
			continue
		}
		if err := errors.Join(r.interleave(ctx, s), r.withListeners(ctx, s)); err != nil {
			return fmt.Errorf("%s: %w", s.Name(), err)
		}
	}
	return nil
}

// Names of the interleaved single requests.
const (
	oneSet      = "SET, one at a time"
	oneHandover = handover + ", one at a time"
)

// interleave compares the latency of a handover and a SET.
func (r *runner) interleave(ctx context.Context, s peers.Server) error {
	addr, err := s.Addr(ctx)
	if err != nil {
		return err
	}
	results := []ShapeResult{
		{Shape: Shape{Name: oneSet, Part: "waiting", Command: "SET", Conns: 1, Pipeline: 1, Size: defaultValueSize, Keys: 1}, System: s.Name()},
		{Shape: Shape{Name: oneHandover, Part: "waiting", Command: handover, Conns: 1, Pipeline: 1, Size: defaultValueSize, Keys: 1}, System: s.Name()},
	}
	for range r.Rounds {
		sets, handovers, err := load.Interleave(ctx, addr, r.Scale.Long)
		if err != nil {
			return err
		}
		for i, out := range []*load.Outcome{sets, handovers} {
			results[i].Rounds = append(results[i].Rounds, Round{
				PerSecond: out.PerSecond(),
				P50:       load.Milliseconds(out.Latency.Quantile(0.5)), P99: load.Milliseconds(out.Latency.Quantile(0.99)),
			})
		}
	}
	r.res.Shapes = append(r.res.Shapes, results...)
	for i := range results {
		r.logf("  %s %s: p50 %.2f ms, p99 %.2f ms", s.Name(), results[i].Shape.Name,
			results[i].Median(func(r Round) float64 { return r.P50 }), results[i].Median(func(r Round) float64 { return r.P99 }))
	}
	return nil
}

// Names of the SET loads that run with listeners attached.
const (
	nobody   = "SET beside nobody"
	tracked  = "SET beside 1,000 clients that track other keys"
	notified = "SET beside notifications of all events"
)

// withListeners measures SETs with and without listeners, in interleaved rounds.
func (r *runner) withListeners(ctx context.Context, s peers.Server) error {
	addr, err := s.Addr(ctx)
	if err != nil {
		return err
	}
	shape := Shape{Part: "waiting", Command: "SET", Conns: 50, Pipeline: 1, Size: defaultValueSize, Keys: r.Scale.Keys}
	var results []ShapeResult
	for _, name := range []string{nobody, tracked, notified} {
		shape.Name = name
		results = append(results, ShapeResult{Shape: shape, System: s.Name()})
		if err := r.prepare(ctx, s, shape); err != nil {
			return err
		}
	}
	for range r.Rounds {
		for i := range results {
			done, err := listeners(ctx, addr, results[i].Shape.Name)
			if err != nil {
				return err
			}
			round, err := r.measure(ctx, s, results[i].Shape)
			done()
			if err != nil {
				return err
			}
			results[i].Rounds = append(results[i].Rounds, round)
		}
	}
	r.res.Shapes = append(r.res.Shapes, results...)
	for i := range results {
		r.logf("  %s %s: %.0f/s", s.Name(), results[i].Shape.Name, results[i].PerSecond())
	}
	return nil
}

// listeners starts the listening clients for a measurement.
func listeners(ctx context.Context, addr, name string) (done func(), err error) {
	switch name {
	case tracked:
		return load.Listen(ctx, addr, 1000, func(c *load.Conn, number int) error {
			if err := c.Do([]byte("HELLO"), []byte("3")); err != nil {
				return err
			}
			if err := c.Do([]byte("CLIENT"), []byte("TRACKING"), []byte("ON")); err != nil {
				return err
			}
			return c.Do([]byte("GET"), []byte("other:"+strconv.Itoa(number)))
		})
	case notified:
		return notifications(ctx, addr)
	}
	return func() {}, nil
}

// notifications subscribes one client to all keyspace events and drains them.
func notifications(ctx context.Context, addr string) (done func(), err error) {
	set := func(classes string) error {
		c, err := load.Dial(ctx, addr)
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Do([]byte("CONFIG"), []byte("SET"), []byte("notify-keyspace-events"), []byte(classes))
	}
	if err := set("KEA"); err != nil {
		return nil, err
	}
	stop, err := load.Listen(ctx, addr, 1, func(c *load.Conn, _ int) error {
		err := c.Do([]byte("PSUBSCRIBE"), []byte("__keyevent@0__:*"))
		go func() {
			for c.Skip() == nil {
			}
		}()
		return err
	})
	if err != nil {
		return nil, err
	}
	return func() { stop(); _ = set("") }, nil
}

// blocked measures the cost of clients blocked on empty lists. It uses fresh servers, which have no
// freed memory to reuse.
func (r *runner) blocked(ctx context.Context) error {
	for _, name := range []string{peers.RaftKV, peers.RedisAlways} {
		s, err := r.start(ctx, name, false)
		if err != nil {
			return err
		}
		if s != nil {
			if err := errors.Join(r.blockedAt(ctx, s), r.discard(s)); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

func (r *runner) blockedAt(ctx context.Context, s peers.Server) error {
	addr, err := s.Addr(ctx)
	if err != nil {
		return err
	}
	if err := r.awaitIdle(ctx, s); err != nil {
		return err
	}
	w := Waiting{System: s.Name(), Clients: r.Scale.Waiting}
	before, err := residentOf(s)
	if err != nil {
		return err
	}
	if w.Before, err = cpuShare(ctx, s.PIDs(), r.Scale.Idle/4); err != nil {
		return err
	}
	done, err := load.Listen(ctx, addr, w.Clients, func(c *load.Conn, number int) error {
		c.Queue([]byte("BLPOP"), []byte("nothing:"+strconv.Itoa(number)), []byte("0"))
		return c.Flush()
	})
	if err != nil {
		return err
	}
	defer done()
	if err := r.awaitIdle(ctx, s); err != nil {
		return err
	}
	if w.Busy, err = cpuShare(ctx, s.PIDs(), r.Scale.Idle); err != nil {
		return err
	}
	after, err := residentOf(s)
	w.Bytes = after - before
	r.res.Waiting = append(r.res.Waiting, w)
	r.logf("  %s: %d blocked clients take %.0f bytes each, and %.1f %% of a core (%.1f %% without)", w.System, w.Clients, w.PerClient(), 100*w.Busy, 100*w.Before)
	return err
}

// residentOf returns the memory of all processes of a system.
func residentOf(s peers.Server) (sum int64, err error) {
	for _, pid := range s.PIDs() {
		m, err := peers.MemoryOf(pid)
		if err != nil {
			return 0, err
		}
		sum += m.Resident
	}
	return sum, nil
}

// listenerGoal bounds the slowdown that listeners cause for writers.
func listenerGoal(name string) Goal {
	return Goal{
		What: name + ", ratio to SET beside nobody", Limit: 0.9, AtLeast: true,
		measure: func(res *Results) (float64, bool) {
			return Find(res.Shapes, name, peers.RaftKV).Ratio(Find(res.Shapes, nobody, peers.RaftKV))
		},
	}
}

// handoverGoal compares the latency of a handover and a SET. Each is one log entry.
func handoverGoal() Goal {
	return Goal{
		What: oneHandover + ", p50, ratio to a SET's", Limit: 1.5,
		measure: func(res *Results) (float64, bool) {
			p50 := func(r Round) float64 { return r.P50 }
			waited, set := Find(res.Shapes, oneHandover, peers.RaftKV).Median(p50), Find(res.Shapes, oneSet, peers.RaftKV).Median(p50)
			if waited == 0 || set == 0 {
				return 0, false
			}
			return waited / set, true
		},
	}
}
