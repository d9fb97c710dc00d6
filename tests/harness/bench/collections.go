//go:build linux

package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// CollectionsScale sets the sizes of the part "collections", and selects its rows.
type CollectionsScale struct {
	Memory int64         // the memory limit of each server
	Data   int64         // size of all keys of one shape
	Turn   time.Duration // duration of one load
	Shapes []string      // such as "zset-500k"; defaultCollections if empty
	Loads  []string      // names from memberLoads; all if empty
}

var defaultCollections = []string{"hash-10k", "hash-500k", "zset-10k", "zset-500k"}

const (
	// memberSize is the size of a field with its value, or of a member with its score.
	memberSize = 100
	// fieldUsage and scoredUsage are the bytes that MEMORY USAGE counts for a member of memberSize bytes, in a hash and
	// in a sorted set respectively.
	fieldUsage, scoredUsage = 129, 249
	// workingSetShare is the size of a working set, relative to the memory limit.
	workingSetShare = 0.1
	// minWorkingSetRatio is the throughput goal for a working set, relative to a node without tiering.
	minWorkingSetRatio = 0.9
)

// A memberLoad reads or writes one member per request, from 50 clients.
type memberLoad struct {
	name   string
	writes bool
	// fits makes the requests uniform over a working set that fits in memory. Otherwise they follow a Zipf distribution
	// over all keys.
	fits bool
}

// memberLoads lists the loads in execution order. The working sets come first, while all their keys are still cold.
var memberLoads = []memberLoad{{"fit-read", false, true}, {"fit-write", true, true}, {"read", false, false}, {"write", true, false}}

// versus returns the baseline system that RaftKV's throughput is compared with under this load.
func (l memberLoad) versus() string {
	if l.fits {
		return Untiered
	}
	return peers.Kvrocks
}

// A collection is a shape of data: hashes or sorted sets of one size. Its members do not compress.
type collection struct {
	sorted  bool
	size    int // as MEMORY USAGE counts it, which decides whether a value can go cold
	members int
	noise   load.Noise
}

// parseCollection parses a name such as "hash-10k".
func parseCollection(name string) (collection, error) {
	kind, size, _ := strings.Cut(name, "-")
	number, inKB := strings.CutSuffix(size, "k")
	kB, err := strconv.Atoi(number)
	if err != nil || !inKB || kB < 1 || kind != "hash" && kind != "zset" {
		return collection{}, fmt.Errorf("there is no shape %q, only hashes and sorted sets such as hash-10k and zset-500k", name)
	}
	c := collection{sorted: kind == "zset", size: kB * 1000}
	if c.members = c.size / fieldUsage; c.sorted {
		c.members = c.size / scoredUsage
	}
	return c, nil
}

func (c collection) String() string {
	return fmt.Sprintf("%s of %d kB", map[bool]string{true: "sorted sets", false: "hashes"}[c.sorted], c.size/1000)
}

// member returns the name of a member. It starts with the member's number, which makes it unique.
func (c collection) member(key, number int) []byte {
	const numberLength, scoreSize = 8, 8
	name := strconv.AppendInt(make([]byte, 0, memberSize), int64(1e7+number), 10)
	if !c.sorted {
		return name
	}
	at := (key*c.members + number) * memberSize % (len(c.noise) - memberSize)
	return append(name, c.noise[at:][:memberSize-numberLength-scoreSize]...)
}

// create returns the command that writes a whole key.
func (c collection) create(key int) []string {
	command := []string{map[bool]string{true: "ZADD", false: "HSET"}[c.sorted], string(load.AppendKey(nil, key))}
	for number := range c.members {
		if name := string(c.member(key, number)); c.sorted {
			command = append(command, strconv.Itoa(rand.IntN(1e6)), name)
		} else {
			command = append(command, name, string(c.noise.Value(memberSize-len(name))))
		}
	}
	return command
}

// request returns a command for a random member of a key.
func (c collection) request(key int, writes bool) [][]byte {
	name, member := load.AppendKey(nil, key), c.member(key, rand.IntN(c.members))
	switch {
	case c.sorted && writes:
		return [][]byte{[]byte("ZINCRBY"), name, []byte("1000"), member}
	case c.sorted:
		return [][]byte{[]byte("ZSCORE"), name, member}
	case writes:
		return [][]byte{[]byte("HSET"), name, member, c.noise.Value(memberSize - len(member))}
	}
	return [][]byte{[]byte("HGET"), name, member}
}

// selected returns the shapes and loads to measure.
func (s *CollectionsScale) selected() (shapes []collection, loads []memberLoad, err error) {
	names := s.Shapes
	if len(names) == 0 {
		names = defaultCollections
	}
	for _, name := range names {
		c, err := parseCollection(name)
		if err != nil {
			return nil, nil, err
		}
		shapes = append(shapes, c)
	}
	for _, name := range s.Loads {
		if !slices.ContainsFunc(memberLoads, func(l memberLoad) bool { return l.name == name }) {
			return nil, nil, fmt.Errorf("there is no load %q, only fit-read,fit-write,read,write", name)
		}
	}
	return shapes, slices.DeleteFunc(slices.Clone(memberLoads), func(l memberLoad) bool {
		return len(s.Loads) > 0 && !slices.Contains(s.Loads, l.name)
	}), nil
}

// collectionsRun is one shape of the part "collections".
type collectionsRun struct {
	*runner
	CollectionsScale
	shape collection
	keys  int
	// workingSet is the number of keys in a working set. Reads use the oldest keys, and writes the ones after them.
	workingSet int
}

// collections measures commands on one member of hashes and sorted sets, with more data than memory.
func (r *runner) collections(ctx context.Context) error {
	scale := r.Scale.Collections
	shapes, loads, err := scale.selected()
	if err != nil {
		return err
	}
	systems, noise := r.builds(), load.NewNoise()
	for _, l := range loads {
		if !slices.Contains(systems, l.versus()) {
			systems = append(systems, l.versus())
		}
	}
	for _, shape := range shapes {
		shape.noise = noise
		c := &collectionsRun{runner: r, CollectionsScale: scale, shape: shape}
		c.workingSet = max(int(workingSetShare*float64(scale.Memory))/shape.size, 1)
		c.keys = max(int(scale.Data)/shape.size, 2*c.workingSet)
		err := r.withLimited(ctx, systems, scale.Memory, func(servers []tieredServer) error { return c.measure(ctx, servers, loads) })
		if err != nil {
			r.noteFailed(ctx, "collections: "+shape.String(), err)
		}
		r.save()
	}
	return ctx.Err()
}

func (c *collectionsRun) measure(ctx context.Context, servers []tieredServer, loads []memberLoad) error {
	var filling sync.WaitGroup
	errs := make([]error, len(servers))
	for i, s := range servers {
		filling.Go(func() {
			if err := cmp.Or(c.fill(ctx, s), c.awaitIdle(ctx, s)); err != nil {
				errs[i] = fmt.Errorf("fill %s: %w", s.system, err)
			}
		})
	}
	filling.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	c.logf("  wrote %d %s", c.keys, c.shape)
	for _, l := range loads {
		compared := slices.DeleteFunc(slices.Clone(servers), func(s tieredServer) bool {
			return s.system != l.versus() && !slices.Contains(c.builds(), s.system)
		})
		for round := range c.Rounds {
			if err := c.each(ctx, compared, round, func(ctx context.Context, s tieredServer) error { return c.compare(ctx, s, l, round) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// fill writes the keys in order. A node without tiering gets only the two working sets.
func (c *collectionsRun) fill(ctx context.Context, s tieredServer) error {
	keys := c.keys
	if s.system == Untiered {
		keys = 2 * c.workingSet
	}
	return load.Feed(ctx, s.addr, 0, func(yield func([]string) bool) {
		for key := 0; key < keys && yield(c.shape.create(key)); key++ {
		}
	})
}

// keyChooser returns a function that draws the key of a request.
func (c *collectionsRun) keyChooser(l memberLoad) func() int {
	switch {
	case l.fits && l.writes:
		return func() int { return c.workingSet + rand.IntN(c.workingSet) }
	case l.fits:
		return func() int { return rand.IntN(c.workingSet) }
	}
	skewed := load.Zipf(c.keys)
	return func() int { return int(skewed[rand.IntN(len(skewed))]) }
}

// compare measures one round of a load.
func (c *collectionsRun) compare(ctx context.Context, s tieredServer, l memberLoad, round int) error {
	key := c.keyChooser(l)
	loop, err := load.Closed{Addr: s.addr, Conns: 50, Pipeline: 1, Next: func() [][]byte { return c.shape.request(key(), l.writes) }}.Connect(ctx)
	if err != nil {
		return err
	}
	defer loop.Close()
	warmUp := c.Turn / 10
	if round == 0 {
		warmUp = c.Turn
	}
	out, err := loop.Run(ctx, warmUp)
	if err != nil {
		return err
	}
	used, err := diskUseOf(ctx, s, func() (err error) {
		out, err = loop.Run(ctx, c.Turn)
		return err
	})
	if err != nil {
		return err
	}
	title, goal := fmt.Sprintf("Collections, %d MiB in %d MiB, skewed over all keys: ", c.Data>>20, c.Memory>>20), 1.0
	if l.fits {
		title, goal = fmt.Sprintf("Collections, %d MiB in %d MiB, a working set that fits: ", c.Data>>20, c.Memory>>20), minWorkingSetRatio
	}
	what, requests := fmt.Sprintf("%s, %s", c.shape.request(0, l.writes)[0], c.shape), float64(out.Requests)
	c.record(Comparison{Table: title + "throughput", What: what, Higher: true, Goal: goal, Versus: l.versus()}, s.system, round, requests/out.Elapsed.Seconds())
	c.res.record(Comparison{Table: title + "p99 in ms", What: what}, s.system, round, load.Milliseconds(out.Latency.Quantile(0.99)))
	if s.system != l.versus() {
		c.res.record(Comparison{Table: title + "cold values read per request", What: what, Absolute: true}, s.system, round, max(used.coldReads/requests, negligible))
	}
	return nil
}
