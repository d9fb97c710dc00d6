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

// Growth is a figure of a system at the usual size and at a larger one, by round.
type Growth struct {
	System string    `json:"system"`
	Of     string    `json:"of"` // what grows: keys, connections, members or nodes
	Figure string    `json:"figure"`
	Few    int       `json:"few"`
	Many   int       `json:"many"`
	AtFew  []float64 `json:"at_few"`
	AtMany []float64 `json:"at_many"`
}

// Ratio is the median of the rounds' ratios of the figure with many to that with few.
func (g *Growth) Ratio() (ratio float64, ok bool) {
	var ratios []float64
	for i := range min(len(g.AtFew), len(g.AtMany)) {
		if g.AtFew[i] > 0 {
			ratios = append(ratios, g.AtMany[i]/g.AtFew[i])
		}
	}
	return Median(ratios), len(ratios) > 0
}

// Slope is the power of the size with which the figure grows: 0 if it stays, 1 if it is proportional.
func (g *Growth) Slope() (slope float64, ok bool) {
	ratio, ok := g.Ratio()
	return math.Log(ratio) / math.Log(float64(g.Many)/float64(g.Few)), ok && ratio > 0
}

// dimension is something that grows, and the figures that may depend on it.
type dimension struct {
	of      string
	sizes   [2]int
	systems []string
	// start adds a system of this size to the stage. It returns nil if the system is left out.
	start   func(ctx context.Context, name string, size int) (peers.Server, error)
	figures []figure
}

// figure is measured on a system that has the machine.
type figure struct {
	what    string
	once    bool // it takes long or hardly varies, so it has one round
	measure func(ctx context.Context, s peers.Server, size int) (float64, error)
}

// ofKeys is the dimension that has goals.
const ofKeys = "keys"

// growth measures each dimension at two sizes. Two of each system run, and take turns.
// If one dimension fails, the others go on.
func (r *runner) growth(ctx context.Context) (failed error) {
	st := &stage{runner: r, long: r.Scale.Long}
	for _, d := range []dimension{st.keys(), st.connections(), st.members(), st.nodes()} {
		if err := st.grow(ctx, d); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", d.of, err))
		}
		st.close()
	}
	return failed
}

func (st *stage) grow(ctx context.Context, d dimension) error {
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
			st.say("  %s runs with %d and %d %s", name, d.sizes[0], d.sizes[1], d.of)
		}
	}
	for _, f := range d.figures {
		for _, pair := range pairs {
			g, err := st.atBothSizes(ctx, d, f, pair)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", g.System, f.what, err)
			}
			st.res.Growth = append(st.res.Growth, g)
			st.say("  %s, %s: %.2f and %.2f", g.System, f.what, Median(g.AtFew), Median(g.AtMany))
		}
	}
	return nil
}

func (st *stage) atBothSizes(ctx context.Context, d dimension, f figure, pair [2]peers.Server) (Growth, error) {
	g := Growth{System: pair[0].Name(), Of: d.of, Figure: f.what, Few: d.sizes[0], Many: d.sizes[1]}
	into := [2]*[]float64{&g.AtFew, &g.AtMany}
	for round := 0; round < st.Rounds && (round == 0 || !f.once); round++ {
		for _, i := range [2]int{round % 2, 1 - round%2} {
			if err := st.call(ctx, pair[i]); err != nil {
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

func (st *stage) keys() dimension {
	over := func(shape *Shape, size int) { shape.Keys = size }
	return dimension{
		of: ofKeys, sizes: [2]int{st.Scale.Million, st.Scale.Many}, systems: oursAndRedis,
		start: func(ctx context.Context, name string, size int) (peers.Server, error) {
			return st.add(ctx, name, with{}, size)
		},
		figures: []figure{
			st.resident(), st.rate(perSecond("SET"), "SET c=50 P=16", over), st.rate(perSecond("GET"), "GET c=50 P=16", over),
			{what: "SAVE in s", once: true, measure: save},
		},
	}
}

func (st *stage) connections() dimension {
	from := func(shape *Shape, size int) { shape.Conns = size }
	most := st.Scale.Waiting
	return dimension{
		of: "connections", sizes: [2]int{most / 10, most}, systems: oursAndRedis,
		start: func(ctx context.Context, name string, _ int) (peers.Server, error) {
			// The connections of the last load may not all be gone when the next ones come.
			return st.add(ctx, name, with{clients: max(1000, 2*most)}, st.Scale.Keys)
		},
		figures: []figure{st.rate(perSecond("SET"), manySETs, from), st.rate(perSecond("GET"), "GET c=50 P=1", from)},
	}
}

// members are those of a sorted set, the type that suffers most from its size.
func (st *stage) members() dimension {
	add, rank := st.Scale.shape("ZADD in 1 M c=50 P=16"), st.Scale.shape("ZRANK in 1 M c=50 P=16")
	return dimension{
		of: "sorted members", sizes: [2]int{st.Scale.Million, st.Scale.Many}, systems: oursAndRedis,
		start: func(ctx context.Context, name string, size int) (peers.Server, error) {
			s, err := st.add(ctx, name, with{}, 0)
			if err != nil || s == nil {
				return nil, err
			}
			addr, err := s.Addr(ctx)
			if err != nil {
				return nil, err
			}
			return s, load.Feed(ctx, addr, typesDB, add.typed.before(size, 0))
		},
		figures: []figure{st.resident(), st.typedRate(perSecond("ZADD"), add), st.typedRate(perSecond("ZRANK"), rank)},
	}
}

func (st *stage) nodes() dimension {
	d := dimension{
		of: "nodes", sizes: [2]int{3, 5}, systems: []string{peers.RaftKV},
		start: func(ctx context.Context, name string, size int) (peers.Server, error) {
			return st.add(ctx, name, with{nodes: size}, st.Scale.Keys)
		},
	}
	for _, name := range []string{loneSET, manySETs, "GET c=50 P=1"} {
		d.figures = append(d.figures, st.rate(perSecond(st.Scale.shape(name).Words()+","), name, func(*Shape, int) {}))
	}
	return d
}

func perSecond(what string) string { return what + " per second" }

// rate is the throughput of a shape, which sized adapts to a size.
func (st *stage) rate(what, name string, sized func(shape *Shape, size int)) figure {
	return figure{what: what, measure: func(ctx context.Context, s peers.Server, size int) (float64, error) {
		shape := st.Scale.shape(name)
		sized(&shape, size)
		round, err := st.turn(ctx, s, shape)
		return round.PerSecond, err
	}}
}

// typedRate is the throughput of a command on the collection that a system has already.
func (st *stage) typedRate(what string, shape Shape) figure {
	return figure{what: what, measure: func(ctx context.Context, s peers.Server, size int) (float64, error) {
		shape.Keys, shape.Name = size, fmt.Sprint(what, size)
		st.filled = map[string]*filling{s.Name(): shape.typed.fill}
		if _, known := st.rates[rateKey(s, shape)]; !known {
			if err := st.gauge(ctx, s, shape); err != nil {
				return 0, err
			}
		}
		round, err := st.measure(ctx, s, shape)
		return round.PerSecond, err
	}}
}

// resident is the memory of the largest process, at rest.
func (st *stage) resident() figure {
	return figure{what: "memory in MB", once: true, measure: func(ctx context.Context, s peers.Server, _ int) (float64, error) {
		if err := st.atRest(ctx, s); err != nil {
			return 0, err
		}
		bytes, err := largest(s)
		return float64(bytes) / (1 << 20), err
	}}
}

// save is how many seconds SAVE takes after a write.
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
