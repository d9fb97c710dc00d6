//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Growth holds a system's metric at the default size and at a larger size, by round.
type Growth struct {
	System string    `json:"system"`
	Of     string    `json:"of"` // what grows: keys, connections, members or nodes
	Figure string    `json:"figure"`
	Few    int       `json:"few"`
	Many   int       `json:"many"`
	AtFew  []float64 `json:"at_few"`
	AtMany []float64 `json:"at_many"`
}

// Ratio returns the median over the rounds of the large-size metric divided by the small-size
// metric.
func (g *Growth) Ratio() (ratio float64, ok bool) {
	var ratios []float64
	for i := range min(len(g.AtFew), len(g.AtMany)) {
		if g.AtFew[i] > 0 {
			ratios = append(ratios, g.AtMany[i]/g.AtFew[i])
		}
	}
	return Median(ratios), len(ratios) > 0
}

// Slope returns the scaling exponent: 0 for constant, 1 for linear.
func (g *Growth) Slope() (slope float64, ok bool) {
	ratio, ok := g.Ratio()
	return math.Log(ratio) / math.Log(float64(g.Many)/float64(g.Few)), ok && ratio > 0
}

// dimension is a size parameter and the metrics that may depend on it.
type dimension struct {
	of      string
	sizes   [2]int
	systems []string
	// start adds a system of the given size to the rotation. It returns nil if the system is
	// skipped.
	start   func(ctx context.Context, name string, size int) (peers.Server, error)
	figures []metric
}

// metric is measured on a system while all others are paused.
type metric struct {
	what    string
	once    bool // slow or stable enough to measure in a single round
	measure func(ctx context.Context, s peers.Server, size int) (float64, error)
}

// ofKeys is the dimension that has goals.
const ofKeys = "keys"

// growth measures each dimension at two sizes, alternating between two instances of each system. A
// failed dimension does not stop the others.
func (r *runner) growth(ctx context.Context) (failed error) {
	st := &rotation{runner: r, duration: r.Scale.Long}
	for _, d := range []dimension{st.keys(), st.connections(), st.members(), st.nodes()} {
		if err := st.grow(ctx, d); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", d.of, err))
		}
		st.close()
	}
	return failed
}

func (st *rotation) grow(ctx context.Context, d dimension) error {
	var pairs [][2]peers.Server
	for _, name := range d.systems {
		var pair [2]peers.Server
		for i, size := range d.sizes {
			s, err := d.start(ctx, name, size)
			if err != nil {
				return fmt.Errorf("%s with %d: %w", name, size, err)
			}
			pair[i] = s
		}
		if pair[0] != nil {
			pairs = append(pairs, pair)
			st.logf("  %s runs with %d and %d %s", name, d.sizes[0], d.sizes[1], d.of)
		}
	}
	for _, f := range d.figures {
		for _, pair := range pairs {
			g, err := st.atBothSizes(ctx, d, f, pair)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", g.System, f.what, err)
			}
			st.res.Growth = append(st.res.Growth, g)
			st.logf("  %s, %s: %.2f and %.2f", g.System, f.what, Median(g.AtFew), Median(g.AtMany))
		}
	}
	return nil
}

func (st *rotation) atBothSizes(ctx context.Context, d dimension, f metric, pair [2]peers.Server) (Growth, error) {
	g := Growth{System: pair[0].Name(), Of: d.of, Figure: f.what, Few: d.sizes[0], Many: d.sizes[1]}
	into := [2]*[]float64{&g.AtFew, &g.AtMany}
	for round := 0; round < st.Rounds && (round == 0 || !f.once); round++ {
		for _, i := range [2]int{round % 2, 1 - round%2} {
			if err := st.activate(ctx, pair[i]); err != nil {
				return g, err
			}
			value, err := f.measure(ctx, pair[i], d.sizes[i])
			if err != nil {
				return g, err
			}
			*into[i] = append(*into[i], value)
		}
	}
	return g, nil
}

var oursAndRedis = []string{peers.RaftKV, peers.RedisAlways}

func (st *rotation) keys() dimension {
	over := func(shape *Shape, size int) { shape.Keys = size }
	return dimension{
		of: ofKeys, sizes: [2]int{st.Scale.Million, st.Scale.Many}, systems: oursAndRedis,
		start: func(ctx context.Context, name string, size int) (peers.Server, error) {
			return st.add(ctx, name, startOptions{}, size)
		},
		figures: []metric{
			st.resident(), st.rate(perSecond("SET"), "SET c=50 P=16", over), st.rate(perSecond("GET"), "GET c=50 P=16", over),
			{what: "SAVE in s", once: true, measure: save},
		},
	}
}

func (st *rotation) connections() dimension {
	from := func(shape *Shape, size int) { shape.Conns = size }
	maxConns := st.Scale.Waiting
	return dimension{
		of: "connections", sizes: [2]int{maxConns / 10, maxConns}, systems: oursAndRedis,
		start: func(ctx context.Context, name string, _ int) (peers.Server, error) {
			// The previous load's connections may still be open when the next load connects.
			return st.add(ctx, name, startOptions{clients: max(1000, 2*maxConns)}, st.Scale.Keys)
		},
		figures: []metric{st.rate(perSecond("SET"), manySETs, from), st.rate(perSecond("GET"), "GET c=50 P=1", from)},
	}
}

// members scales a sorted set, the type most sensitive to its size.
func (st *rotation) members() dimension {
	add, rank := st.Scale.shape("ZADD in 1 M c=50 P=16"), st.Scale.shape("ZRANK in 1 M c=50 P=16")
	return dimension{
		of: "sorted members", sizes: [2]int{st.Scale.Million, st.Scale.Many}, systems: oursAndRedis,
		start: func(ctx context.Context, name string, size int) (peers.Server, error) {
			s, err := st.add(ctx, name, startOptions{}, 0)
			if err != nil || s == nil {
				return nil, err
			}
			addr, err := s.Addr(ctx)
			if err != nil {
				return nil, err
			}
			return s, load.Feed(ctx, addr, typesDB, add.typed.setup(size, 0))
		},
		figures: []metric{st.resident(), st.typedRate(perSecond("ZADD"), add), st.typedRate(perSecond("ZRANK"), rank)},
	}
}

func (st *rotation) nodes() dimension {
	d := dimension{
		of: "nodes", sizes: [2]int{3, 5}, systems: []string{peers.RaftKV},
		start: func(ctx context.Context, name string, size int) (peers.Server, error) {
			return st.add(ctx, name, startOptions{nodes: size}, st.Scale.Keys)
		},
	}
	for _, name := range []string{loneSET, manySETs, "GET c=50 P=1"} {
		d.figures = append(d.figures, st.rate(perSecond(st.Scale.shape(name).Description()+","), name, func(*Shape, int) {}))
	}
	return d
}

func perSecond(what string) string { return what + " per second" }

// rate measures the throughput of a shape, which sized adapts to each size.
func (st *rotation) rate(what, name string, sized func(shape *Shape, size int)) metric {
	return metric{what: what, measure: func(ctx context.Context, s peers.Server, size int) (float64, error) {
		shape := st.Scale.shape(name)
		sized(&shape, size)
		round, err := st.turn(ctx, s, shape)
		return round.PerSecond, err
	}}
}

// typedRate measures the throughput of a command on the collection already stored.
func (st *rotation) typedRate(what string, shape Shape) metric {
	return metric{what: what, measure: func(ctx context.Context, s peers.Server, size int) (float64, error) {
		shape.Keys, shape.Name = size, fmt.Sprint(what, size)
		st.filled = map[string]*dataset{s.Name(): shape.typed.fill}
		if _, known := st.rates[rateKey(s, shape)]; !known {
			if err := st.calibrate(ctx, s, shape); err != nil {
				return 0, err
			}
		}
		round, err := st.measure(ctx, s, shape)
		return round.PerSecond, err
	}}
}

// resident measures the resident memory of the largest process while idle.
func (st *rotation) resident() metric {
	return metric{what: "memory in MB", once: true, measure: func(ctx context.Context, s peers.Server, _ int) (float64, error) {
		if err := st.settle(ctx, s); err != nil {
			return 0, err
		}
		bytes, err := largest(s)
		return float64(bytes) / (1 << 20), err
	}}
}

// save returns the duration of a SAVE after a write, in seconds.
func save(ctx context.Context, s peers.Server, _ int) (float64, error) {
	addr, err := s.Addr(ctx)
	if err != nil {
		return 0, err
	}
	if err := load.Feed(ctx, addr, 0, slices.Values([][]string{{"INCR", "saves"}})); err != nil {
		return 0, err
	}
	start := time.Now()
	_, err = peers.Do(ctx, addr, "SAVE")
	return time.Since(start).Seconds(), err
}
