//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
)

// A workload is one row of the table.
type workload struct {
	id, name string // id names the profile
	command  string
	size     int // of SET's value, in bytes
	pipeline int
	// In a step, each client sends one pipeline. warmUp steps precede the samples.
	warmUp, steps int
}

// workloads ends with the writes, because a node writes a snapshot soon after they stop. The warm-up of
// the large values fills the replication backlog.
var workloads = []workload{
	{"ping", "PING", "PING", 0, 1, 5, 20},
	{"get", "GET", "GET", 0, 1, 5, 20},
	{"get-16", "GET, pipelines of 16", "GET", 0, 16, 2, 4},
	{"set", "SET", "SET", valueSize, 1, 5, 20},
	{"set-16", "SET, pipelines of 16", "SET", valueSize, 16, 2, 4},
	{"set-large", "SET of 16 KiB", "SET", 16 << 10, 1, 25, 5},
}

const (
	clients   = 50
	keys      = 10_000
	valueSize = 64
	samples   = 7
	idleTime  = 3 * time.Second
	// stepTimeout is generous because valgrind slows a node about fiftyfold.
	stepTimeout = time.Minute
)

// A count holds a workload's instructions per request in each sample, in ascending order.
type count struct {
	name    string
	samples []float64
}

// value returns the median, which ignores the occasional sample that pays for rare work.
func (c count) value() float64 { return c.samples[samples/2] }

// spread returns the range of the three middle samples, relative to the value.
func (c count) spread() float64 { return (c.samples[samples/2+1] - c.samples[samples/2-1]) / c.value() }

// measure runs the workloads on a new node, and leaves a profile of each in the directory profiles.
func measure(ctx context.Context, s subject, profiles string, workloads []workload) (counts []count, err error) {
	if err := os.MkdirAll(profiles, 0o755); err != nil {
		return nil, err
	}
	n, err := startNode(ctx, s)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, n.close()) }()
	if err := n.server.Steady(ctx); err != nil { // a lone node bootstraps at its first write
		return nil, err
	}
	if s.tiering {
		if err := n.addColdKeys(ctx); err != nil {
			return nil, err
		}
	}
	d := &driver{node: n, random: rand.New(rand.NewPCG(1, 1))}
	for range clients {
		c, err := load.Dial(ctx, n.addr)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		d.conns = append(d.conns, c)
	}
	if err := d.measureIdle(ctx); err != nil {
		return nil, err
	}
	if err := load.Fill(ctx, n.addr, load.Keyspace{Keys: keys, Size: valueSize}); err != nil {
		return nil, err
	}
	for i, w := range workloads {
		// A snapshot would otherwise become due during the samples, and sooner on a slow machine.
		if i == 0 || w.size > 0 {
			if err := errors.Join(n.server.Steady(ctx), n.server.Snapshot(ctx)); err != nil {
				return nil, err
			}
		}
		c, err := d.count(ctx, w, filepath.Join(profiles, w.id+".out"))
		if err != nil {
			return nil, fmt.Errorf("%s, %s: %w", s.binary, w.name, err)
		}
		counts = append(counts, c)
	}
	if s.tiering {
		err = n.checkColdKeys(ctx, 1, coldKeys)
	}
	return counts, err
}

// A driver sends requests in lockstep. The cost of a request depends on how many others share its
// log entry or its quorum round, so free-running clients would make it depend on timing.
type driver struct {
	node   *node
	conns  []*load.Conn
	random *rand.Rand
	idle   float64 // instructions per second without requests
}

// measureIdle measures the node's periodic work, of which a sample includes more on a slower machine.
// It takes the lower of two rates, because one interval may include work that is done only rarely.
func (d *driver) measureIdle(ctx context.Context) error {
	if _, err := d.node.dump(ctx); err != nil {
		return err
	}
	d.idle = math.Inf(1)
	for range 2 {
		time.Sleep(idleTime)
		p, err := d.node.dump(ctx)
		if err != nil {
			return err
		}
		d.idle = min(d.idle, float64(p.instructions)/p.elapsed.Seconds())
	}
	return nil
}

// postponeSnapshot takes a snapshot before a sample of small writes, so that no automatic snapshot falls into the
// sample. On a slow machine, a few such samples take long enough for one to become due. The instructions of the forced
// snapshot are not counted.
func (d *driver) postponeSnapshot(ctx context.Context, w workload) error {
	if w.size != valueSize {
		return nil
	}
	if err := d.node.server.Snapshot(ctx); err != nil {
		return err
	}
	_, err := d.run(ctx, w, 1)
	return err
}

// count samples a workload, and saves the profile of the last sample in a file.
func (d *driver) count(ctx context.Context, w workload, file string) (count, error) {
	c := count{name: w.name}
	p, err := d.run(ctx, w, w.warmUp)
	for err == nil && len(c.samples) < samples {
		if err = d.postponeSnapshot(ctx, w); err != nil {
			break
		}
		if p, err = d.run(ctx, w, w.steps); err == nil {
			own := float64(p.instructions) - d.idle*p.elapsed.Seconds()
			c.samples = append(c.samples, own/float64(w.steps*clients*w.pipeline))
		}
	}
	if err != nil {
		return c, err
	}
	slices.Sort(c.samples)
	return c, p.save(file)
}

// run returns the profile of some steps.
func (d *driver) run(ctx context.Context, w workload, steps int) (*profile, error) {
	for range steps {
		if err := d.step(ctx, w); err != nil {
			return nil, err
		}
	}
	return d.node.dump(ctx)
}

// step delivers one pipeline from each client while the node is paused, and reads the replies.
func (d *driver) step(ctx context.Context, w workload) error {
	value := load.Keyspace{Size: w.size}.Value()
	err := d.node.whilePaused(ctx, func() error {
		for _, c := range d.conns {
			for range w.pipeline {
				words := [][]byte{[]byte(w.command)}
				if w.command != "PING" {
					words = append(words, load.AppendKey(nil, d.random.IntN(keys)))
				}
				if w.size > 0 {
					words = append(words, value)
				}
				c.Queue(words...)
			}
			if err := errors.Join(c.Deadline(time.Now().Add(stepTimeout)), c.Flush()); err != nil {
				return err
			}
		}
		return nil
	})
	for _, c := range d.conns {
		for i := 0; i < w.pipeline && err == nil; i++ {
			err = c.Skip()
		}
	}
	return err
}
